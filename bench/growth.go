package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/load"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/rocketmq"
)

// growth is how the cost of one thing grows with the number of it.
type growth struct {
	name   string
	things string
	about  string
	steps  []int

	// add has a broker get n of them. They last until end is called, which may be nil.
	add func(b *bench, p *peer.Process, n int) (end func(), err error)
	// deliver measures deliveries while they are there; nil: at a rate of 2,000 messages/s beside them.
	deliver func(b *bench, p *peer.Process, n int) (*outcome, error)
	// stays: a broker that starts again has them.
	stays bool
	// apart measures n of them in place of all that: they are not in one broker.
	apart func(b *bench, n int) (*step, error)
}

// step is what n things cost.
type step struct {
	n      int
	memory int64         // by which the broker has grown, bytes
	start  time.Duration // of a broker that finds them; 0: it finds none
	beside *outcome      // deliveries beside them
}

// perClient is how many filters a client has, at most as many as the broker allows.
const perClient = 10_000

func growths() []growth {
	return []growth{
		{
			name: "connections", things: "idle connections", steps: []int{100, 1000, 10_000}, add: addConnections,
			about: "Each has one subscription.",
		},
		{
			name: "filters", things: "topic filters", steps: []int{1000, 10_000, 100_000, 1_000_000}, add: addFilters,
			about: fmt.Sprintf("Clients with %s filters each, of which a tenth has a wildcard.", number(perClient)),
		},
		{
			name: "retained", things: "retained messages", steps: []int{1000, 10_000, 100_000, 1_000_000}, stays: true,
			about: fmt.Sprintf("Payloads of %d bytes.", payload),
			add:   func(b *bench, p *peer.Process, n int) (func(), error) { return nil, b.retain(p, n) },
		},
		{
			name: "sessions", things: "sessions that are away", steps: []int{100, 1000, 10_000, 100_000}, stays: true, add: addSessions,
			about: "Each has one subscription, of QoS 1.",
		},
		{
			name: "fanout", things: "subscribers of one topic", steps: []int{1, 10, 100, 1000, 10_000}, add: addNothing, deliver: fanOutTo,
			about: "One publisher sends as fast as all subscribers receive, QoS 0.",
		},
		{
			name: "log", things: "messages in the log", steps: []int{10_000, 100_000, 1_000_000, 10_000_000}, stays: true, add: addMessages,
			about: fmt.Sprintf("QoS 1, payloads of %d bytes; nobody has subscribed to them.", payload),
		},
		{
			name: "nodes", things: "nodes", steps: []int{1, 3, 10}, apart: growNodes,
			about: "In front of one RocketMQ, on the same machine. Each node has one subscriber, which gets its part of the messages of one first level. " +
				"Every node reads all these messages. Memory and CPU are the sums over all nodes.",
		},
	}
}

func addNothing(*bench, *peer.Process, int) (func(), error) { return nil, nil }

func addConnections(_ *bench, p *peer.Process, n int) (func(), error) {
	conns, err := load.Idle(p.Addr, n)
	return func() { closeAll(conns) }, err
}

func closeAll(conns []*load.Conn) {
	for _, c := range conns {
		c.Close()
	}
}

func addFilters(_ *bench, p *peer.Process, n int) (func(), error) {
	var conns []*load.Conn
	end := func() { closeAll(conns) }
	for n > 0 {
		filters := make([]string, min(n, perClient))
		for i := range filters {
			filters[i] = fmt.Sprintf("site/%d/device/%d/state", len(conns), i)
			if i%10 == 0 {
				filters[i] = fmt.Sprintf("site/%d/device/%d/+", len(conns), i)
			}
		}
		c, _, err := load.Dial(p.Addr, fmt.Sprintf("filters-%d", len(conns)), true)
		if err != nil {
			return end, err
		}
		conns = append(conns, c)
		if err := c.Subscribe(0, filters); err != nil {
			return end, err
		}
		n -= len(filters)
	}
	return end, nil
}

// addSessions has clients subscribe and leave, many at a time: so their changes are synced together.
func addSessions(_ *bench, p *peer.Process, n int) (func(), error) {
	var all sync.WaitGroup
	failed := make([]error, loneUnder)
	for g := range failed {
		all.Go(func() {
			for i := g; i < n && failed[g] == nil; i += len(failed) {
				id := fmt.Sprintf("away-%d", i)
				failed[g] = subscribeAndLeave(p, id, id+"/command")
			}
		})
	}
	all.Wait()
	return nil, errors.Join(failed...)
}

