package session

import (
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// Event is what happened to a client: CONNECT was accepted, or its connection has ended. Of one client's connections of this process each Connected comes
// before its Disconnected, and that before the next Connected.
type Event struct {
	Kind      EventKind
	Client    string
	Principal string // who the session belongs to; empty: nobody who logged in
	Peer      Peer
	Version   mqtt.Version

	At        int64  // Unix milliseconds
	Connected int64  // when CONNECT was accepted, Unix milliseconds: tells connections of a client apart
	Expiry    uint32 // seconds that the session outlives the connection; 0xFFFFFFFF for ever

	Clean   bool // of Connected: clean session, or clean start
	Present bool // of Connected: a session was resumed

	Ending Ending // of Disconnected

	// Stored, if not nil, must be closed once the event is stored or dropped; see
	// Options.AwaitEvents.
	Stored chan struct{}
}

// EventKind says what happened.
type EventKind byte

// Kinds of events.
const (
	Connected EventKind = iota + 1
	Disconnected
)

// Ending is why a connection ended.
type Ending struct {
	By     Ender
	Code   mqtt.ReasonCode // of DISCONNECT, whether or not the protocol's version could carry it; not of the Network
	Reason string          // in words; of a client, what it says
}

// Ender is who ended a connection.
type Ender byte

// Enders.
const (
	Network Ender = iota // nobody said anything: the connection broke, or was closed, or the client was too slow to be told
	ByClient
	ByServer
)

// Report is that a client was refused, cut off or not served, as the log says it.
type Report struct {
	What      string // "client refused", ...
	Client    string // empty: it has not said
	Principal string // empty: it has not logged in
	Peer      Peer
	Error     *mqtt.Error // the reason, with facts for the log
}
