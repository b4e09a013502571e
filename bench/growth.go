package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/load"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/rocketmq"
)

// growth is an experiment that measures how the broker's cost grows with the number of items of one
// kind, such as connections or filters.
type growth struct {
	name  string
	items string
	about string
	steps []int

	// add creates n items in the broker. It returns a function that removes them, which may be nil.
	add func(b *bench, p *peer.Process, n int) (end func(), err error)
	// deliver measures deliveries while the items exist. If it is nil, the load is 2,000 QoS 1
	// messages per second on unrelated topics.
	deliver func(b *bench, p *peer.Process, n int) (*outcome, error)
	// persistent is true if the items survive a broker restart.
	persistent bool
	// custom, if set, replaces the whole measurement. It is for items that do not live in a single
	// broker.
	custom func(b *bench, n int) (*step, error)
}

// step is the measured cost of n items.
type step struct {
	n          int
	memory     int64         // growth in anonymous memory, in bytes
	startup    time.Duration // startup time with the items on disk; 0 if they are not persistent
	deliveries *outcome      // deliveries measured while the items exist
}

func (s *step) metered() *outcome { return s.deliveries }

// filtersPerClient is the number of filters per client. It must not exceed the broker's limit.
const filtersPerClient = 10_000

func growths() []growth {
	return []growth{
		{
			name: "connections", items: "idle connections", steps: []int{100, 1000, 10_000}, add: addConnections,
			about: "Each connection has one subscription.",
		},
		{
			name: "filters", items: "topic filters", steps: []int{1000, 10_000, 100_000, 1_000_000}, add: addFilters,
			about: fmt.Sprintf("Each client has up to %s filters, a tenth of which contain a wildcard.", number(filtersPerClient)),
		},
		{
			name: "retained", items: "retained messages", steps: []int{1000, 10_000, 100_000, 1_000_000}, persistent: true,
			about: fmt.Sprintf("Each payload is %d bytes.", payload),
			add:   func(b *bench, p *peer.Process, n int) (func(), error) { return nil, b.retain(p, n) },
		},
		{
			name: "sessions", items: "offline sessions", steps: []int{100, 1000, 10_000, 100_000}, persistent: true, add: addSessions,
			about: "Each session has one QoS 1 subscription.",
		},
		{
			name: "fanout", items: "subscribers of one topic", steps: []int{1, 10, 100, 1000, 10_000}, add: addNothing, deliver: fanOutTo,
			about: "One publisher sends QoS 0 messages as fast as all subscribers can receive them.",
		},
		{
			name: "log", items: "messages in the log", steps: []int{10_000, 100_000, 1_000_000, 10_000_000},
			persistent: true, add: addMessages,
			about: fmt.Sprintf("The messages have QoS 1, %d-byte payloads and no subscribers.", payload),
		},
		{
			name: "nodes", items: "nodes", steps: []int{1, 3, 10}, custom: growNodes,
			about: "The nodes share one RocketMQ, which runs on the same machine. " +
				"Each node has one subscriber, which receives its share of the messages of one first-level topic. " +
				"Every node reads all of those messages. Memory under load and CPU are totals over all nodes.",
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
		filters := make([]string, min(n, filtersPerClient))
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

func addSessions(_ *bench, p *peer.Process, n int) (func(), error) {
	return nil, createSessions(p, n, func(i int) (string, string) {
		id := fmt.Sprintf("away-%d", i)
		return id, id + "/command"
	})
}

// createSessions creates n offline sessions. Many clients subscribe concurrently, so that the
// broker syncs their changes together.
func createSessions(p *peer.Process, n int, session func(i int) (id, filter string)) error {
	var all sync.WaitGroup
	failed := make([]error, setupConcurrency)
	for g := range failed {
		all.Go(func() {
			for i := g; i < n && failed[g] == nil; i += len(failed) {
				id, filter := session(i)
				failed[g] = subscribeAndLeave(p, id, filter)
			}
		})
	}
	all.Wait()
	return errors.Join(failed...)
}

func addMessages(b *bench, p *peer.Process, n int) (func(), error) {
	return nil, b.publish(p, load.Spec{
		QoS: 1, Publishers: []load.Publisher{{Topics: []string{"logged/1", "logged/2"}}}, Window: 4 * window, Total: n,
	})
}

// fanOutTo measures delivery from one publisher to n subscribers of its topic.
func fanOutTo(b *bench, p *peer.Process, n int) (*outcome, error) {
	s := load.Spec{Publishers: []load.Publisher{{Topics: []string{"bench/all"}}}, Credit: fanOutCredit}
	for range n {
		s.Subscribers = append(s.Subscribers, load.Subscriber{Filters: []string{"bench/all"}, Streams: 1})
	}
	return b.run(p, s)
}

// growNodes measures n nodes whose subscribers all read from the same RocketMQ topic.
func growNodes(b *bench, n int) (*step, error) {
	cluster, err := rocketmq.Start(b.base, false, false)
	if err != nil {
		return nil, err
	}
	f := newTestbed(b, cluster)
	o, err := f.withNodes(n, func(nodes []*peer.Process) (*outcome, error) {
		s := load.Spec{QoS: 1, Payload: payload, Window: 1024, Rate: rate1, Measure: lowRateFactor * b.measure}
		for i, node := range nodes {
			topics := []string{fmt.Sprintf("%s/%d", rocketmq.First, i)}
			s.Publishers = append(s.Publishers, load.Publisher{Addr: node.Addr, Topics: topics})
			s.Subscribers = append(s.Subscribers, load.Subscriber{Addr: node.Addr, Filters: topics, First: i, Streams: 1})
		}
		return f.load(f.meter(nodes...), s, func(r *load.Result) uint64 { return r.Delivered })
	})
	err = errors.Join(err, cluster.Close())
	if err != nil {
		return nil, err
	}
	return &step{n: n, memory: o.anonymous, deliveries: o}, nil
}

// grow runs every growth experiment and writes the capacity page.
func (b *bench) grow(ctx context.Context, o options) error {
	kinds, err := selectKinds(peer.Ours)
	if err != nil {
		return err
	}
	m, err := b.prepare(o, kinds)
	if err != nil {
		return err
	}
	c := &capacity{machine: m, steps: map[string][]step{}, failures: map[string]string{}}
	if err := b.measureBase(c, kinds[0]); err != nil {
		return err
	}
	for _, g := range growths() {
		if !strings.Contains(g.name, o.filter) {
			continue
		}
		c.growths = append(c.growths, g)
		for _, n := range b.steps(g) {
			if err := ctx.Err(); err != nil {
				return errors.Join(err, c.write(o.out))
			}
			s, err := repeatDisturbed(b, func() (*step, error) { return b.growTo(g, kinds[0], n) })
			if err != nil { // keep the results of the smaller steps
				c.failures[g.name] = fmt.Sprintf("The measurement failed at size %s: %s", count(n), firstLine(err))
				b.progressf("%s %s: %v", count(n), g.items, err)
				break
			}
			b.progressf("%s %s: memory grew by %s MiB, %.1f µs of CPU time per delivery",
				count(n), g.items, number(float64(s.memory)/(1<<20)), s.deliveries.perMsg)
			c.steps[g.name] = append(c.steps[g.name], *s)
			if o.out != "-" { // a crash must not lose the steps so far
				if err := c.write(o.out); err != nil {
					return err
				}
			}
		}
	}
	c.finished = true
	return c.write(o.out)
}

// steps returns the sizes at which an experiment is measured. A quick run uses only the first two.
func (b *bench) steps(g growth) []int {
	if b.quick {
		return g.steps[:2]
	}
	return g.steps
}

// growTo starts a new broker, creates n items in it and measures their cost.
func (b *bench) growTo(g growth, k peer.Kind, n int) (s *step, err error) {
	if g.custom != nil {
		return g.custom(b, n)
	}
	p, err := peer.Start(k, b.programs, b.base)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, p.Discard()) }()
	s = &step{n: n}
	var end func()
	defer func() {
		if end != nil {
			end()
		}
	}()
	s.memory, err = b.memoryGrowth(p, func() (err error) { end, err = g.add(b, p, n); return err })
	if err != nil {
		return nil, err
	}
	deliver := g.deliver
	if deliver == nil {
		deliver = func(b *bench, p *peer.Process, _ int) (*outcome, error) { return rateScenario(1, rate1).run(b, p) }
	}
	s.deliveries, err = deliver(b, p, n)
	if err != nil {
		return nil, err
	}
	if g.persistent {
		s.startup, err = p.Restart()
	}
	return s, err
}
