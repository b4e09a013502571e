//go:build rocketmq || long

package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// workload is a set of readers and writers whose sessions move between nodes.
type workload struct {
	t       *testing.T
	addrs   []string
	stable  bool
	backoff time.Duration // see roamer
	// check the delivery order, which is guaranteed as long as no topic moves to another queue
	ordered bool
	readers []*reader
	writers []*writer
	roamers []*roamer
	streams []*stream

	ctx     context.Context
	cancel  context.CancelFunc
	roaming sync.WaitGroup
	stop    chan struct{} // closed to stop publishing
	writing sync.WaitGroup
}

func newWorkload(t *testing.T, addrs []string) *workload {
	t.Helper()
	c := &workload{t: t, addrs: addrs, ordered: true, stop: make(chan struct{})}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	t.Cleanup(func() {
		c.cancel()
		c.stopPublishing()
		c.roaming.Wait()
	})
	return c
}

// version returns the MQTT version of the i-th client, alternating between 5 and 3.1.1.
func version(i int) mqtt.Version { return []mqtt.Version{mqtt.V5, mqtt.V311}[i%2] }

// stream adds a stream for the given topic to the workload.
func (c *workload) stream(topic string, qos byte) *stream {
	s := &stream{topic: topic, name: topic, qos: qos}
	c.streams = append(c.streams, s)
	return s
}

// populate adds writers that publish under firstLevel and readers that subscribe to firstLevel/#.
// The clients alternate between MQTT versions and QoS levels, and are spread across the nodes
// round-robin.
func (c *workload) populate(firstLevel string, writers, readers int) {
	c.t.Helper()
	var streams []*stream
	for i := range writers {
		streams = append(streams, c.stream(fmt.Sprintf("%s/%d", firstLevel, i), byte(1+i%2)))
	}
	for i := range readers {
		r := newReader(fmt.Sprintf("%s-reader-%d", firstLevel, i), version(i/2), byte(1+i%2), firstLevel+"/#", streams)
		r.ordered = c.ordered
		c.addReader(r, i)
	}
	for i, s := range streams {
		c.addWriter(newWriter(fmt.Sprintf("%s-writer-%d", firstLevel, i), version(i/2), s), i)
	}
}

// addReader connects a reader to a node and subscribes.
func (c *workload) addReader(r *reader, at int) {
	c.t.Helper()
	c.readers = append(c.readers, r)
	l := c.connect(r.session, at)
	testutil.Must(c.t, r.subscribe())
	c.startRoaming(l)
}

func (c *workload) addWriter(w *writer, at int) {
	c.t.Helper()
	c.writers = append(c.writers, w)
	c.startRoaming(c.connect(w.session, at))
}

// connect connects a session to a node and creates its roamer.
func (c *workload) connect(s *session, at int) *link {
	c.t.Helper()
	r := newRoamer(s, c.addrs, at%len(c.addrs))
	r.stable, r.backoff = c.stable, c.backoff
	c.roamers = append(c.roamers, r)
	l, err := r.connectAny(c.ctx, at)
	testutil.Must(c.t, err)
	return l
}

// startRoaming starts the roamer of the most recently connected session.
func (c *workload) startRoaming(l *link) {
	r := c.roamers[len(c.roamers)-1]
	c.roaming.Go(func() {
		if err := r.roam(c.ctx, l); err != nil && c.ctx.Err() == nil {
			c.t.Error(err)
			c.cancel()
		}
	})
}

// moveTo moves a session to a node and returns once it is connected.
func (c *workload) moveTo(r *roamer, to int, p leaveMode) error {
	done := make(chan error, 1)
	select {
	case r.moves <- moveRequest{to, p, done}:
		return <-done
	case <-c.ctx.Done():
		return c.ctx.Err()
	}
}

// moveAll moves sessions to the given nodes concurrently, without closing their old connections.
func (c *workload) moveAll(selected []*roamer, to []int) {
	c.t.Helper()
	began := time.Now()
	errs := make([]error, len(selected))
	var going sync.WaitGroup
	for i, r := range selected {
		going.Go(func() { errs[i] = c.moveTo(r, to[i%len(to)], leaveAbandoned) })
	}
	going.Wait()
	for _, err := range errs {
		testutil.Must(c.t, err)
	}
	c.t.Logf("%d clients were served by other nodes within %v", len(selected), time.Since(began).Round(time.Millisecond))
}

