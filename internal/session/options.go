package session

import (
	"cmp"
	"log/slog"
	"math"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/access/ban"
	"github.com/rocketmqtt/rocketmqtt/internal/access/users"
	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
	"github.com/rocketmqtt/rocketmqtt/internal/base/memory"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/delayed"
	"github.com/rocketmqtt/rocketmqtt/internal/session/limit"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/session/trace"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Capabilities lists the optional MQTT features that the node supports. The handling of CONNECT,
// PUBLISH and SUBSCRIBE, and the contents of CONNACK, take this information from nowhere else.
type Capabilities struct {
	Retain bool // retained messages
	Will   bool // will messages
}

// Options configure a Manager. Store, Router, Auth and Log are required.
type Options struct {
	Store  store.Store
	Router *router.Router
	Auth   auth.Authenticator
	Log    *slog.Logger

	Capabilities Capabilities
	Limits       Limits
	// Shares limits each user to its share of the resources (quota.go). It may be nil.
	Shares *fair.Switch
	// IsolateUsers keeps a client ID with its user (owner_rule.go).
	IsolateUsers bool
	// Users holds the stored users, whose client IDs IsolateUsers protects like those of the
	// password files in Chains. It may be nil.
	Users *users.List
	// Memory makes the sessions use short send windows, and then refuse new subscriptions. It may
	// be nil. See Manager.ResumeDeliveries.
	Memory *memory.Pressure
	// HasRoomFor reports whether a connection may keep a large payload in memory until its client
	// reads it. canWait says whether the message is in the log. nil allows all payloads.
	HasRoomFor func(payload []byte, canWait bool) bool
	// Rules decide which topics clients may publish to and read. nil allows everything. See
	// Manager.SetRules.
	Rules *acl.Rules
	// Listeners holds the settings of individual listeners, by Peer.Listener.
	Listeners map[string]*Listener
	// Chains holds the authentication methods of every listener, by Peer.Listener. They determine
	// which permissions an offline session can have; see Stored. If nil, those are unknown.
	Chains map[string]*auth.Chain
	// DropDeniedWill accepts a client without its will if it may not publish to the will's topic,
	// or if Validator refuses the will. By default, the client is refused.
	DropDeniedWill bool
	// Authorizer is the optional authorization server. Its denials override Rules.
	Authorizer auth.Authorizer
	// ReauthorizeInterval is how often Authorizer is asked again about existing subscriptions. If
	// it is 0, a decision lasts until the connection ends.
	ReauthorizeInterval time.Duration
	// Validator, if not nil, can refuse a client's message or will for its content.
	Validator auth.Validator
	// CloseDenied disconnects an MQTT 3 client that publishes without permission, or whose message
	// Validator refuses. By default, the message is acknowledged and dropped.
	CloseDenied bool
	// ShowPublishersTo lists the users that may ask who published a message. "*" stands for all
	// clients. See provenance.go.
	ShowPublishersTo []string
	// NoAuth means that no authentication is configured. An anonymous client may then replace a
	// session that belongs to a user.
	NoAuth bool
	// DisconnectLag is how long this node may take to learn that a client has disconnected. A
	// CONNECT waits that long for the end of another user's connection with its client ID.
	DisconnectLag time.Duration
	// NoBridges means that no bridge is configured on this node. Clients may then use IDs that
	// begin with store.ConsumerPrefix, unless a bridge has a session with that ID.
	NoBridges bool
	// TokenInUsername means that clients may send a token as their user name, so the user names
	// that they send are never logged.
	TokenInUsername bool
	// Now is the store time, for expiry, rate limits and timeouts. It defaults to time.Now.
	Now func() time.Time
	// Clock converts between Now and the times that clients see. By default, they are the same.
	Clock *store.Clock

	// DiskSpeed is nil unless the store is on a local disk. See slowstore.go.
	DiskSpeed func() store.DiskSpeed

	// CheckDeliveries makes the Manager ask Authorizer about each topic that a client receives. See
	// authz_deliveries.go.
	CheckDeliveries bool
	// RecheckTick is how often the Manager looks for clients whose auth.Recheck is due. 0 disables
	// rechecks.
	RecheckTick time.Duration
	Binding     auth.Binding
	Bans        *ban.List     // nil disables bans
	Flapping    *ban.Flapping // nil disables automatic bans

	Policy Policy
	// LogSubscriptions logs each subscription that a client adds or removes.
	LogSubscriptions bool

	// WillGrace is the grace period in which the clients of a stopped node can reconnect before
	// their wills are published. 0 means no grace period.
	WillGrace time.Duration

	// ServerReference returns the server that MQTT 5 clients are redirected to at shutdown, or ""
	// for none. It may be nil, and must not block.
	ServerReference func() string

	// Event, if not nil, is called when a client connects or disconnects. It runs on the
	// connection's goroutine with no lock held, and must not block.
	Event func(*Event)
	// AwaitEvents makes a closing connection wait for Event.Stored, so that its disconnect event is
	// stored before another node announces the client's next connection.
	AwaitEvents bool
	// EventWills, if not nil, makes disconnect events survive a crash; see event_will.go. It
	// requires Directory, which lists the sessions of Store. Without Capabilities.Will, the node
	// stores no such events, and only publishes the earlier ones of a client that connects.
	EventWills EventWills
	Directory  store.Directory
	// AllSupport reports whether all nodes that share the store have a feature. It must not block,
	// and is nil on a standalone node.
	AllSupport func(store.Feature) bool
	// Report, if not nil, is called whenever a client is refused, disconnected or throttled, or one
	// of its operations fails. It may run on any goroutine with the client's locks held, so it must
	// not block or call the client.
	Report func(*Report)
	// Tracer records the steps of traced messages. nil disables tracing.
	Tracer *trace.Tracer
	// Reserved, if not empty, is a first-level topic that clients may not publish to, in addition
	// to those that router.MayPublish rejects.
	Reserved string
	// ControlCharacters allows control characters in the topics that clients publish to.
	ControlCharacters bool
	// Locate describes a message's position to a client that requested positions in CONNECT. If it
	// is nil, only the offset is reported.
	Locate func(store.Position) []mqtt.UserProperty
	// P2P delivers the messages on a client's p2p topics (topic.Addressee) without a SUBSCRIBE.
	P2P bool
	// OrderedGroups lists the share names of the groups that keep each topic in order.
	OrderedGroups []string
	// QueuePrefix and DelayedPublish enable the topic prefixes $queue and $delayed; see
	// prefixes.go.
	QueuePrefix, DelayedPublish bool
	DelayedLimits               delayed.Limits // required if DelayedPublish is set
	// Missed returns, for each queue, the position of the first message that matches filter and
	// that a migrating client has not received from the Java proxies. It omits queues that have no
	// such message or cannot be queried. filter may be store.P2P. Missed may block on the network
	// for a few seconds. nil disables migration.
	Missed func(client, filter string) []store.Position
	// Unacknowledged returns the positions of the messages that the Java proxies sent to a
	// migrating client and that it did not acknowledge. Store.Get can read them. It may block like
	// Missed, and must be set if Missed is.
	Unacknowledged func(client string) []store.Position
	// SavePositions, if not nil, receives the progress of a persistent session when its connection
	// ends, so that the client can continue on a Java proxy. filters lists the session's non-shared
	// subscriptions, including store.P2P. All messages before the positions in cursor have been
	// processed, except for the unacknowledged ones, which are listed in open. The function must
	// not block, and may keep the slices.
	SavePositions func(client string, filters []string, cursor, open []store.Position)
}

// Limits bound the resources that clients may use. A zero value selects the default, which is given
// in brackets.
type Limits struct {
	MaxPacket      int // maximum size of an incoming packet, in bytes [1 MiB]
	ReceiveMaximum int // announced to clients; see awaitQuotaLocked [32,767]
	// A PUBLISH above MaxPacket ends its connection at once, instead of being skipped.
	ClosesAboveMaxPacket bool
	// QoS 1 and 2 messages in flight to a client, even if its Receive Maximum is higher [1024]
	SendWindow    int
	OldSendWindow int   // QoS 2 messages in flight to an MQTT 3 client [20]
	TopicAliases  int   // topic aliases in each direction; negative disables them [32]
	Subscriptions int   // subscriptions per client [10,000]
	Sessions      int64 // total number of persistent sessions [1,000,000]
	// maximum session expiry interval; negative means unlimited [30 days]
	SessionExpiry time.Duration
	KeepAlive     time.Duration // maximum keep-alive interval [unlimited]
	Address, User limit.Quota   // quotas per address and per authenticated user [unlimited]
	// consecutive authentication failures from an address after which attempts are throttled
	// [unlimited]
	FailedLogins int
	// the user name that many devices share, whose failures are told apart by client ID [none]
	FleetUser string
	// how many of the messages that arrived while a session was offline are delivered [unlimited]
	QueuedMessages int
	// total bytes of large payloads that were read from the log and are waiting for slow clients
	// [128 MiB]
	CatchUpBytes    int64
	ConsumerBytes   int64 // the messages that all consumers hold; see consumer_memory.go
	HeldQoS0Bytes   int64 // all QoS 0 messages that wait for older ones [64 MiB]
	BatchBytes      int64 // the delayed messages, or wills, that are being stored at a time [8 MiB]
	Readers         int   // sessions that read from the log concurrently [depends on the cores]
	PendingConnects int   // CONNECTs that use the store concurrently [1024]
	PublishRate     int   // messages per second that a client may publish [unlimited]
	PublishBytes    int64 // bytes of PUBLISH packets per second that a client may send [unlimited]
	// interval between checkpoints of acknowledged messages [1 s]
	ProgressInterval time.Duration
}

func (l Limits) withDefaults() Limits {
	def := func(v *int, d int) {
		if *v <= 0 {
			*v = d
		}
	}
	def(&l.MaxPacket, 1<<20)
	def(&l.ReceiveMaximum, math.MaxInt16)
	def(&l.SendWindow, 1024)
	def(&l.OldSendWindow, 20)
	def(&l.PendingConnects, 1024)
	if l.TopicAliases == 0 {
		l.TopicAliases = 32
	}
	def(&l.Subscriptions, 10_000)
	l.ConsumerBytes = cmp.Or(l.ConsumerBytes, 256<<20)
	if l.CatchUpBytes <= 0 {
		l.CatchUpBytes = 128 << 20
	}
	if l.HeldQoS0Bytes <= 0 {
		l.HeldQoS0Bytes = 64 << 20
	}
	if l.BatchBytes <= 0 {
		l.BatchBytes = 8 << 20
	}
	def(&l.Readers, math.MaxInt)
	if l.Sessions <= 0 {
		l.Sessions = 1_000_000
	}
	l.ReceiveMaximum = min(l.ReceiveMaximum, math.MaxUint16)
	l.SendWindow = min(l.SendWindow, math.MaxUint16)
	l.TopicAliases = min(max(l.TopicAliases, 0), math.MaxUint16)
	if l.SessionExpiry == 0 {
		l.SessionExpiry = 30 * 24 * time.Hour
	}
	if l.ProgressInterval <= 0 {
		l.ProgressInterval = time.Second
	}
	return l
}

// expiry caps the session expiry interval that a client requested, in seconds. math.MaxUint32 means
// never.
func (l *Limits) expiry(asked uint32) uint32 {
	if l.SessionExpiry < 0 {
		return asked
	}
	return uint32(min(int64(asked), int64(l.SessionExpiry/time.Second)))
}
