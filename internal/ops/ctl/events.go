package ctl

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// Events holds the events commands.
type Events struct {
	List eventsList `cmd:"" default:"withargs" aliases:"ls" help:"List disconnects, refusals and operator actions (the default)."`
}

type eventsList struct {
	nodesFlag
	Client  string   `placeholder:"ID" mayBeEmpty:"" help:"Only events of this client."`
	Address string   `placeholder:"PREFIX" mayBeEmpty:"" help:"Only events from addresses that begin with this text."`
	What    string   `placeholder:"TEXT" mayBeEmpty:"" help:"Only events whose kind contains this text, such as refused or disconnected."`
	Since   Duration `placeholder:"TIME" help:"Only events of this last period, such as 10m."`
	Limit   uint     `short:"n" placeholder:"N" help:"Only the last N events. Default: all, or 10 with --follow."`
	Fold    bool     `xor:"mode" help:"Combine the repeats of a client's disconnect or refusal into one event."`
	Follow  bool     `xor:"mode" short:"f" help:"Keep printing new events until interrupted. With --json, print one object per line."`
}

// Help returns the text that is printed after the usage line.
func (*eventsList) Help() string {
	return "The oldest event comes first. A node keeps its last events in memory, and counts repeats within 10 seconds as one event. " +
		"--follow prints such an event once, with the count that it had at the time."
}

func eventView() view[admin.Event] {
	return view[admin.Event]{"TIME EVENT CLIENT USER ADDRESS COUNT DETAILS", func(v *admin.Event) []string {
		by := when(v.By != "", "closed by the "+v.By)
		if v.By == admin.ByNetwork { // the reason says which side closed the socket
			by = "without DISCONNECT"
		}
		remarks := when(v.ByOperator, admin.FormatFields(v.Fields)) // otherwise About has them
		details := join("; ", v.About, v.Reason, remarks, v.Code, by, v.Hint)
		return []string{timestamp(&v.Time), v.What, v.Client, v.User, v.Address, number(v.Count), details}
	}, "No events match."}.withNodes(func(v *admin.Event) string { return nodeLabel(v.NodeID, v.NodeName) })
}

// Execute implements Command.
func (c *eventsList) Execute(ctx context.Context, e *Env) error {
	limit := c.Limit
	if c.Follow && c.Since == 0 {
		limit = cmp.Or(limit, 10)
	}
	var from time.Time
	if c.Since != 0 {
		from = time.Now().Add(-time.Duration(c.Since))
	}
	// A cluster has too many events to fetch them all. Elsewhere, pollByID needs the newest one.
	events, cursor, err := c.fetch(ctx, e, limit, func(v *admin.Event) bool { return v.NodeID == "" || !v.Time.Before(from) })
	if err != nil {
		return err
	}
	f := &eventFollower{list: c, env: e, cursor: cursor}
	if len(events) > 0 {
		f.last = events[len(events)-1].value
	}

	events = slices.DeleteFunc(events, func(v object[admin.Event]) bool { return v.value.Time.Before(from) })
	if !c.Follow {
		return eventView().printAll(e, events)
	}
	return f.follow(ctx, events)
}

func (c *eventsList) query(e *Env) url.Values {
	return params("client", c.Client, "address", c.Address, "what", c.What, "fold", when(c.Fold, "true"), "node", c.selector(e))
}

// fetch returns the newest events up to the first one that is not wanted, oldest first, and the
// cursor for the events that follow. They fit into memory, because the nodes keep them there too.
func (c *eventsList) fetch(ctx context.Context, e *Env, limit uint, wanted func(*admin.Event) bool) (
	events []object[admin.Event], cursor string, err error,
) {
	list := pages{path: "/events", query: c.query(e), field: "events", cursor: "before", limit: limit}
	list.inspect = func(info *pageInfo) { cursor = cmp.Or(cursor, info.Newer) }
	err = eachPage(ctx, e, list, func(page []object[admin.Event]) error {
		for i := range page {
			if !wanted(&page[i].value) {
				return errEnough
			}
			events = append(events, page[i])
		}
		return nil
	})
	slices.Reverse(events)
	return events, cursor, err
}

// eventFollower polls for new events.
type eventFollower struct {
	list *eventsList
	env  *Env

	cursor string // empty for a standalone broker, and for a node of version 0.5
	behind bool   // more events are waiting at the cursor

	last admin.Event // takes the place of an empty cursor
}

// follow prints the given events, and then new ones until ctx is done.
func (f *eventFollower) follow(ctx context.Context, events []object[admin.Event]) (err error) {
	poll := f.pollCursor
	if f.cursor == "" {
		poll = f.pollByID
	}

	out := listing[admin.Event]{view: eventView(), env: f.env, endless: true}
	for err == nil {
		err = out.print(events)
		f.env.noteCoverage()
		pause := pollInterval
		if f.behind {
			pause = clusterPageInterval
		}
		if err != nil || !syncutil.Sleep(ctx, pause) {
			break
		}
		events, err = poll(ctx)
	}
	if ctx.Err() != nil {
		return nil // Ctrl-C is the normal way to end
	}
	return err
}

func (f *eventFollower) pollCursor(ctx context.Context) ([]object[admin.Event], error) {
	query := f.list.query(f.env)
	query.Set("newer", f.cursor)
	query.Set("limit", fmt.Sprint(admin.MaxPageSize))
	var page struct {
		Events    []object[admin.Event]
		Newer     string
		More      bool
		Discarded int64
	}
	if err := f.env.API.Get(ctx, "/events", query, &page); err != nil {
		return nil, err
	}

	f.cursor, f.behind = page.Newer, page.More
	f.noteDiscarded(page.Discarded)
	slices.Reverse(page.Events)
	return page.Events, nil
}

func (f *eventFollower) pollByID(ctx context.Context) ([]object[admin.Event], error) {
	// IDs start again when the node restarts, but times do not.
	c, last := f.list, f.last
	events, _, err := c.fetch(ctx, f.env, 0, func(v *admin.Event) bool { return v.ID > last.ID || v.Time.After(last.Time) })
	if len(events) == 0 {
		return nil, err
	}

	f.last = events[len(events)-1].value
	if c.Client+c.Address+c.What == "" { // with a filter, gaps in the IDs are normal
		f.noteDiscarded(f.last.ID - last.ID - int64(len(events)))
	}
	return events, err
}

func (f *eventFollower) noteDiscarded(count int64) {
	if count > 0 {
		f.env.note("note: The node discarded %s before they could be printed.", termtext.Plural(count, "event"))
	}
}
