package crash

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

const (
	stopEvery = 5 // number of kills between graceful shutdowns

	// how long to wait for the chosen protocol step to occur under load
	momentTimeout = 60 * time.Second

	// The flow control windows are small, so that each of them fills up from time to time.
	receiveMaximum = 40
	sendWindow     = 100
)

// The broker is repeatedly killed under load, at random steps of the protocol. Every acknowledged
// message must be delivered in order, QoS 2 messages exactly once, and Session Present must always
// be accurate.
func TestKillsUnderLoad(t *testing.T) { onStores(t, testKillsUnderLoad) }

func testKillsUnderLoad(t *testing.T, on broker.Options) {
	kills, seed := testutil.Size(t, 2, 6), testutil.Seed(t)
	tr := newTrial(t, on, "serverReceiveMaximum="+strconv.Itoa(receiveMaximum), "maxInflight="+strconv.Itoa(sendWindow),
		"segmentSize=1MB", "maxPacketSizeInByte=65536")
	c := newWorkload(tr, seed)
	tr.check(t, c.subscribe())

	finished, stop := make(chan struct{}), make(chan struct{})
	received := c.receive(finished)
	sent := c.publish(stop, 1<<40)
	tr.killAtMoments(t, kills, rand.New(rand.NewPCG(seed, 0)))
	close(stop)
	tr.await(t, sent)
	close(finished)
	tr.await(t, received)

	// Run one more round without an outage. Any message still pending in a session would arrive
	// before the new ones.
	finished, stop = make(chan struct{}), make(chan struct{})
	received = c.receive(finished)
	tr.await(t, c.publish(stop, 1))
	close(finished)
	tr.await(t, received)
	tr.check(t, c.end())
	c.report(t)
}

// killAtMoments repeatedly kills the broker, each time right after a randomly chosen protocol step.
func (tr *trial) killAtMoments(t *testing.T, kills int, rng *rand.Rand) {
	t.Helper()
	for i := range kills {
		tr.downAt(t, rng, tr.kill, "kill", i)
		if i%stopEvery == stopEvery-1 {
			tr.downAt(t, rng, tr.stop, "shutdown after kill", i)
		}
	}
}

func (tr *trial) downAt(t *testing.T, rng *rand.Rand, down func(), what string, i int) {
	t.Helper()
	at, n := randomMoment(rng)
	select {
	case <-tr.moments.await(at, n):
	case <-tr.ctx.Done():
		t.Fatal(tr.failed())
	case <-time.After(momentTimeout):
		t.Fatalf("%s %d: timed out after %s waiting for %d occurrences of %s", what, i, momentTimeout, n, at)
	}
	began := time.Now()
	down()
	t.Logf("%8.3f %s %d at %s, occurrence %d; restarted after %s",
		began.Sub(tr.began).Seconds(), what, i, at, n, time.Since(began).Round(time.Millisecond))
}

// randomMoment picks a protocol step, and how many times it must occur before the broker is killed.
// With a small count the kill comes soon after startup, and with a large count it comes under
// steady load.
func randomMoment(rng *rand.Rand) (moment, int) {
	if rng.IntN(4) == 0 {
		return rare()[rng.IntN(len(rare()))], 1 + rng.IntN(10)
	}
	at := frequent()[rng.IntN(len(frequent()))]
	if rng.IntN(2) == 0 {
		return at, 1 + rng.IntN(20)
	}
	return at, 1 + rng.IntN(600)
}

func (tr *trial) check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// await waits until done is closed, and fails the test if the trial has failed.
func (tr *trial) await(t *testing.T, done <-chan struct{}) {
	t.Helper()
	select {
	case <-done:
		tr.check(t, tr.failed())
	case <-tr.ctx.Done():
		t.Fatal(tr.failed())
	}
}

// workload holds the clients of a trial.
type workload struct {
	tr          *trial
	seed        uint64
	publishers  []*publisher
	subscribers []*subscriber
	churners    []*churner
	group       *groupLedger
}

