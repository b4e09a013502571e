package sessionlog

import (
	"encoding/binary"
	"reflect"
	"slices"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/storetest"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// malformedChanges returns changes that decode successfully but that this version never writes.
func malformedChanges(client string) []store.Change {
	twice := []store.Inflight{{PacketID: 1, QoS: 1}, {PacketID: 1, QoS: 1}}
	return []store.Change{
		{Kind: store.Send2, Client: client},
		{Kind: store.Pubrec, Client: client},
		{Kind: store.Receive, Client: client},
		{Kind: store.Progress, Client: client, Inflight: twice},
		{Kind: store.Detach, Client: client, Inflight: twice},
		{Kind: 99, Client: client},
		{Kind: store.Bookmark, Client: client, Cursor: at7(1), Value: []byte("x")},
		{Kind: store.Checkpoint, Client: client, Cursor: at7(1)},
		{Kind: store.GroupProgress, Client: client, Subscription: store.Subscription{Filter: "$share/g/a"}, Cursor: at7(1)},
	}
}

func at7(offset int64) []store.Position { return []store.Position{{Queue: 7, Offset: offset}} }

// appendRaw appends a record with an arbitrary kind and body on behalf of n, based on the client's
// current head.
func (w *world) appendRaw(n *node, k kind, client string, body []byte) {
	w.t.Helper()
	h, err := n.c.headOf(client)
	if err != nil {
		w.t.Fatal(err)
	}
	q := n.c.queueOf(client)
	r := record{kind: k, node: n.c.local[q].nodeID, seq: 1 << 40, base: h.last, baseTime: h.time, key: client, body: body}
	w.append(q, r.append(nil))
}

// All nodes skip a malformed change, but still apply the other changes in the same record.
func TestMalformedChangeIsSkipped(t *testing.T) {
	for _, bad := range malformedChanges("c") {
		w := newWorld(t, 2)
		a := w.nodes[0]
		w.mustConnect(a, "c")
		first, last := subscribe("c", "first"), subscribe("c", "last")
		body := view.AppendBytes(nil, view.AppendChange(nil, &first))
		body = view.AppendBytes(body, view.AppendChange(nil, &bad))
		w.appendRaw(a, kindChanges, "c", view.AppendBytes(body, view.AppendChange(nil, &last)))
		w.settle()
		s, err := a.c.Load("c")
		if err != nil || s == nil || len(s.Subscriptions) != 2 || !s.Connected {
			t.Errorf("kind %d: %+v, %v", bad.Kind, s, err)
		}
		if bookmark, err := a.c.Bookmark(7); err != nil || bookmark != nil {
			t.Errorf("kind %d: the bookmark is %q, %v", bad.Kind, bookmark, err)
		}
		if n := w.nodes[1].c.stats.Unreadable.Load(); n != 1 {
			t.Errorf("kind %d: Unreadable = %d, want 1", bad.Kind, n)
		}
		w.mustAgree("c")
	}
}

// If the previous owner's final record is malformed, the session's position is reported as inexact.
func TestMalformedFinal(t *testing.T) {
	w := newWorld(t, 2)
	a, b := w.nodes[0], w.nodes[1]
	w.mustConnect(a, "c")
	a.delaying = true
	x := b.connect("c", store.Change{Expiry: 1000})
	w.settle()
	d := detach("c", 3)
	d.Inflight = []store.Inflight{{PacketID: 1, QoS: 1}, {PacketID: 1, QoS: 1}}
	w.appendRaw(a, kindFinal, "c", view.AppendChange(nil, &d))
	w.settle()
	if !x.done || x.err != nil || x.old == nil || !x.old.UncleanDisconnect {
		t.Fatalf("connect result: %+v", x)
	}
	w.mustAgree("c")
}

// Read must not fail on any record, because one node could otherwise stop all the others.
func FuzzRead(f *testing.F) {
	for _, c := range append(storetest.Changes(), malformedChanges("c")...) {
		body := view.AppendChange(nil, &c)
		f.Add(byte(kindConnect), body, false)
		f.Add(byte(kindFinal), body, false)
		f.Add(byte(kindChanges), view.AppendBytes(nil, body), false)
	}
	f.Add(byte(kindHeartbeat), view.AppendPositions(nil, at7(1)), false)
	f.Add(byte(kindState), view.AppendBytes(view.AppendBytes(nil, (&head{owner: 7}).encode(nil)), []byte{1}), false)
	f.Add(byte(kindChanges), view.AppendBytes(nil, appendReport(nil, &store.ShareReport{Filter: "$share/g/a", Members: 1})), true)
	f.Fuzz(func(t *testing.T, k byte, body []byte, shared bool) {
		w := newWorld(t, 2)
		w.mustConnect(w.nodes[0], "c")
		key := "c"
		if shared {
			key = shareName("$share/g/a")
		}
		w.appendRaw(w.nodes[0], kind(k), key, body)
		w.settle()
		w.appendRaw(w.nodes[0], kind(k), key, body)
		w.settle()
		w.tick()
		w.mustAgree("c")
	})
}

// The session would otherwise skip messages on the strength of a damaged record.
func TestTruncatedCheckpointIsIgnored(t *testing.T) {
	w := newWorld(t, 2)
	a, b := w.nodes[0], w.nodes[1]
	w.mustConnect(a, "c")
	a.change(store.Change{Kind: store.Progress, Client: "c", Follows: true, Cursor: at7(1)}).settled(w).mustSucceed(t)

	q := a.c.queueOf("c")
	r := a.c.newRecord(q, kindHeartbeat, a.c.queues[q].peers[a.c.nodeID(q)].last)
	body := view.AppendPositions(nil, []store.Position{at(7, 50), at(8, 1<<20)})
	r.body = body[:len(body)-1]
	w.append(q, r.append(nil))
	w.kill(a)
	if old := w.mustConnect(b, "c"); old == nil || !slices.Equal(old.Cursor, at7(1)) {
		t.Errorf("the session is %+v", old)
	}
}

// No part of a group's operation may stop the nodes, whether it is cut short or claims to have a
// huge list.
func TestDamagedGroupOperations(t *testing.T) {
	w := newWorld(t, 2)
	group := w.sharers(t, 1)[0]
	r := orderedReport(1)
	r.Exchange = store.OfferExchange{Lineup: 1, Offers: []store.ShareOffer{{Ticket: 2}}, Taken: []uint64{3}, Members: []uint64{4}}
	report := appendReport(nil, &r)
	for n := range report {
		for _, op := range [][]byte{report[:n], binary.AppendUvarint(slices.Clone(report[:n]), 1<<62)} {
			w.appendRaw(group.n, kindChanges, shareName(jobs), view.AppendBytes(nil, op))
			w.settle()
		}
	}

	group.report(nil).settled(w).mustSucceed(t)
	w.mustAgree(shareName(jobs))
}

// A record that is cut short at any byte neither stops a node nor changes the session.
func TestTruncatedRecordsChangeNothing(t *testing.T) {
	w := newWorld(t, 1)
	n := w.nodes[0]
	q := n.c.queueOf("c")
	w.mustConnect(n, "c")
	h, err := n.c.headOf("c")
	check(t, err)
	state, err := stateOf(n.c.db, q, "c", &h)
	check(t, err)
	n.change(detach("c", 1)).settled(w).mustSucceed(t)
	before, err := n.c.Load("c")
	check(t, err)

	remove := view.AppendChange(nil, &store.Change{Kind: store.Remove, Client: "c"})
	for k, body := range map[kind][]byte{
		kindState: state, kindChanges: view.AppendBytes(nil, remove), kindWill: (&willStep{op: willClaim, id: 1}).append(nil),
		kindFence: {0}, kindSnapshot: {partEnd, 0}, lastKind + 1: {0},
	} {
		for size := range body {
			w.appendRaw(n, k, "c", body[:size])
			w.settle()
			if s, err := n.c.Load("c"); err != nil || !reflect.DeepEqual(s, before) {
				t.Fatalf("after %d bytes of kind %d, the session is %+v, %v", size, k, s, err)
			}
		}
	}

	whole := (&record{kind: kindLeft, node: otherNode, key: "c"}).append(nil)
	unreadable := n.c.Stats().Unreadable.Load()
	for size := range whole {
		w.append(q, whole[:size])
	}
	w.settle()
	if got := n.c.Stats().Unreadable.Load() - unreadable; got != int64(len(whole)) {
		t.Errorf("%d of %d records with a short header were counted", got, len(whole))
	}
}
