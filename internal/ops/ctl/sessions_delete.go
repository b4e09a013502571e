package ctl

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/api"
)

type sessionsDelete struct {
	confirmation
	ID           string `arg:"" optional:"" help:"Client ID. Together with a filter, it means the same as --search."`
	Offline      bool   `help:"Only sessions whose client is not connected."`
	Search       string `placeholder:"TEXT" help:"Only client IDs that begin with this text, or *text* for any part of them."`
	User         string `placeholder:"NAME" help:"Only sessions of this user."`
	Subscription string `placeholder:"FILTER" help:"Only sessions that subscribe to this filter, or to a filter that matches this topic."`
}

// Help returns the text that is printed after the usage line.
func (*sessionsDelete) Help() string {
	return "With filters, it deletes the sessions that sessions list shows for them, except for those of bridges and webhooks. " +
		"It counts them first, and keeps the session of an offline client that connects after that. " +
		"Without --offline, it also disconnects clients. Example: rocketmqtt sessions delete --offline --search test-"
}

// Execute implements Command.
func (c *sessionsDelete) Execute(ctx context.Context, e *Env) error {
	switch hasFilter := c.Offline || cmp.Or(c.Search, c.User, c.Subscription) != ""; {
	case hasFilter:
		return c.deleteMatching(ctx, e)
	case c.ID == "":
		return UsageError("specify a client ID, or select sessions with --offline, --search, --user or --subscription")
	}

	if err := c.confirm(ctx, e, fmt.Sprintf("delete the session of client %q and its pending messages", c.ID)); err != nil {
		return err
	}
	var response object[admin.NodeRef]
	if err := e.API.Delete(ctx, "/client", params("id", c.ID), &response); err != nil {
		return err
	}
	return e.report(response, "deleted the session of client %q%s", c.ID, onNode(response.value))
}

func (c *sessionsDelete) deleteMatching(ctx context.Context, e *Env) error {
	if c.ID != "" && c.Search != "" {
		return UsageError("specify either a client ID or --search")
	}
	query := params("search", cmp.Or(c.Search, c.ID), "user", c.User, "subscription", c.Subscription, "offline", when(c.Offline, "true"))
	selected, err := selectSessions(ctx, e, query)
	if err != nil {
		return err
	}
	var total admin.SessionDeletion
	if len(selected) == 0 {
		return e.report(total, "no sessions match")
	}
	if err := c.confirm(ctx, e, describeDeletion(selected)); err != nil {
		return err
	}

	e.API.AllowDeletion()
	for _, page := range selected {
		var done admin.SessionDeletion
		if err := e.API.Post(ctx, "/sessions/delete", api.SessionsBody{Sessions: page}, &done); err != nil {
			if total.Deleted > 0 {
				e.note("Stopped after deleting %s or more. Repeat the command for the rest.", termtext.Plural(total.Deleted, "session"))
			}
			return err
		}
		total.Deleted += done.Deleted
		total.Changed += done.Changed
		total.Unanswered += done.Unanswered
		total.Notes = append(total.Notes, done.Notes...)
	}
	slices.Sort(total.Notes)
	total.Notes = slices.Compact(total.Notes)
	return reportDeletion(e, &total)
}

// selectSessions returns the pages of a selection that are not empty.
func selectSessions(ctx context.Context, e *Env, query url.Values) (selected [][]admin.SelectedSession, _ error) {
	for {
		var page admin.SessionSelection
		if err := e.API.Get(ctx, "/sessions", query, &page); err != nil {
			return nil, err
		}
		if len(page.Sessions) > 0 {
			selected = append(selected, page.Sessions)
		}
		if page.Next == "" {
			return selected, nil
		}
		query.Set("after", page.Next)
	}
}

// describeDeletion returns the action to confirm. It names the first and the last client, which
// shows if a search has found more than was meant.
func describeDeletion(selected [][]admin.SelectedSession) string {
	count, connected, last := 0, 0, ""
	for _, page := range selected {
		for _, s := range page {
			count, last = count+1, s.ID
			if s.Connected {
				connected++
			}
		}
	}
	return fmt.Sprintf("delete %s (%.100q%s) with all pending messages%s", termtext.Plural(count, "session"),
		selected[0][0].ID, when(count > 1, fmt.Sprintf(" to %.100q", last)),
		when(connected > 0, ", and disconnect "+termtext.Plural(connected, "client")))
}

func reportDeletion(e *Env, total *admin.SessionDeletion) error {
	err := e.report(total, "deleted %s%s", termtext.Plural(total.Deleted, "session"),
		when(total.Changed > 0, ", and skipped "+number(total.Changed)+" that connected or changed in the meantime"))
	if err != nil || total.Unanswered == 0 {
		return err
	}
	e.notes(total.Notes)
	return fmt.Errorf("another node has not confirmed the deletion of %s\n"+
		"repeat the command, or select that node with --console", termtext.Plural(total.Unanswered, "session"))
}