func newWorkload(tr *trial, seed uint64) *workload {
	c := &workload{tr: tr, seed: seed}
	v311, v5 := mqtt.V311, mqtt.V5

	c.publisher("p1", v311, publisher{})
	c.publisher("p2", v5, publisher{lowestID: true, delayPubrelOneIn: 8})
	c.publisher("p3", v311, publisher{lowestID: true, delayPubrelOneIn: 3, dropOneIn: 300})
	c.publisher("p4", v5, publisher{dropOneIn: 150})

	load := tr.level
	exact := []filter{{load + "/p1/a", 1}, {load + "/p2/b", 2}, {load + "/p3/a", 2}, {load + "/p4/b", 1}}
	all2, all1 := []filter{{load + "/#", 2}}, []filter{{load + "/+/+", 1}}
	overlapping := []filter{{load + "/#", 1}, {load + "/+/a", 2}, {load + "/p1/+", 0}, {load + "/p2/b", 2}}
	c.subscriber("s-exact", v311, exact, subscriber{})
	c.subscriber("s-all-2", v311, all2, subscriber{dropOneIn: 2000})
	c.subscriber("s-all-1", v5, all1, subscriber{maxDelayedAcks: 30, dropOneIn: 1000})
	c.subscriber("s-overlapping", v5, overlapping, subscriber{peer: peer{window: 25}, dropOneIn: 1500})
	c.subscriber("s-overlapping-3", v311, overlapping, subscriber{maxDelayedAcks: 20})
	c.subscriber("s-old", mqtt.V31, all2, subscriber{maxDelayedAcks: 5, dropOneIn: 3000})
	c.subscriber("s-away", v5, all2, subscriber{offlineRestarts: 3})

	c.group = newGroupLedger(tr.streams)
	for i, v := range []mqtt.Version{v311, v5, v5} {
		m := c.subscriber(fmt.Sprintf("g%d", i), v, []filter{{"$share/group/" + load + "/#", 2}},
			subscriber{maxDelayedAcks: 10 * i, dropOneIn: 400})
		for id := range m.ledgers {
			m.ledgers[id] = c.group
		}
	}
	for i, v := range []mqtt.Version{mqtt.V31, v311, v5, v5} {
		c.churners = append(c.churners, &churner{peer: c.peer(fmt.Sprintf("w%d", i), v, 0)})
	}
	return c
}

func (c *workload) peer(id string, v mqtt.Version, window uint16) peer {
	n := uint64(len(c.publishers) + len(c.subscribers) + len(c.churners))
	return peer{tr: c.tr, id: id, version: v, window: window, rand: rand.New(rand.NewPCG(c.seed, 1+n))}
}

func (c *workload) publisher(id string, v mqtt.Version, like publisher) {
	p := like
	p.peer = c.peer(id, v, receiveMaximum)
	for _, topic := range []string{"a", "b"} {
		for qos := byte(1); qos <= 2; qos++ {
			s := &stream{index: len(c.tr.streams), publisher: id, topic: c.tr.level + "/" + id + "/" + topic, qos: qos}
			c.tr.streams = append(c.tr.streams, s)
			p.streams = append(p.streams, s)
		}
	}
	c.publishers = append(c.publishers, &p)
}

func (c *workload) subscriber(id string, v mqtt.Version, filters []filter, like subscriber) *subscriber {
	s := like
	s.peer = c.peer(id, v, like.window)
	s.filters = filters
	s.ledgers = map[uint32]ledger{}
	for i := range filters {
		id := uint32(i + 1)
		if v != mqtt.V5 {
			id = 0
		}
		isKept := func(st *stream) bool { qos, _ := s.granted(st, id); return qos > 0 }
		s.ledgers[id] = newSessionLedger(matchingStreams(c.tr.streams, isKept))
	}
	c.subscribers = append(c.subscribers, &s)
	return &s
}

// subscribe creates the sessions of all subscribers. It must be called before anything is
// published.
func (c *workload) subscribe() error {
	for _, s := range c.subscribers {
		if err := s.subscribe(); err != nil {
			return err
		}
	}
	return nil
}

func (c *workload) publish(stop <-chan struct{}, limit int64) <-chan struct{} {
	var all []func() error
	for _, p := range c.publishers {
		all = append(all, func() error { return p.publish(stop, limit) })
	}
	return c.tr.runAll(all)
}

func (c *workload) receive(finished <-chan struct{}) <-chan struct{} {
	var all []func() error
	for _, s := range c.subscribers {
		all = append(all, func() error { return s.receive(finished) })
	}
	for _, w := range c.churners {
		all = append(all, func() error { return w.churn(finished) })
	}
	return c.tr.runAll(all)
}

// runAll starts the given clients. The returned channel is closed when all of them have finished.
func (tr *trial) runAll(clients []func() error) <-chan struct{} {
	done := make(chan struct{})
	var left sync.WaitGroup
	for _, client := range clients {
		left.Add(1)
		tr.run(func() error { defer left.Done(); return client() })
	}
	tr.clients.Go(func() { left.Wait(); close(done) })
	return done
}

// end ends the session of every publisher and subscriber, and verifies that it is gone.
func (c *workload) end() error {
	var peers []*peer
	for _, p := range c.publishers {
		peers = append(peers, &p.peer)
	}
	for _, s := range c.subscribers {
		peers = append(peers, &s.peer)
	}
	for _, p := range peers {
		// resume the session, discard it, and check that it is gone
		for _, h := range []sessionMode{persistent(), {clean: true}, persistent()} {
			l, _, err := p.connect(h)
			if err != nil {
				return err
			}
			p.leave(l)
		}
	}
	return nil
}

func (c *workload) report(t *testing.T) {
	t.Helper()
	var messages, got, dups int64
	for _, s := range c.tr.streams {
		messages += s.total()
	}
	for _, s := range c.subscribers {
		got += int64(s.got)
		for _, l := range s.ledgers {
			if a, ok := l.(*sessionLedger); ok {
				dups += int64(a.dups)
			}
		}
	}
	t.Logf("%d messages acknowledged and delivered in %d deliveries; duplicates: %d at QoS 1, %d within the group",
		messages, got, dups, c.group.dups)
}
