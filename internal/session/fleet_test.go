package session

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// willReads counts the wills that are loaded from the store.
type willReads struct {
	store.Store
	held, pending atomic.Int64
	hidden        atomic.Bool // PendingWills lists nothing, so the wills stay in the store
}

func (s *willReads) install(b *broker) {
	b.wrap = func(inner store.Store) store.Store { s.Store = inner; return s }
}

func (s *willReads) HeldWill(client string) (*store.HeldWill, error) {
	s.held.Add(1)
	return s.Store.HeldWill(client)
}

func (s *willReads) PendingWills(now time.Time, from string, limit int) ([]store.PendingWill, string, error) {
	if s.hidden.Load() {
		return nil, "", nil
	}
	list, next, err := s.Store.PendingWills(now, from, limit)
	s.pending.Add(int64(len(list)))
	return list, next, err
}

func connectFleet(b *broker, n int) {
	for i := range n {
		b.connect(mqtt.V5, fmt.Sprint("device-", i), keep, asProgram)
	}
}

func TestShutdownDoesNotLoadItsOwnWills(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reads willReads
		b := newBroker(t, meta, runningClock, withReturnGrace, reads.install)
		connectFleet(b, 10)
		b.m.Disconnect(t.Context(), 0)
		testutil.WaitUntil(time.Now().Add(3 * returnTick))
		if n := reads.held.Load(); n != 0 {
			t.Errorf("%d wills were loaded", n)
		}
	})
}

func TestWillsInGraceAreNotLoadedRepeatedly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reads willReads
		b := newBroker(t, meta, runningClock, withReturnGrace, reads.install)
		connectFleet(b, 10)
		b.crash()
		testutil.WaitUntil(time.Now().Add(returnGrace - returnTick))
		if n := reads.pending.Load(); n != 0 {
			t.Errorf("%d wills were loaded during the grace period", n)
		}
		testutil.WaitUntil(time.Now().Add(3 * returnTick))
		if n := reads.pending.Load(); n != 10 {
			t.Errorf("%d wills were loaded after the grace period, want 10", n)
		}
	})
}

// stopOrder is a connection that records when the session stops reading from it.
type stopOrder struct {
	Conn
	id    string
	order *[]string
}

func (c stopOrder) StopReading() {
	*c.order = append(*c.order, c.id)
	c.Conn.StopReading()
}

func TestShutdownEndsSessionsInTheOrderOfTheirIDs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, meta)
		connectFleet(b, 30)
		var order []string
		for _, c := range b.m.Clients() {
			c.mu.Lock()
			c.conn = stopOrder{c.conn, c.id, &order}
			c.mu.Unlock()
		}
		b.stop()
		if len(order) != 30 || !slices.IsSorted(order) {
			t.Errorf("the order is %v", order)
		}
	})
}

// The wills of lost connections pile up if the store is slower than the network.
func TestWillsWithoutGraceAreNotIndexed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reads willReads
		b := newBroker(t, meta, runningClock, withReturnGrace, reads.install)
		_, err := b.store.Connect(&store.Change{Kind: store.Connect, Client: "device", Expiry: 60, Will: &store.Will{ID: 1, Topic: "w"}})
		testutil.Must(t, err)
		reads.hidden.Store(true)
		testutil.Must(t, b.m.change(&store.Change{Kind: store.Detach, Client: "device", Expiry: 60, WillAt: store.Immediately}))
		testutil.WaitUntil(time.Now().Add(3 * returnTick))
		if n := reads.held.Load(); n != 0 {
			t.Errorf("%d wills were loaded", n)
		}
	})
}
