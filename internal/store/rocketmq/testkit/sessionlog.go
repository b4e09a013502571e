package testkit

import (
	"encoding/binary"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/sessionlog"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// This file decodes the session log as it is stored, so that tests can check which records a node
// has written, and in which order. The format is defined in sessionlog/record.go and
// sessionlog/wills.go, and cannot change, because nodes of different versions share the log.
const (
	kindConnect = 3
	kindChanges = 6
	kindWill    = 9
)

var willOps = map[uint64]string{1: "claimed", 2: "sent", 3: "released"}

// barrierFilter marks the changes that SyncChanges writes.
const barrierFilter = "testkit/barrier"

// eachRecord calls f with the kind and body of each stored record of a client. It skips the
// duplicates that resends cause.
func (s *SystemBroker) eachRecord(client string, f func(kind byte, body *view.Decoder)) {
	seen := map[[2]uint64]bool{}
	for _, m := range s.messages(sessionTopic) {
		for records := (view.Decoder{B: m.Raw.Body}); len(records.B) > 0; {
			record := records.Bytes()
			kind, node, d := record[1], binary.BigEndian.Uint64(record[2:]), view.Decoder{B: record[10:]}
			id := [2]uint64{node, d.Uint()}
			d.Int() // offset of the previous record
			d.Int() // its store time
			if d.String() == client && !seen[id] {
				seen[id] = true
				f(kind, &d)
			}
		}
	}
}

// Changes returns the changes of a client's session that are stored in the session log, in order.
func (s *SystemBroker) Changes(t testing.TB, client string) (changes []store.Change) {
	add := func(encoded []byte) {
		c, err := view.ParseChange(encoded)
		if err != nil {
			t.Errorf("malformed change in the session log: %v", err)
		}
		if c.Subscription.Filter != barrierFilter {
			changes = append(changes, c)
		}
	}
	s.eachRecord(client, func(kind byte, body *view.Decoder) {
		if kind == kindConnect {
			add(body.B)
		}
		for kind == kindChanges && len(body.B) > 0 {
			add(body.Bytes())
		}
	})
	return changes
}

// Kinds returns the kinds of changes.
func Kinds(changes []store.Change) (kinds []store.ChangeKind) {
	for i := range changes {
		kinds = append(kinds, changes[i].Kind)
	}
	return kinds
}

// SyncChanges is like Changes, but first waits until every change that the node has already
// submitted for the client is stored. To do so, it appends a no-op change after them.
func (s *SystemBroker) SyncChanges(t testing.TB, node store.Sessions, client string) []store.Change {
	t.Helper()
	done := NewResults(t)
	node.Change(&store.Change{Kind: store.Unsubscribe, Client: client, Subscription: store.Subscription{Filter: barrierFilter}}, done, 0)
	testutil.Must(t, done.Wait(1)[0].Err)
	return s.Changes(t, client)
}

// WillSteps returns the steps that are stored in the session log for one will, in order. Each is
// "claimed", "sent" or "released". It also returns the last claim among them.
func (s *SystemBroker) WillSteps(client string, id uint64) (steps []string, claim sessionlog.Claim) {
	s.eachRecord(client, func(kind byte, body *view.Decoder) {
		for kind == kindWill && len(body.B) > 0 {
			op, will := willOps[body.Uint()], body.Uint()
			body.Int() // time of the previous claim
			c := sessionlog.Claim{At: store.Position{Queue: store.Queue(body.Uint()), Offset: body.Int()}, Since: body.Int()}
			if will != id {
				continue
			}
			steps = append(steps, op)
			if op == "claimed" {
				claim = c
			}
		}
	})
	return steps, claim
}
