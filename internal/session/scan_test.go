package session

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/carrier"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// shortReads is a store whose reads can be made to fail, or to make no progress.
type shortReads struct {
	store.Store
	fails, stalls atomic.Bool
	oneAtATime    atomic.Bool // each page has a single record
}

// Read implements store.Store.
func (s *shortReads) Read(from store.Position, q *store.Query, limit int) ([]store.Record, int64, int64, error) {
	switch {
	case s.fails.Load():
		return nil, from.Offset, 0, store.ErrUnavailable
	case s.stalls.Load():
		return nil, from.Offset, 0, nil
	case s.oneAtATime.Load():
		limit = 1
	}
	return s.Store.Read(from, q, limit)
}

func newBrokerWithShortReads(t *testing.T) (*broker, *shortReads) {
	reads := &shortReads{}
	return newBroker(t, func(b *broker) {
		b.caps.Retain = true
		b.wrap = func(s store.Store) store.Store {
			reads.Store = s
			return reads
		}
	}), reads
}

// attachBridge attaches a consumer of t/# that has room for one message.
func (b *broker) attachBridge() *Consumer {
	b.t.Helper()
	c, err := b.m.Attach(b.t.Context(), ConsumerOptions{Name: "up", Filters: map[string]byte{"t/#": 1}, Window: 1, Expiry: 3600})
	testutil.Must(b.t, err)
	b.t.Cleanup(func() { b.detachBridge(c) })
	testutil.Settle(b.t)
	return c
}

func (b *broker) detachBridge(c *Consumer) {
	c.Close(context.Canceled)
	testutil.Settle(b.t)
}

func (b *broker) appendToLog(m *store.Message) {
	b.t.Helper()
	_, err := store.Await(func(done store.Completion) { b.store.Append(m, done, 0) })
	testutil.Must(b.t, err)
	testutil.Settle(b.t)
}

// A failed read fails a rewind. A stall does not, and the rewind skips no message on a guess.
func TestRewindWithIncompleteScan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, reads := newBrokerWithShortReads(t)
		b.sleep("sub", "t/#", 1)
		b.appendToLog(&store.Message{Topic: "t/a", Payload: []byte("pending"), QoS: 1})

		reads.fails.Store(true)
		if _, err := b.m.RewindSession(t.Context(), "sub", "beginning"); !errors.Is(err, store.ErrUnavailable) {
			t.Errorf("after a failed read: %v", err)
		}
		reads.fails.Store(false)

		reads.stalls.Store(true)
		_, err := b.m.RewindSession(t.Context(), "sub", "beginning")
		testutil.Must(t, err)
		reads.stalls.Store(false)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.wantPublish("t/a", "pending", 1)
	})
}

// The search for deletions continues after its page limit, and ends if the log cannot be read.
func TestUnseenDeletionsWithIncompleteScan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const deletions = 70
		b, reads := newBrokerWithShortReads(t)
		b.detachBridge(b.attachBridge())
		for range deletions {
			b.appendToLog(&store.Message{Topic: "t/a", QoS: 1, Retain: true})
		}
		c := b.attachBridge()

		for fault, want := range map[*atomic.Bool]int{&reads.oneAtATime: deletions, &reads.fails: 0, &reads.stalls: 0} {
			fault.Store(true)
			found := 0
			c.EachUnseenDeletion([]string{"t/#"}, func(*store.Record) { found++ })
			if found != want {
				t.Errorf("found %d deletions, want %d", found, want)
			}
			fault.Store(false)
		}
	})
}

// posingAsCluster is a store that claims to be part of a cluster.
type posingAsCluster struct{ store.Store }

// Clustered implements store.Store.
func (posingAsCluster) Clustered() bool { return true }

// A backlog that this node has not received yet does not pass for an empty one.
func TestMissedWithStalledScan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, reads := newBrokerWithShortReads(t)
		b.sleep("sub", "t/#", 1)
		b.appendToLog(&store.Message{Topic: "t/a", QoS: 1})
		end := b.end("t/a")
		imported := store.Imported{Topic: carrier.Topic("run", 1), Queue: end.Queue, From: end.Offset, To: end.Offset}
		missed, err := b.m.Missed(b.stored("sub"))
		testutil.Must(t, err)
		defer missed.Close()

		expect := func(count int64, countErr, importErr error) {
			t.Helper()
			if n, err := missed.count(t.Context(), func(*store.Record) bool { return true }); n != count || !errors.Is(err, countErr) {
				t.Errorf("counted %d, %v; want %d, %v", n, err, count, countErr)
			}
			if _, err := findNextUnsent(t.Context(), posingAsCluster{reads}, b.stored("sub"), imported); !errors.Is(err, importErr) {
				t.Errorf("the import got %v, want %v", err, importErr)
			}
		}
		reads.stalls.Store(true)
		expect(0, store.ErrStalled, store.ErrStalled)
		reads.stalls.Store(false)
		expect(1, nil, ErrBacklogPending)
	})
}

func wantUnsentRetained(t *testing.T, c *Consumer, name string, want bool, wantErr error) {
	t.Helper()
	if got, err := c.HasUnsentRetained(name, nil); got != want || !errors.Is(err, wantErr) {
		t.Errorf("%s: got %v, %v; want %v, %v", name, got, err, want, wantErr)
	}
}

// A backlog that cannot be read does not pass for one without changes.
func TestUnsentRetainedWithIncompleteScan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, reads := newBrokerWithShortReads(t)
		b.appendToLog(&store.Message{Topic: "t/old", Payload: []byte("old"), QoS: 1, Retain: true})
		c := b.attachBridge()
		reads.fails.Store(true)
		wantUnsentRetained(t, c, "t/a", false, nil) // a session without a backlog needs no read

		b.detachBridge(c)
		b.appendToLog(&store.Message{Topic: "t/a", Payload: []byte("new"), QoS: 1, Retain: true})
		c = b.attachBridge()
		wantUnsentRetained(t, c, "t/a", true, nil)
		wantUnsentRetained(t, c, "t/old", false, nil)
		wantUnsentRetained(t, c, "t/b", false, store.ErrUnavailable) // it may have been deleted

		reads.fails.Store(false)
		wantUnsentRetained(t, c, "t/a", true, nil)
		wantUnsentRetained(t, c, "t/b", false, nil)
	})
}

// Any topic may have a change in an imported backlog that could not be read, until it is sent.
func TestImportedChangesWithIncompleteScan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, reads := newBrokerWithShortReads(t)
		c := b.attachBridge()
		b.detachBridge(c)
		name := carrier.Topic("run", 1)
		from := b.end(name)
		b.appendToLog(carrier.Wrap(name, carrier.Delivery{QoS: 1, Retain: true}, &store.Message{Topic: "t/a", Payload: []byte("new")}))
		imported := store.Imported{Topic: name, Queue: from.Queue, From: from.Offset, To: b.end(name).Offset}
		testutil.Must(t, AddImported(t.Context(), reads, b.m.opts.Now, b.stored(c.id), imported))

		reads.fails.Store(true)
		c = b.attachBridge()
		c.EachImportedChange(func(*store.Record) {})
		reads.fails.Store(false)
		wantUnsentRetained(t, c, "t/a", false, store.ErrUnavailable)

		testutil.Eventually(t, "the backlog is sent", func() bool { return len(c.Take(nil)) > 0 })
		wantUnsentRetained(t, c, "t/a", false, nil)
	})
}