// publish starts the writers. Each publishes one message per interval until it reaches the given
// limit or drain is called.
func (c *workload) publish(interval time.Duration, limit int) {
	for _, w := range c.writers {
		c.writing.Go(func() { w.publish(c.stop, interval, limit) })
	}
}

// awaitProgress waits until every stream has had the given number of additional messages
// acknowledged.
func (c *workload) awaitProgress(what string, more int) {
	c.t.Helper()
	c.awaitProgressOf(c.streams, what, more)
}

// awaitProgressOf is like awaitProgress, but for the given streams only.
func (c *workload) awaitProgressOf(selected []*stream, what string, more int) {
	c.t.Helper()
	before := make([]int, len(selected))
	for i, s := range selected {
		_, before[i], _ = s.count()
	}
	testutil.Eventually(c.t, what+": publishing continues", func() bool {
		for i, s := range selected {
			if _, acked, _ := s.count(); acked < before[i]+more {
				return c.aborted()
			}
		}
		return true
	}, c.state)
	c.checkNoFaults(what)
}

// aborted reports whether a client has given up, in which case further waiting is pointless.
func (c *workload) aborted() bool { return c.ctx.Err() != nil }

// checkNoFaults fails the test if a client has recorded a fault or given up.
func (c *workload) checkNoFaults(what string) {
	c.t.Helper()
	var all []string
	for _, r := range c.roamers {
		all = append(all, r.recordedFaults()...)
	}
	if len(all) > 0 {
		c.t.Fatalf("%s: %d faults:\n%s", what, len(all), joinLines(all))
	}
	if c.aborted() {
		c.t.Fatalf("%s: a client has given up", what)
	}
}

func joinLines(lines []string) string {
	const limit = 20
	var b []byte
	for _, l := range lines[:min(len(lines), limit)] {
		b = append(append(b, l...), '\n')
	}
	return string(b)
}

func (c *workload) state() string {
	var lines []string
	for _, w := range c.writers {
		begun, acked, refused := w.count()
		lines = append(lines, fmt.Sprintf("%s at node %d: %d sent, %d acknowledged, %d refused, connected %d times%s",
			w.id, c.nodeOf(w.session), begun, acked, refused, w.connectedTimes(), w.describeWait()))
	}
	for _, r := range c.readers {
		lines = append(lines, fmt.Sprintf("%s at node %d: %d received, connected %d times",
			r.id, c.nodeOf(r.session), r.arrived(), r.connectedTimes()))
	}
	for _, r := range c.roamers {
		lines = append(lines, r.recordedFaults()...)
	}
	return joinLines(lines)
}

func (c *workload) nodeOf(s *session) int {
	for _, r := range c.roamers {
		if r.session == s {
			return r.node()
		}
	}
	return -1
}

// stopPublishing stops the writers until publish is called again.
func (c *workload) stopPublishing() {
	close(c.stop)
	c.writing.Wait()
	c.stop = make(chan struct{})
}

// drain stops publishing, and waits until all messages are acknowledged and delivered.
func (c *workload) drain() {
	c.t.Helper()
	c.stopPublishing()
	testutil.Eventually(c.t, "all publishes are acknowledged", func() bool {
		return c.aborted() || !slices.ContainsFunc(c.writers, func(w *writer) bool { return !w.idle() })
	}, c.state)
	testutil.Eventually(c.t, "all messages are delivered", func() bool {
		return c.aborted() || !slices.ContainsFunc(c.readers, func(r *reader) bool { return r.missing() != "" })
	}, c.state, c.missing)
	c.checkNoFaults("at the end")
}

func (c *workload) missing() string {
	var all []string
	for _, r := range c.readers {
		if m := r.missing(); m != "" {
			all = append(all, m)
		}
	}
	return joinLines(all)
}

// checkNoRefusals fails the test if any publish was refused.
func (c *workload) checkNoRefusals() {
	c.t.Helper()
	for _, s := range c.streams {
		if _, _, refused := s.count(); refused > 0 {
			c.t.Errorf("%s: %d publishes were refused, the last with %s", s.name, refused, s.refusal)
		}
	}
}
