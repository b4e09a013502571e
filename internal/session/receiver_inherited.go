package session

import (
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A device often loses its side of the session when it gets a new login, for example with new
// firmware. It then reuses the packet IDs that its former user has not released. For those IDs,
// only a PUBLISH with DUP is a duplicate. That cannot be the rule for all IDs, because some
// libraries resend without DUP, and MQTT forbids it [MQTT-4.3.3-10].

// inheritLocked adds the packet IDs that the session's former user has not released.
func (in *receiver) inheritLocked(ids []uint16) {
	for _, id := range ids {
		in.extra.edit().inherited.Add(id)
	}
}

// releaseInherited frees the packet ID of p if p is a new message with an inherited one.
func (in *receiver) releaseInherited(p *mqtt.Publish) {
	if p.QoS != 2 || p.Dup || !in.takeInherited(p.PacketID) {
		return
	}
	in.mu.Lock()
	in.forget(p.PacketID)
	in.mu.Unlock()

	// The store orders these changes before the message. The release comes first, because the ID
	// would otherwise look like one of the heir's own after a crash.
	in.env.opts.Store.Change(&store.Change{Kind: store.Release, Client: in.id, PacketID: p.PacketID}, nil, 0)
	in.unmarkInherited(p.PacketID)
}

// takeInherited reports whether a packet ID is inherited. If so, the caller must call
// unmarkInherited.
func (in *receiver) takeInherited(id uint16) bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	extra := in.extra.p
	if extra == nil || !extra.inherited.Has(id) {
		return false
	}
	extra.inherited.Remove(id)
	return true
}

func (in *receiver) unmarkInherited(id uint16) {
	in.env.opts.Store.Change(&store.Change{Kind: store.Unsubscribe, Client: in.id, Subscription: store.InheritedID(id)}, nil, 0)
}
