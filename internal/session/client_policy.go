package session

import (
	"cmp"
	"hash/crc32"
	"math"
	"sync/atomic"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/access/ban"
	"github.com/rocketmqtt/rocketmqtt/internal/base/memory"
	"github.com/rocketmqtt/rocketmqtt/internal/session/pool"
)

// clientPolicy holds the settings that differ between clients. The clients of a listener share one,
// and consumers get one without restrictions. The code that enforces a setting reads it from here
// instead of Options, and so does not need to know whom it serves.
//
// A client keeps its policy for life. The policy is immutable, except that a reload swaps rules.
type clientPolicy struct {
	Listener
	tag uint32 // see store.Will.Listener

	rules           atomic.Pointer[acl.Rules] // replaces Listener.Rules; see Manager.SetRules
	checkDeliveries bool                      // see Options.CheckDeliveries
	bans            *ban.List                 // may be nil
	validator       auth.Validator            // may be nil

	// These correspond to the fields of Limits.
	publishRate    int
	publishBytes   int64
	queuedMessages int
	subscriptions  int

	memory          *memory.Pressure // a shortage refuses new subscriptions; may be nil
	budgetsPayloads bool             // large payloads count toward Limits.CatchUpBytes
	announcesQuota  bool             // an MQTT 5 client learns the Receive Maximum from CONNACK
	// A subscription waits for room on a full disk; see subscribe_held.go.
	holdsSubscriptions bool

	p2p   bool         // see Options.P2P
	event func(*Event) // see Options.Event; may be nil

	// The client's task runs in backlogQueue while it catches up after being offline.
	liveQueue, backlogQueue pool.TaskQueue
}

// newListenerPolicy returns the policy for the clients of a listener.
func newListenerPolicy(o *Options, name string, l Listener) *clientPolicy {
	p := &clientPolicy{
		Listener:        l,
		tag:             crc32.ChecksumIEEE([]byte(name)), // 0 for ""
		checkDeliveries: o.CheckDeliveries,
		bans:            o.Bans,
		validator:       o.Validator,
		publishRate:     o.Limits.PublishRate,
		publishBytes:    o.Limits.PublishBytes,
		queuedMessages:  o.Limits.QueuedMessages,
		subscriptions:   o.Limits.Subscriptions,
		memory:          o.Memory,
		budgetsPayloads: true,
		announcesQuota:  true,
		p2p:             o.P2P,
		event:           o.Event,
		liveQueue:       pool.Live,
		backlogQueue:    pool.Backlog,

		holdsSubscriptions: true,
	}
	p.rules.Store(l.Rules)
	p.Rules, p.AssignedIDPrefix = nil, cmp.Or(l.AssignedIDPrefix, "auto-")
	return p
}

// newConsumerPolicy returns the policy that Attach installs. It must stay out of policies, where
// the name of a listener could select it.
//
// Consumers have their own queue limit and their own memory. One that is down would otherwise keep
// the payload budget from the clients.
func newConsumerPolicy(o *Options) *clientPolicy {
	return &clientPolicy{
		Listener:      Listener{MaxQoS: 2, TopicAliases: o.Limits.TopicAliases},
		subscriptions: math.MaxInt,
		liveQueue:     pool.Consumers,
		backlogQueue:  pool.Consumers,
	}
}
