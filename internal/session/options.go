package session

import (
	"log/slog"
	"math"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/access/ban"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/trace"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/limit"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Capabilities says what this server can do. CONNACK, CONNECT, PUBLISH and SUBSCRIBE all ask it and nothing else.
type Capabilities struct {
	Retain bool // retained messages
	Will   bool // will messages
}

// Options configure a Manager. Store, Router, Auth and Log are demanded.
type Options struct {
	Store  store.Store
	Router *router.Router
	Auth   auth.Authenticator
	Log    *slog.Logger

	Capabilities Capabilities
	Limits       Limits
	Rules        *acl.Rules       // what clients may publish and read; nil: everything. See Manager.SetRules
	Judge        auth.Judge       // what it refuses is refused whatever Rules say; nil: nobody is asked
	JudgeAgain   time.Duration    // how long its answer about a subscription holds [until the connection ends]
	CloseDenied  bool             // a client below MQTT 5 that may not publish to a topic loses its connection; else it is answered as if the message were taken
	NoLogin      bool             // nobody can log in: who connects may end a session that somebody began who did
	TokenNames   bool             // clients may give a token as user name: what they give is in no log
	Now          func() time.Time // the time by which sessions and messages end; nil: time.Now
	Wall         func() time.Time // the time that events tell; nil: Now

	// CheckDeliveries has Judge asked about each topic that a client receives; see readcheck.go.
	CheckDeliveries bool
	// RecheckTick is how often clients are looked for whose auth.Recheck is due; 0: none has one.
	RecheckTick time.Duration
	Binding     auth.Binding
	Bans        *ban.List     // nil: there are none
	Flapping    *ban.Flapping // nil: nobody is banned automatically

	// WillGrace is the time that clients have to come back after the process that served them has stopped, before their wills are published; 0: none.
	WillGrace time.Duration

	// ServerReference is where clients of MQTT 5 are sent when the server stops; empty: they are told that it stops.
	ServerReference string

	// Event is told what happens to clients, on goroutines of their connections and with no lock held; it must not block. nil: nobody is.
	Event func(*Event)
	// AwaitEvents makes the end of a connection wait for Event.Stored, so that it is stored before
	// the client's next connection is announced by another process.
	AwaitEvents bool
	// Report is told of every client that is refused, cut off or not served, on any goroutine, with locks of the client held: it must not block, nor call the client. nil: nobody is.
	Report func(*Report)
	// Sample is told of one in 64 messages that clients publish: its topic, the bytes of its payload, and for how many it stands. As Report. nil: nobody is.
	Sample func(topic string, bytes, times int)
	// Follow notes the stations of messages that somebody follows; nil: nobody can.
	Follow *trace.Follower
	// Reserved is a first level that clients may not publish to, beside those of router.MayPublish; empty: none.
	Reserved string
	// ControlCharacters lets clients publish to topics that have some.
	ControlCharacters bool
	// Locate says where a message is, to a client that asked with CONNECT. nil: its offset is all.
	Locate func(store.Position) []mqtt.UserProperty
	// P2P has clients get what is published to their p2p topics (topic.Addressee) without SUBSCRIBE.
	P2P bool
	// Missed is where, in queues of what filter matches, those messages begin that a client has not had from the Java proxies that it comes from; only of queues where there are
	// any. filter may be store.P2P. It may wait for the network, a few seconds; what it cannot find out it leaves out. nil: there is nothing to come from.
	Missed func(client, filter string) []store.Position
	// Unacknowledged is where the messages are that such a client was sent there and has not acknowledged; Store.Get returns them. Otherwise as Missed; not nil where that is not.
	Unacknowledged func(client string) []store.Position
	// Left is told where a session that is kept stands when its connection has ended, so that its client may go on elsewhere: filters are those of its subscriptions that are not
	// shared, and store.P2P; everything below cursor was dealt with, but what is at open. It must not block; the slices are its own. nil: nobody is told.
	Left func(client string, filters []string, cursor, open []store.Position)
}

// Limits bound what one client may use. A zero value stands for the default in brackets.
type Limits struct {
	MaxPacket        int           // bytes of a packet that a client may send [1 MiB]
	ReceiveMaximum   int           // QoS 1 and 2 messages that a client may have under way to us [1024]
	SendWindow       int           // QoS 1 and 2 messages under way to a client, however large its Receive Maximum [1024]
	OldSendWindow    int           // QoS 2 messages under way to a client below MQTT 5 [20]
	TopicAliases     int           // topic aliases a client may use, and most that we use to it [32]; negative: none
	Subscriptions    int           // topic filters of one client [10,000]
	Sessions         int64         // sessions that outlive their connection, of all clients [1,000,000]
	SessionExpiry    time.Duration // longest a session outlives its connection [7 days]; negative: for ever
	KeepAlive        time.Duration // longest keep-alive [none]
	Address, User    limit.Quota   // of one address, and of one user that has logged in [none]
	FailedLogins     int           // in a row from one address, before only ten a second are looked at [any number]
	QueuedMessages   int           // messages that a session receives of those that arrived while it was offline [all]
	CatchUpBytes     int64         // of large payloads that were read from the log and wait for slow clients [128 MiB]
	PendingConnects  int           // CONNECTs that use the store at a time [1024]
	PublishRate      int           // messages a second that one client may publish [any number]
	PublishBytes     int64         // bytes of PUBLISH packets a second [any number]
	HandoverTimeout  time.Duration // waited for an older connection of the same client to end [10 s]
	ProgressInterval time.Duration // between checkpoints of what was acknowledged [1 s]
}

func (l Limits) withDefaults() Limits {
	def := func(v *int, d int) {
		if *v <= 0 {
			*v = d
		}
	}
	def(&l.MaxPacket, 1<<20)
	def(&l.ReceiveMaximum, 1024)
	def(&l.SendWindow, 1024)
	def(&l.OldSendWindow, 20)
	def(&l.PendingConnects, 1024)
	if l.TopicAliases == 0 {
		l.TopicAliases = 32
	}
	def(&l.Subscriptions, 10_000)
	if l.CatchUpBytes <= 0 {
		l.CatchUpBytes = 128 << 20
	}
	if l.Sessions <= 0 {
		l.Sessions = 1_000_000
	}
	l.ReceiveMaximum = min(l.ReceiveMaximum, math.MaxUint16)
	l.SendWindow = min(l.SendWindow, math.MaxUint16)
	l.TopicAliases = min(max(l.TopicAliases, 0), math.MaxUint16)
	if l.SessionExpiry == 0 {
		l.SessionExpiry = 7 * 24 * time.Hour
	}
	if l.HandoverTimeout <= 0 {
		l.HandoverTimeout = 10 * time.Second
	}
	if l.ProgressInterval <= 0 {
		l.ProgressInterval = time.Second
	}
	return l
}

// expiry caps what a client asked for, in seconds; never is math.MaxUint32.
func (l *Limits) expiry(asked uint32) uint32 {
	if l.SessionExpiry < 0 {
		return asked
	}
	return uint32(min(int64(asked), int64(l.SessionExpiry/time.Second)))
}
