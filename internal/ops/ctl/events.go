package ctl

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// Events holds the events commands.
type Events struct {
	List eventsList `cmd:"" default:"withargs" aliases:"ls" help:"List this node's disconnects, refusals and operator actions (the default)."`
}

type eventsList struct {
	Client  string   `placeholder:"ID" help:"Only events of this client."`
	Address string   `placeholder:"PREFIX" help:"Only events from addresses that begin with this text."`
	What    string   `placeholder:"TEXT" help:"Only events whose kind contains this text, such as refused or disconnected."`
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
		if v.By == "network" { // the reason says which side closed the socket
			by = "without DISCONNECT"
		}
		details := join("; ", v.About, v.Reason, v.Code, by, v.Hint)
		return []string{timestamp(&v.Time), v.What, v.Client, v.User, v.Address, number(v.Count), details}
	}, "No events match."}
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
	events, err := c.fetch(ctx, e, limit, func(*admin.Event) bool { return true })
	if err != nil {
		return err
	}
	var last admin.Event
	if len(events) > 0 {
		last = events[len(events)-1].value
	}
	events = slices.DeleteFunc(events, func(v object[admin.Event]) bool { return v.value.Time.Before(from) })
	if !c.Follow {
		return eventView().printAll(e, events)
	}
	out := listing[admin.Event]{view: eventView(), env: e, endless: true}
	for err == nil {
		err = out.print(events)
		if err != nil || !syncutil.Sleep(ctx, pollInterval) {
			break
		}
		// IDs start again when the node restarts, but times do not.
		events, err = c.fetch(ctx, e, 0, func(v *admin.Event) bool { return v.ID > last.ID || v.Time.After(last.Time) })
		if len(events) > 0 {
			c.warnOfGap(e, &last, events)
			last = events[len(events)-1].value
		}
	}
	if ctx.Err() != nil {
		return nil // Ctrl-C is the normal way to end
	}
	return err
}

// fetch returns the newest events up to the first one that is not wanted, oldest first. They fit
// into memory, because the node keeps them there too.
func (c *eventsList) fetch(ctx context.Context, e *Env, limit uint, wanted func(*admin.Event) bool) ([]object[admin.Event], error) {
	query := params("client", c.Client, "address", c.Address, "what", c.What, "fold", when(c.Fold, "true"))
	var events []object[admin.Event]
	err := eachPage(ctx, e, pages{path: "/events", query: query, field: "events", cursor: "before", limit: limit},
		func(page []object[admin.Event]) error {
			for i := range page {
				if !wanted(&page[i].value) {
					return errEnough
				}
				events = append(events, page[i])
			}
			return nil
		})
	slices.Reverse(events)
	return events, err
}

// warnOfGap reports events that the node discarded between two polls. With a filter, gaps in the
// IDs are normal and prove nothing.
func (c *eventsList) warnOfGap(e *Env, last *admin.Event, events []object[admin.Event]) {
	missed := events[len(events)-1].value.ID - last.ID - int64(len(events))
	if missed > 0 && c.Client+c.Address+c.What == "" {
		e.note("note: The node discarded %s before they could be printed.", termtext.Plural(missed, "event"))
	}
}
