package sessionlog

import (
	"encoding/binary"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// A node of version 0.3 that has started in a trimmed log connects a client as if it were new. That
// discards the session only if the writer had no way to learn of it.
func TestConnectWithoutTheHistory(t *testing.T) {
	const (
		beforeSession = iota
		withinSession
		afterSession
	)
	for name, c := range map[string]struct {
		origin     int
		version    store.Version
		knowsOther bool // the writer has read a heartbeat of a node that has the session
		isFenced   bool
		isSilent   bool // the writer has no heartbeat
		discards   bool
	}{
		"it has read nothing":                  {origin: afterSession, version: 6, discards: true},
		"it has missed the start":              {origin: withinSession, version: 6, discards: true},
		"it has read everything":               {origin: beforeSession, version: 6},
		"it could have asked for everything":   {origin: afterSession, version: 6, knowsOther: true},
		"it could have asked for the start":    {origin: withinSession, version: 6, knowsOther: true},
		"version 0.1 has missed the start":     {origin: withinSession},
		"it is fenced":                         {origin: afterSession, version: 6, isFenced: true},
		"it has not said where it has started": {origin: afterSession, isSilent: true},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 1)
			n := w.nodes[0]
			q := n.c.queueOf("c")
			var origins []Entry
			markOrigin := func() {
				w.pass(time.Millisecond)
				origins = append(origins, Entry{Offset: int64(len(w.log[q])), Time: w.now.UnixMilli()})
			}
			markOrigin()
			w.mustConnect(n, "c")
			markOrigin()
			n.change(detach("c", 5)).settled(w).mustSucceed(t)
			markOrigin()

			if c.knowsOther {
				w.tick()
			}
			if !c.isSilent {
				w.appendHeartbeat(q, c.version, origins[c.origin].Offset)
			}
			if c.isFenced {
				w.appendLeave(q)
			}
			body := view.AppendChange(nil, &store.Change{Kind: store.Connect, Client: "c", Principal: "p", Expiry: 1000})
			r := record{kind: kindConnect, node: otherNode, seq: 2, base: none, baseTime: origins[c.origin].Time, key: "c", body: body}
			w.append(q, r.append(nil))
			w.settle()

			s, err := n.c.Load("c")
			if err != nil || s == nil || s.ConnectedElsewhere != c.discards || (len(s.Cursor) == 0) != c.discards {
				t.Errorf("session = %+v, %v", s, err)
			}
			if forks := n.c.Stats().Forks.Load(); (forks == 1) != c.discards {
				t.Errorf("%d forks", forks)
			}
		})
	}
}

// A record with the right base is still rejected if its writer does not have the role for it.
func TestRecordsOfABystander(t *testing.T) {
	end := detach("c", 9)
	change := view.AppendChange(nil, &end)
	for k, body := range map[kind][]byte{kindLeft: nil, kindTake: nil, kindFinal: change, kindChanges: view.AppendBytes(nil, change)} {
		w := newWorld(t, 3)
		old, owner, bystander := w.nodes[0], w.nodes[1], w.nodes[2]
		w.mustConnect(old, "c")
		got := owner.connect("c", store.Change{Expiry: 1000})
		w.settle()

		w.appendRaw(bystander, k, "c", body)
		w.settle()
		old.change(detach("c", 3)).settled(w).mustSucceed(t)
		w.appendRaw(bystander, k, "c", body)
		w.settle()
		if got.old == nil || got.old.UncleanDisconnect || got.old.Cursor[0].Offset != 3 || old.c.Stats().Rejected.Load() != 2 {
			t.Errorf("kind %d: %d of 2 records were rejected, and the session is %+v", k, old.c.Stats().Rejected.Load(), got.old)
		}
	}
}

// Nodes that disagreed about a key ended the fork with a state record that names both bases.
func TestStateWithASecondBase(t *testing.T) {
	for name, c := range map[string]struct {
		version           store.Version
		isFenced, isStale bool
		accepted          bool
	}{
		"from version 0.3":        {version: 6, accepted: true},
		"beside an earlier rule":  {version: 4},
		"from a fenced node":      {version: 6, isFenced: true},
		"with two outdated bases": {version: 6, isStale: true},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 1)
			n := w.nodes[0]
			q := n.c.queueOf("c")
			w.mustConnect(n, "c")
			n.change(detach("c", 1)).settled(w).mustSucceed(t)
			early, err := n.c.headOf("c")
			check(t, err)
			body, err := stateOf(n.c.db, q, "c", &early)
			check(t, err)
			n.change(subscribe("c", "f")).settled(w).mustSucceed(t)

			second := w.log[q][len(w.log[q])-1]
			if c.isStale {
				second = w.log[q][early.last]
			}
			w.appendHeartbeat(q, c.version, 0)
			if c.isFenced {
				w.appendLeave(q)
			}
			body = binary.AppendVarint(binary.AppendVarint(body, second.Offset), second.Time)
			r := record{kind: kindState, node: otherNode, base: early.last, baseTime: early.time, key: "c", body: body}
			w.append(q, r.append(nil))
			w.settle()

			s, err := n.c.Load("c")
			if forks := n.c.Stats().Forks.Load(); err != nil || (len(s.Subscriptions) == 0) != c.accepted || (forks == 1) != c.accepted {
				t.Errorf("%d forks; session = %+v, %v", forks, s, err)
			}
		})
	}
}
