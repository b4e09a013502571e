package session

import (
	"cmp"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// SaveFacts adds some facts and then removes others, and waits until the changes are durable. After
// an error or a crash, any of them may have been made.
func (t *Trusted) SaveFacts(add, remove []string) error {
	changes := make([]store.Change, 0, len(add)+len(remove))
	for i, facts := range [][]string{add, remove} {
		for _, fact := range facts {
			sub := store.Fact(fact)
			changes = append(changes, store.Change{
				Kind: [...]store.ChangeKind{store.Subscribe, store.Unsubscribe}[i], Client: t.id, Subscription: sub,
			})
		}
	}
	return t.m.changeAll(changes)
}

// changeAll appends the changes to the session log, and waits for all of them.
func (e *env) changeAll(changes []store.Change) (first error) {
	w := waiter{make(chan error, len(changes))}
	for i := range changes {
		e.opts.Store.Change(&changes[i], w, 0)
	}
	for range changes {
		first = cmp.Or(first, <-w.err)
	}
	return first
}

// discardBridgeBacklog replaces the deletion of a running bridge's session. The remote broker keeps
// its side of the unfinished QoS 2 exchanges, and would mistake new messages for duplicates if
// their packet IDs were forgotten. The exchanges therefore stay, but without their messages.
func (m *Manager) discardBridgeBacklog(id string) error {
	old, err := m.opts.Store.Connect(&store.Change{Kind: store.Connect, Client: id, Principal: store.ConsumerPrincipal, Expiry: neverExpires})
	if err != nil {
		return err
	}
	old = cmp.Or(old, new(store.Session))
	var changes []store.Change
	for _, sub := range old.Subscriptions {
		if sub.Kind() != store.KindFact {
			changes = append(changes, store.Change{Kind: store.Unsubscribe, Client: id, Subscription: sub})
		}
	}
	for _, in := range old.Inflight {
		if in.QoS == 2 { // a retained delivery leaves Session.Sent2 as it is
			emptied := store.Inflight{PacketID: in.PacketID, QoS: 2, Released: true, Retained: true, At: noPosition}
			changes = append(changes, store.Change{Kind: store.Send2, Client: id, Inflight: []store.Inflight{emptied}})
		}
	}
	return m.changeAll(append(changes, store.Change{Kind: store.Detach, Client: id, Expiry: neverExpires}))
}