func addMessages(b *bench, p *peer.Process, n int) (func(), error) {
	return nil, b.publish(p, load.Spec{QoS: 1, Publishers: []load.Publisher{{Topics: []string{"logged/1", "logged/2"}}}, Window: 4 * window, Total: n})
}

// fanOutTo measures one publisher and n subscribers of its topic.
func fanOutTo(b *bench, p *peer.Process, n int) (*outcome, error) {
	s := load.Spec{Publishers: []load.Publisher{{Topics: []string{"bench/all"}}}, Credit: fanOutUnder}
	for range n {
		s.Subscribers = append(s.Subscribers, load.Subscriber{Filters: []string{"bench/all"}, Streams: 1})
	}
	return b.flood(p, s)
}

// growNodes measures n nodes that share the subscribers of one RocketMQ topic.
func growNodes(b *bench, n int) (*step, error) {
	cluster, err := rocketmq.Start(b.base, false, false)
	if err != nil {
		return nil, err
	}
	f := newFront(b, cluster)
	o, err := f.proxies(n, func(nodes []*peer.Process) (*outcome, error) {
		s := load.Spec{QoS: 1, Payload: payload, Window: 1024, Rate: rate1, Measure: longer * b.measure}
		for i, node := range nodes {
			topics := []string{fmt.Sprintf("%s/%d", rocketmq.First, i)}
			s.Publishers = append(s.Publishers, load.Publisher{Addr: node.Addr, Topics: topics})
			s.Subscribers = append(s.Subscribers, load.Subscriber{Addr: node.Addr, Filters: topics, First: i, Streams: 1})
		}
		return f.load(f.meter(nodes...), s, func(r *load.Result) uint64 { return r.Delivered })
	})
	if err = errors.Join(err, cluster.Close()); err != nil {
		return nil, err
	}
	return &step{n: n, memory: o.memory, beside: o}, nil
}

// grow measures every growth and writes how much machines carry.
func (b *bench) grow(ctx context.Context, o options) error {
	kinds, err := chosen(peer.Ours)
	if err != nil {
		return err
	}
	fmt.Fprintln(os.Stderr, "building")
	if err := build(o.module, b.programs, kinds); err != nil {
		return err
	}
	m, err := lookAround(b.base)
	if err != nil {
		return err
	}
	c := &capacity{machine: m, steps: map[string][]step{}, ends: map[string]string{}, base: map[string]*outcome{}}
	for _, name := range baseScenarios() {
		if c.base[name], err = b.try(matching(name)[0], kinds[0]); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	for _, g := range growths() {
		if !strings.Contains(g.name, o.filter) {
			continue
		}
		c.growths = append(c.growths, g)
		for _, n := range b.steps(g) {
			if err := ctx.Err(); err != nil {
				return err
			}
			s, err := patiently(b, func() (*step, error) { return b.growTo(g, kinds[0], n) })
			if err != nil { // the figures of fewer things stay
				c.ends[g.name] = fmt.Sprintf("Not measured with %s: %s", count(n), firstLine(err))
				fmt.Fprintf(os.Stderr, "%s %s: %v\n", count(n), g.things, err)
				break
			}
			fmt.Fprintf(os.Stderr, "%s %s: %s MiB more, %.1f µs CPU a delivery\n", count(n), g.things, number(float64(s.memory)/(1<<20)), s.beside.perMsg)
			c.steps[g.name] = append(c.steps[g.name], *s)
		}
	}
	m.versions, m.after = versions(o.module, kinds), loadAverage()
	return c.write(o.out)
}

// steps are those of a growth; a quick run has the first two.
func (b *bench) steps(g growth) []int {
	if b.quick {
		return g.steps[:2]
	}
	return g.steps
}

// growTo has a new broker get n things.
func (b *bench) growTo(g growth, k peer.Kind, n int) (s *step, err error) {
	if g.apart != nil {
		return g.apart(b, n)
	}
	p, err := peer.Start(k, b.programs, b.base)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, p.Stop()) }()
	s = &step{n: n}
	var end func()
	defer func() {
		if end != nil {
			end()
		}
	}()
	_, s.memory, err = b.grown(p, func() (err error) { end, err = g.add(b, p, n); return err })
	if err != nil {
		return nil, err
	}
	deliver := g.deliver
	if deliver == nil {
		deliver = func(b *bench, p *peer.Process, _ int) (*outcome, error) { return rateScenario(1, rate1).run(b, p) }
	}
	if s.beside, err = deliver(b, p, n); err != nil {
		return nil, err
	}
	if g.stays {
		s.start, err = p.Restart()
	}
	return s, err
}
