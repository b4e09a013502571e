package ctl

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// Groups holds the groups commands.
type Groups struct {
	List groupsList `cmd:"" default:"withargs" aliases:"ls" help:"List the shared subscription groups (the default)."`
}

type groupsList struct{ nodesFlag }

// Execute implements Command.
func (c *groupsList) Execute(ctx context.Context, e *Env) error {
	return view[admin.Group]{"GROUP MEMBERS CONNECTED UNACKED LAG CLIENTS", func(g *admin.Group) []string {
		var shown []string
		for _, id := range g.MembersByLoad() {
			if n := g.Unacknowledged[id]; n > 0 || len(shown) < 5 {
				shown = append(shown, id+when(n > 0, " ("+number(n)+" unacked)"))
			}
		}
		clients := strings.Join(shown, ", ") + when(g.Count > len(shown), fmt.Sprintf(" and %d more", g.Count-len(shown)))
		connected := max(g.Connected, len(g.Unacknowledged)) // version 0.8 only lists them
		return []string{g.Name, number(g.Count), number(connected), number(g.Pending), number(g.Lag) + when(g.LagIncomplete, "+"), clients}
	}, "No shared subscription groups."}.printArray(ctx, e, "/groups", params("node", c.selector(e)))
}

// Settings holds the settings commands.
type Settings struct {
	List settingsList `cmd:"" default:"withargs" aliases:"ls" help:"List the settings that the node is running with (the default)."`
}

type settingsList struct {
	Search  string `arg:"" optional:"" mayBeEmpty:"" help:"Part of a key, in any case."`
	Changed bool   `help:"Omit the settings that have their default value."`
}

// Execute implements Command.
func (c *settingsList) Execute(ctx context.Context, e *Env) error {
	var all []object[admin.Setting]
	if err := e.API.Get(ctx, "/config", nil, &all); err != nil {
		return err
	}
	all = slices.DeleteFunc(all, func(s object[admin.Setting]) bool {
		// a reason may follow the word
		isDefault := strings.HasPrefix(s.value.Source, "default") && !s.value.RestartRequired
		return !strings.Contains(strings.ToLower(s.value.Key), strings.ToLower(c.Search)) || (c.Changed && isDefault)
	})
	return view[admin.Setting]{"KEY SOURCE VALUE", func(s *admin.Setting) []string {
		return []string{s.Key, s.Source + when(s.RestartRequired, " (until restart)"), s.Value}
	}, "No settings match."}.printAll(e, all)
}

// Storage holds the storage commands.
type Storage struct {
	Show   storageShow   `cmd:"" default:"withargs" help:"Show the state of the message store (the default)."`
	Queues storageQueues `cmd:"" help:"List the RocketMQ queues that the node reads, with their offsets."`
}

type storageShow struct{ nodeFlag }

// Execute implements Command.
func (c *storageShow) Execute(ctx context.Context, e *Env) error {
	var found object[admin.Storage]
	if err := e.API.Get(ctx, "/storage", params("node", c.Node), &found); err != nil {
		return err
	}
	s := &found.value
	var d details
	d.add("Store", s.Kind)
	d.add("Durability", s.Durability)
	if l := s.Log; l != nil {
		d.addf("Log", "%s, %s", termtext.Plural(l.Messages, "record"), byteSize(l.Bytes))
		d.add("Complete since", timestamp(&l.Oldest)+when(l.Trimmed, " (older records were deleted)"))
		d.add("Kept for sessions", when(l.Kept > 0, termtext.Plural(l.Kept, "older message")))
		d.add("Retained", number(l.Retained))
		medium := "Disk"
		if l.InMemory {
			medium = "Memory"
		}
		if l.IsFreeSpaceKnown() {
			d.addf(medium, "%s free, %s reserved%s",
				byteSize(l.DiskFree), byteSize(l.DiskReserve), when(l.Full, "; full, publishes are refused"))
		} else {
			d.add(medium, "the free space is unknown")
		}
		d.addf("Write latency", "%.2f ms", l.Wait*1000)
	} else {
		d.add("Resent", termtext.Plural(s.Resent, "request")+" since startup")
	}
	d.add("Refused", termtext.Plural(s.Refused, "message")+" since startup")
	for _, b := range s.Brokers {
		state := strings.NewReplacer("takes messages", "available", "away", "unavailable").Replace(b.State)
		d.addf("Broker", "%s at %s: %s", b.Name, b.Address, state)
	}
	return e.describe(found, d)
}

type storageQueues struct {
	nodeFlag
	Topic string `arg:"" optional:"" mayBeEmpty:"" help:"RocketMQ topic. Default: all."`
}

// Execute implements Command.
func (c *storageQueues) Execute(ctx context.Context, e *Env) error {
	const maxQueues = 10000 // the route has no pages
	var all []object[admin.Queue]
	if err := e.API.Get(ctx, "/queues", params("topic", c.Topic, "limit", fmt.Sprint(maxQueues), "node", c.Node), &all); err != nil {
		return err
	}
	if len(all) == maxQueues {
		defer e.note("note: The node lists at most %s queues. Name a topic to see others.", number(maxQueues))
	}
	return view[admin.Queue]{"TOPIC BROKER QUEUE OFFSET", func(q *admin.Queue) []string {
		return []string{q.Topic, q.Broker, fmt.Sprint(q.Queue), fmt.Sprint(q.Offset)}
	}, "No queues match. A node lists only the queues of topics that it consumes. A standalone node has none."}.printAll(e, all)
}
