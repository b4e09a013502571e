package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/load"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/rocketmq"
)

// comparison is a scenario on RocketMQ and the senders that it compares, starting with rocketmqtt.
type comparison struct {
	scenario
	sync    bool // run RocketMQ with flushDiskType=SYNC_FLUSH
	senders []sender
}

// sender is one way of running a comparison's scenario, such as through a node or with the bare
// RocketMQ client. It produces one row of the comparison.
type sender struct {
	name string
	run  func(f *testbed) (*outcome, error)
}

// testbed is a running RocketMQ against which senders are measured.
type testbed struct {
	*bench
	cluster *rocketmq.Cluster
	// published holds the publishers' messages in the form in which a node stores them, so that the
	// bare client can send identical ones.
	published []rocketmq.Message
}

// clusterTimeout must exceed 5 s. A broker may hold a long poll for that long if the poll misses
// the notification that a message has arrived.
const clusterTimeout = 20 * time.Second

func newTestbed(b *bench, cluster *rocketmq.Cluster) *testbed {
	copied := *b
	copied.timeout = clusterTimeout
	return &testbed{bench: &copied, cluster: cluster}
}

// selectComparisons returns the comparisons that the options select. If RocketMQ cannot run, for
// example because there is no JDK, it prints a warning and returns nothing.
func selectComparisons(o options) []comparison {
	if o.brokers != "" {
		return nil
	}
	all := slices.DeleteFunc(comparisons(), func(c comparison) bool { return !strings.Contains(c.name, o.filter) })
	if len(all) == 0 {
		return nil
	}
	if err := rocketmq.Missing(); err != nil {
		fmt.Fprintln(os.Stderr, "skipping RocketMQ:", err)
		return nil
	}
	return all
}

// compareOnRocketMQ runs the comparisons and adds a part to r. It starts one RocketMQ per flush
// mode, one after the other.
func (b *bench) compareOnRocketMQ(ctx context.Context, r *results, all []comparison) error {
	m, err := b.prepare(r.options, []peer.Kind{peer.Node()})
	if err != nil {
		return err
	}
	t := newTable(sendersOf(all))
	t.onRocketMQ, t.machine = true, m
	r.parts = append(r.parts, t)

	ctx, cancel := context.WithTimeout(ctx, r.options.budget)
	defer cancel()
	for _, sync := range []bool{false, true} {
		some := slices.DeleteFunc(slices.Clone(all), func(c comparison) bool { return c.sync != sync })
		if len(some) == 0 || ctx.Err() != nil {
			continue
		}
		b.progressf("starting and warming up RocketMQ %s", rocketmq.Version)
		if err := b.withRocketMQ(sync, func(f *testbed) {
			t.properties = rocketmq.PropertyBytes(f.published)
			f.rounds(ctx, r, t, some)
		}); err != nil {
			return err
		}
	}
	t.finished = ctx.Err() == nil
	return nil
}

// sendersOf returns the distinct senders of all comparisons, in row order.
func sendersOf(all []comparison) (kinds []peer.Kind) {
	for _, c := range all {
		for _, s := range c.senders {
			if !slices.ContainsFunc(kinds, func(k peer.Kind) bool { return k.Name == s.name }) {
				kinds = append(kinds, peer.Kind{Name: s.name})
			}
		}
	}
	return kinds
}

// withRocketMQ starts RocketMQ, warms it up, calls f and stops it.
func (b *bench) withRocketMQ(sync bool, f func(*testbed)) (err error) {
	cluster, err := rocketmq.Start(b.base, sync, !b.quick)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cluster.Close()) }()
	fr := newTestbed(b, cluster)
	if err := fr.publishOnce(); err != nil {
		return fmt.Errorf("sample the messages that a node stores: %w", err)
	}
	if err := fr.warm(sync); err != nil {
		return fmt.Errorf("warm up RocketMQ: %w", err)
	}
	f(fr)
	return nil
}

// warm makes the JVM compile the code paths that will be measured: single sends, batch sends,
// pulls, and a node's traffic to the session log. A cold JVM makes the latter ten times slower.
func (f *testbed) warm(sync bool) error {
	long := min(5*f.measure, 10*time.Second)
	for _, size := range []int{1, batchSize} {
		if _, err := f.cluster.Flood(rocketmq.Flood{MaxInFlight: 64, Batch: size, Messages: f.published, Measure: long}); err != nil {
			return err
		}
	}
	if sync { // only sends are measured with SYNC_FLUSH
		return nil
	}
	if _, err := f.cluster.Tail(rocketmq.Tail{Rate: 10 * clusterRate, Payload: clusterPayload, Measure: long}); err != nil {
		return err
	}
	warming := newTestbed(f.bench, f.cluster)
	warming.measure, warming.attempts = 2*long, 1
	if _, err := warming.try(sender{peer.Ours, fanInQoS2(true, 1024)}); !errors.Is(err, errNoProgress) {
		return err
	}
	return nil
}

// publishOnce publishes one message per publisher through a node, and saves the messages as
// RocketMQ stored them.
func (f *testbed) publishOnce() error {
	_, err := f.withNodes(1, func(p []*peer.Process) (*outcome, error) {
		s := publishers(p)
		s.Total, s.Timeout = len(s.Publishers), f.timeout
		r, err := load.Run(s)
		if err == nil && !r.None() {
			err = fmt.Errorf("%+v", r.Faults)
		}
		return nil, err
	})
	if err != nil {
		return err
	}
	f.published, err = f.cluster.Published(clusterPublishers)
	return err
}

// rounds runs all rounds. It stops early if the time budget runs out or the user interrupts it.
func (f *testbed) rounds(ctx context.Context, r *results, t *table, all []comparison) {
	for round := range r.options.rounds {
		for _, c := range all {
			t.scenario(c.scenario)
			for i := range c.senders {
				s := c.senders[(i+round)%len(c.senders)]
				if ctx.Err() != nil {
					return
				}
				f.runAndRecord(t, c.scenario, peer.Kind{Name: s.name}, round, func() (*outcome, error) { return f.try(s) })
			}
			r.checkpoint()
		}
	}
}

func (f *testbed) try(s sender) (*outcome, error) {
	return repeatDisturbed(f.bench, func() (*outcome, error) {
		if err := f.cluster.Settle(); err != nil {
			return nil, err
		}
		return s.run(f)
	})
}
