package session

import (
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// Event reports that a client has connected or disconnected. On one node, the events of a client ID
// alternate: each Connected is followed by its Disconnected before the next Connected.
type Event struct {
	Kind      EventKind
	Client    string
	Principal string // the user that owns the session; empty for an anonymous client
	Peer      Peer
	Version   mqtt.Version

	At        int64  // Unix milliseconds
	Connected int64  // when CONNECT was accepted, in Unix milliseconds; identifies the connection
	Expiry    uint32 // session expiry interval in seconds; 0xFFFFFFFF means never

	Clean   bool // Connected only: the Clean Session or Clean Start flag
	Present bool // Connected only: a session was resumed

	Ending Ending // Disconnected only
	// Totals is valid if HasTotals is set. That requires Options.EventWills, and a Disconnected
	// event that was not stored in advance.
	Totals    Totals
	HasTotals bool

	SlowDisk bool // see Manager.IsDiskSlow

	// Stored, if not nil, must be closed once the event has been stored or dropped. See
	// Options.AwaitEvents.
	Stored chan struct{}
	// Then, if not nil, must be called once the event has been passed to the store, or dropped by a
	// node that keeps running. It may block on the store.
	Then func()
}

// Totals is the traffic of one connection, as the broker sees it.
type Totals struct {
	Received, Sent           int64 // PUBLISH packets, as in State
	ReceivedBytes, SentBytes int64 // in MQTT packets of all types
}

// EventKind is the type of an Event.
type EventKind byte

// The kinds of events.
const (
	Connected EventKind = iota + 1
	Disconnected
)

// Ending describes why a connection ended.
type Ending struct {
	By     Initiator
	Code   mqtt.ReasonCode // the DISCONNECT reason code, even for MQTT 3; not set if By is Network
	Reason string          // a description, or the client's reason string
}

// Initiator identifies the side that ended a connection.
type Initiator byte

// The possible initiators.
const (
	// no DISCONNECT: the connection broke or was closed, or the client was too slow to receive one
	Network Initiator = iota
	ByClient
	ByServer
)

// Report describes why the node refused, disconnected or throttled a client, or failed one of its
// operations. It corresponds to a log line.
type Report struct {
	What      string // the kind of report; see reportKind
	Client    string // empty if the client ID is not known yet
	Principal string // empty if the client has not authenticated
	Peer      Peer
	Error     *mqtt.Error // the reason, with fields for the log
}
