package sessionlog

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A node is fenced in a group's queue but still alive in a session's queue. Once another node may
// dispatch the group's messages, the first node must not start a delivery to that session, or a QoS
// 2 message could be delivered twice. Afterwards the group recovers: all units are held, and the
// first node has some of them again.
func TestPartlyFencedNodeKeepsNoUnits(t *testing.T) {
	w := newWorld(t, 2)
	a, b := w.nodes[0], w.nodes[1]
	group := a.c.queueOf(shareName(jobs))
	client := w.clientOutside(group)
	w.mustConnect(a, client)
	ss := w.sharers(t, 1, 1)
	a.delaying = true
	begun := a.change(store.Change{Kind: store.Send2, Client: client, Inflight: []store.Inflight{
		{PacketID: 1, QoS: 2, Group: jobs, At: at(7, 100)},
	}})
	late := a.delayed
	a.delayed = nil
	for range 9 { // the node's heartbeats reach every queue except the group's
		w.now = w.now.Add(time.Second)
		a.c.Tick()
		b.c.Tick()
		for _, r := range a.delayed {
			if kind(r.record[1]) == kindHeartbeat && r.q != group {
				w.append(r.q, r.record)
			}
		}
		a.delayed = nil
		w.readExcept(a, group)
		w.read(b)
	}
	w.rebalance(t, ss[1])
	taken := ss[1].units == store.AllUnits
	for _, r := range late {
		w.append(r.q, r.record)
	}
	a.delaying, a.delayed = false, nil
	for range 5 {
		w.tick()
	}
	if !taken {
		t.Errorf("the other node holds units %016b, want all", ss[1].units)
	}
	if !begun.done || !errors.Is(begun.err, store.ErrTakenOver) {
		t.Errorf("late delivery: done %v, error %v; want ErrTakenOver", begun.done, begun.err)
	}
	if sh := ss[1].part(t); len(sh.QoS2Started) != 0 {
		t.Errorf("the late delivery was started: %v", sh.QoS2Started)
	}
	rejoined := ss[0].report(nil)
	w.settle()
	rejoined.mustSucceed(t)
	w.rebalance(t, ss...)
	if ss[0].units == 0 || ss[0].units|ss[1].units != store.AllUnits || ss[0].units&ss[1].units != 0 {
		t.Errorf("units %016b, %016b", ss[0].units, ss[1].units)
	}
	if !slices.Equal(a.taken, []string{client}) {
		t.Errorf("Taken calls: %q", a.taken)
	}
	a.change(detach(client, 3))
	w.mustConnect(a, client)
	w.mustAgree(client)
	w.mustAgree(shareName(jobs))
}

// clientOutside returns a client ID that does not belong to queue q.
func (w *world) clientOutside(q int) string {
	for i := 0; ; i++ {
		if key := fmt.Sprint("c", i); QueueOf(key, worldQueues) != q {
			return key
		}
	}
}

// readExcept lets a node read every queue except one.
func (w *world) readExcept(n *node, except int) {
	w.t.Helper()
	for q := range worldQueues {
		if next, _ := n.c.Next(q); q != except && next < int64(len(w.log[q])) {
			if err := n.c.Read(q, w.log[q][next:], int64(len(w.log[q])), nil); err != nil {
				w.t.Fatal(err)
			}
		}
	}
}

// A group's queue is restored on another broker, which one node does not know of yet. That node is
// fenced everywhere before it loses its units, and doubts its epoch until it reads the new queue.
func TestNodeThatMissesARestoredQueueIsFenced(t *testing.T) {
	w := newWorld(t, 2)
	a, b := w.nodes[0], w.nodes[1]
	group := a.c.queueOf(shareName(jobs))
	w.tick()
	ss := w.sharers(t, 1, 1)
	w.log[group] = nil
	check(t, b.c.Rebuild(group, 0, false))
	check(t, b.c.Begin(group))
	a.delaying, a.paused = true, true
	for range 12 {
		a.c.Tick()
		for _, r := range a.delayed {
			if r.q != group {
				w.append(r.q, r.record)
			}
		}
		a.delayed = nil
		w.read(b)
		w.tick()
		w.readExcept(a, group)
	}
	w.rebalance(t, ss[1])
	if _, certain := a.c.ShareEpoch(jobs); certain || ss[1].units != store.AllUnits {
		t.Errorf("the first node is certain: %v; the other holds units %016b", certain, ss[1].units)
	}

	a.delaying, a.paused = false, false
	check(t, a.c.Rebuild(group, 0, false))
	w.read(a)
	check(t, a.c.Begin(group))
	w.runUntil("the first node is certain again", func() bool {
		_, certain := a.c.ShareEpoch(jobs)
		return certain
	})
}

// The dead node may have started a QoS 2 delivery in any queue, so its units wait for the slowest.
func TestOrphanedUnitsWaitForEveryQueue(t *testing.T) {
	for slow := range worldQueues {
		w := newWorld(t, 2)
		ss := w.sharers(t, 1, 1)
		dead, n := w.nodes[0], w.nodes[1]
		dead.c.Leave()
		dead.stop(t)
		w.settle()

		n.delaying = true
		w.tickWithout(slow)
		w.tickWithout(slow)
		early := ss[1].part(t)
		n.release()
		w.advance(2)
		if late := ss[1].part(t); early.Take != 0 || !early.Unsettled || late.Take != ss[0].units || late.Unsettled {
			t.Errorf("queue %d: the node may take %016b at first, and %016b later", slow, early.Take, late.Take)
		}
	}
}

// A node may report progress for a unit that it has just lost. That must not skip any message.
func TestOnlyTheHolderMovesAUnit(t *testing.T) {
	w := newWorld(t, 2)
	ss := w.sharers(t, 1, 1)
	holder, other := ss[0], ss[1]
	before := holder.part(t)
	other.units, other.cursor = store.AllUnits, at7(500)
	other.report(func(r *store.ShareReport) { r.Give = holder.units }).settled(w).mustSucceed(t)
	if after := holder.part(t); after.Mine != before.Mine || !reflect.DeepEqual(after.At, before.At) {
		t.Errorf("the holder has the units %016b at %v", after.Mine, after.At)
	}
}
