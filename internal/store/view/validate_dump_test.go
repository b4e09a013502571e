package view

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

var long = strings.Repeat("x", 65536)

// An invalid dump is rejected and leaves the stored session unchanged.
func TestReplaceRejectsInvalidDumps(t *testing.T) {
	for name, corrupt := range map[string]func(w *sessionState){
		"will due but missing":                     func(w *sessionState) { w.session.Will = nil },
		"duplicate subscription":                   func(w *sessionState) { w.session.Subscriptions = twice(w.session.Subscriptions) },
		"filter too long":                          func(w *sessionState) { w.session.Subscriptions[1].Filter = long },
		"duplicate received packet ID":             func(w *sessionState) { w.session.Received = twice(w.session.Received) },
		"received packet ID 0":                     func(w *sessionState) { w.session.Received[0] = 0 },
		"duplicate intent":                         func(w *sessionState) { w.session.Pending = twice(w.session.Pending) },
		"intent with packet ID 0":                  func(w *sessionState) { w.session.Pending[0].PacketID = 0 },
		"duplicate queue in Sent2":                 func(w *sessionState) { w.session.Sent2 = twice(w.session.Sent2) },
		"duplicate QoS 2 message":                  func(w *sessionState) { w.qos2 = twice(w.qos2) },
		"QoS 2 message with packet ID 0":           func(w *sessionState) { w.qos2[0].PacketID = 0 },
		"QoS 1 message in the QoS 2 list":          func(w *sessionState) { w.qos2[0].QoS = 1 },
		"QoS 2 message above Sent2":                func(w *sessionState) { w.qos2[0].At.Offset = 1000 },
		"QoS 2 message in an unknown queue":        func(w *sessionState) { w.qos2[0].At.Queue = 9 },
		"QoS 2 message with a too long group name": func(w *sessionState) { w.qos2[0].Group = long },
		"PUBREL after PUBLISH":                     func(w *sessionState) { w.qos2[1].Released = true },
		"duplicate QoS 1 message":                  func(w *sessionState) { w.progress.inflight = twice(w.progress.inflight) },
		"QoS 1 message with packet ID 0":           func(w *sessionState) { w.progress.inflight[0].PacketID = 0 },
		"QoS 2 message in the QoS 1 list":          func(w *sessionState) { w.progress.inflight[0].QoS = 2 },
		"QoS 0 message in the QoS 1 list":          func(w *sessionState) { w.progress.inflight[0].QoS = 0 },
	} {
		w := fullSession(t)
		corrupt(w)
		expectRejected(t, name, "c", w.encode(nil))
	}
	good := fullSession(t).encode(nil)
	for n := 1; n < len(good); n++ {
		expectRejected(t, fmt.Sprint("truncated to ", n), "c", good[:n])
	}
	expectRejected(t, "trailing byte", "c", append(good, 0))
	expectRejected(t, "client ID too long", long, good)
}

// expectRejected checks that Replace rejects a dump without changing a view in which "c" is a group
// member.
func expectRejected(t *testing.T, name, client string, bad []byte) {
	t.Helper()
	db := open(t)
	x := Begin(db)
	defer x.Close()
	change(t, x, 1, connectChange("c"), subscribeChange("c", "$share/g/a", 5), subscribeChange("c", "$share/other/a", 5))
	before := keys(t, x)
	if err := x.Replace(&Record{Offset: 2}, client, bad); !errors.Is(err, store.ErrCorrupt) {
		t.Errorf("%s: %v", name, err)
	}
	if after := keys(t, x); !maps.Equal(before, after) || x.Sessions() != 1 {
		t.Errorf("%s: %q became %q, %d sessions", name, before, after, x.Sessions())
	}
}

// fullSession returns a session in which every part is populated.
func fullSession(t *testing.T) *sessionState {
	t.Helper()
	begin := connectChange("c")
	begin.Will = &store.Will{Topic: "w"}
	receive := func(id uint16) store.Change {
		return store.Change{Kind: store.Receive, Client: "c", Intent: store.Intent{PacketID: id, Key: "key"}}
	}
	db := open(t)
	write(
		t, db, 1, begin, subscribeChange("c", "a", 5), subscribeChange("c", "$share/g/a", 5), receive(3), receive(4),
		store.Change{Kind: store.Fulfilled, Client: "c", PacketID: 3},
		qos2Change(store.Send2, 1, 40, ""), qos2Change(store.Send2, 2, 50, ""),
		store.Change{Kind: store.Detach, Client: "c", Inflight: []store.Inflight{{PacketID: 5, QoS: 1}}, WillAt: 9},
	)
	w, err := read(db, "c")
	if err != nil {
		t.Fatal(err)
	}
	return w
}

func twice[T any](list []T) []T { return append(list[:1:1], list...) }

// keys returns all keys and values that x can see.
func keys(t *testing.T, x *Txn) map[string]string {
	t.Helper()
	all := map[string]string{}
	if err := x.Each(nil, func(key, value []byte) error { all[string(key)] = string(value); return nil }); err != nil {
		t.Fatal(err)
	}
	return all
}
