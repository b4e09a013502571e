package store

import (
	"math"
	"time"
)

// Sessions stores persistent sessions and tracks which node owns each client ID. Sessions are
// stored as a sequence of changes, the session log.
//
// For example, pump-7 connects with a session expiry of one hour. Connect makes this node the owner
// of the client ID and returns the state that the previous connection left. Every later update of
// the session is written with Change. When the connection ends, the node writes a Detach change,
// and from then on another node may become the owner.
type Sessions interface {
	// Change appends c to the session log and then calls done. Changes are ordered with the
	// messages of Log.Append and are equally durable. Load reflects the change before done is
	// called. The store does not use c after Change returns.
	//
	// A client ID may be any UTF-8 string of up to 65,535 bytes. If another node owns the session,
	// the change is rejected with ErrTakenOver. ErrFull is reported before Change returns.
	Change(c *Change, done Completion, token uint64)

	// Connect starts or resumes the session of c.Client and makes this node the only owner of the
	// client ID. c.Kind must be Connect, and c is durable when the call returns. If the client is
	// connected to another node, that node is asked to hand the session off, and Connect waits for
	// the handoff or for a timeout, so it may block on the network. The caller must not own the
	// client ID yet, and must not make concurrent calls for the same client ID.
	//
	// old is the session as it was before c. It is nil if the session is new, because none was
	// stored, the stored one had expired, or c.Clean is set. A new session that has neither an
	// Expiry nor a Will is not stored, but the client's previous session is still deleted.
	//
	// If Connect succeeds, this node owns the client ID until it writes a Detach or Remove change
	// or, for a session that is not stored, calls Gone. If Connect fails, this node is not the
	// owner. The errors include:
	//
	//   - ErrPrincipal: the session belongs to another principal.
	//   - ErrTakenOver: another node has taken the client over in the meantime.
	//   - ErrOvertaken: see Change.Yields.
	//   - ErrUnavailable: the owner cannot be determined at the moment.
	Connect(c *Change) (old *Session, err error)
	// Announce replaces Connect for a session that starts clean and ends with its connection. It
	// does not block. If the client is connected to another node, that node is notified
	// asynchronously.
	Announce(client, principal string)
	// Gone gives up this node's ownership of a client ID that has no stored session, whether the
	// node became the owner through Announce or through Connect. It does nothing if this node does
	// not own the client ID.
	Gone(client string)

	// Load returns the client's session as recorded in the session log, or nil if there is none.
	Load(client string) (*Session, error)
	// Revision returns a value that identifies the stored state of an offline client's session, so
	// that a caller can tell whether the client has been back since. It is never 0.
	Revision(client string) (uint64, error)
	// Expired lists up to max clients whose sessions expired at or before the given time. It omits
	// the sessions that this node cannot or should not remove now, so they never hide the others.
	Expired(now time.Time, max int) ([]string, error)
	// PendingWills lists up to max will messages that this node should publish now. The node
	// publishes a will by appending it with Message.Will set. The client of a listed will may
	// already have reconnected, to this node or another one.
	//
	// Wills that still belong to a stored session come first, followed by wills whose sessions have
	// ended. The from argument is "" on the first call, and the returned next value on later calls.
	// next is empty on the last page. A page of large wills is shorter than max.
	PendingWills(now time.Time, from string, max int) (list []PendingWill, next string, err error)
	// EarlierWills lists the wills of the client's earlier connections that are due and no longer
	// belong to its session. The owner of the client ID publishes them before it sends CONNACK.
	EarlierWills(client string) ([]PendingWill, error)
	// CountSessions returns the number of persistent sessions. It omits the sessions with an expiry
	// interval of 0, which only hold the will of a client.
	CountSessions() int64
	// Usage returns the live amounts that the users hold.
	Usage() *Usage
}

// Session is the durable state of a persistent session.
type Session struct {
	Client    string
	Principal string // the authenticated identity that owns the session
	Expiry    uint32 // session expiry interval in seconds; 0xFFFFFFFF means never
	// ExpiresAt is when the session expires, in Unix milliseconds. It is 0 while the client is
	// connected, and for a session that never expires. After a crash, it counts from the node's
	// fence, or from the next startup of a standalone broker.
	ExpiresAt int64
	// Connected is true if no Detach has followed the last Connect. Unless the client is still
	// connected, this means that its node crashed.
	Connected bool
	// ConnectedElsewhere is true if the client is currently connected to another node.
	ConnectedElsewhere bool
	Created            int64 // Unix milliseconds

	Subscriptions []Subscription
	// Cursor holds one position per queue. Every message below it has been acknowledged or skipped,
	// except for the messages in Inflight.
	Cursor []Position
	// Follows is true if Checkpoint changes from the node that owns the session advance its cursor.
	// The effective cursor is then the later of Cursor and that node's last checkpoint. The
	// messages in Inflight are unacknowledged in either case.
	Follows bool
	// Inflight lists the messages that were sent but not yet acknowledged. It is exact for QoS 2.
	// The QoS 1 entries are those of the last Progress change, minus any whose packet ID has since
	// been reused for a QoS 2 message.
	Inflight []Inflight
	// Sent2 holds, per queue, the highest position recorded by a Send2 change without a Group. QoS
	// 2 deliveries up to that position have already started and must not start again. See
	// ValidSent2.
	Sent2 []Position
	// Received lists the packet IDs of incoming QoS 2 messages whose PUBREL has not arrived.
	Received []uint16
	// Pending lists incoming QoS 2 messages whose write has no recorded result yet, so they may or
	// may not have been stored. Only the store itself uses this field.
	Pending []Intent
	// Will is the session's will message, or nil.
	Will *Will
	// WillAt is when the will is due, in Unix milliseconds. It is 0 while the client is connected.
	WillAt int64
	// Stopped is true if the connection ended because its node shut down. See Change.Stops.
	Stopped bool
	// SentUpTo holds, per queue, the offset below which messages may already have been sent. It
	// normally comes from the last Detach. If Connected is true, there was no Detach, so
	// Sessions.Connect uses the offset at which the log ended when this node opened the store. In a
	// standalone store, Sessions.Load uses that offset too.
	SentUpTo []Position
	// SentEarly lists the messages beyond Cursor whose early copies had been sent at the last
	// Detach; see Record.IsEarly.
	SentEarly []Position
	// UncleanDisconnect is true if the progress of the last connection is not known exactly,
	// because its node could not record it. Only a clustered store sets it. SentUpTo then covers
	// every message that may have been sent.
	UncleanDisconnect bool
}

// UnknownEnd is the offset in Session.SentUpTo of a queue whose end could not be determined because
// it was unavailable. Any message in that queue may have been sent.
const UnknownEnd = math.MaxInt64

// Subscription is one subscription of a session. Filter is stored as the client sent it, including
// any "$share/name/" prefix.
type Subscription struct {
	Filter            string
	QoS               byte
	NoLocal           bool
	RetainAsPublished bool
	RetainHandling    byte
	ID                uint32     // subscription identifier, or 0 for none
	Start             []Position // messages below these positions predate the subscription
	// Since is when the subscription was made, in Unix milliseconds. In a queue that is missing
	// from Start, the subscription begins at this time.
	Since int64
	// Replay is true until the retained messages for the new subscription have been sent.
	Replay bool
	// WithPublisher is true if the client has asked for the publisher and time of each message.
	WithPublisher bool
}

// Will is a will message, which is published when a client's connection ends without a normal
// DISCONNECT [MQTT-3.1.2-8].
type Will struct {
	ID        uint64 // random and unique among all wills
	Topic     string
	Payload   []byte
	QoS       byte
	Retain    bool
	Delay     uint32 // will delay interval in seconds
	HasExpiry bool
	Expiry    uint32 // message expiry interval in seconds, counted from publication
	Forward   []byte // see Message.Forward
	// Granted is true if the permission to publish the will came from the client's credentials. The
	// credentials are no longer available when the will is due, so the permission is not checked
	// again.
	Granted bool
	// Delayed is true if Topic was accepted as $delayed/SECONDS/TOPIC. The will keeps that meaning
	// on a node with another delayedPublish, because it decided which topic was checked.
	Delayed bool
	// Listener is the CRC-32 of the name of the listener that accepted the will, whose ACL applies
	// when the will is due. It is 0 for the predefined listeners.
	Listener uint32
}

// Size returns the approximate size of w in bytes.
func (w *Will) Size() int { return len(w.Topic) + len(w.Payload) + len(w.Forward) }

// MaxWillPoll is the longest interval at which a CONNECT calls EarlierWills while a will is Busy.
const MaxWillPoll = 100 * time.Millisecond

// PendingWill is a will message that is waiting to be published.
type PendingWill struct {
	Client    string
	Principal string // the current or last owner of the session
	Will      *Will
	// Stopped is true if the connection ended because its node shut down or crashed. The client can
	// then cancel the will by reconnecting before it is published.
	Stopped bool
	// Busy is true if another node is publishing the will, or if the will is being withdrawn (see
	// Message.Withdrawn). Only EarlierWills sets this field.
	Busy bool
}

// Immediately is the value of Change.WillAt for a will that is due as soon as the connection ends.
const Immediately int64 = 1

// Intent describes an incoming QoS 2 message that is about to be stored. Stores that keep messages
// separate from the session log need intents, because they cannot write a message and its packet
// ID atomically.
type Intent struct {
	PacketID uint16
	// Key uniquely identifies the message. Every attempt to store the message uses the same key.
	Key string
	// Sum is a hash of the topic and payload. A PUBLISH with the same packet ID but a different
	// hash is a different message.
	Sum   uint64
	At    Position // if the message was stored, it is in this queue, at or above this offset
	Since int64    // earliest possible time of storage, in Unix milliseconds
}

// WillChecker is implemented by the stores that can hold a will which they cannot publish.
type WillChecker interface {
	// CheckWill returns ErrTooLarge if Append would refuse m for its size, or else the result of
	// CheckTopic.
	CheckWill(m *Message) error
}

// Intents is implemented by the stores that use intents.
type Intents interface {
	// HasOpenIntent reports whether a client of this node has an intent without a result, whose
	// message is not being sent. A PUBREL for it needs a Release change. It does not block.
	HasOpenIntent(client string, packetID uint16) bool
	// IntentIDs returns the packet IDs of all intents of a client of this node. It does not block.
	IntentIDs(client string) []uint16
}

// Inflight is a message that was sent to a client and is not yet fully acknowledged.
type Inflight struct {
	PacketID uint16
	QoS      byte // the QoS of the delivery
	Released bool // PUBREC has arrived, so only PUBREL and PUBCOMP remain
	Copy     Copy
	At       Position
	Group    string // "$share/name/filter" if delivered through a shared subscription
	// Retained is true for a retained message that was sent for a new subscription. Such a delivery
	// does not affect Session.Cursor or Session.Sent2.
	Retained bool
}

// Group is the durable state of a shared subscription group.
type Group struct {
	Filter  string // "$share/name/filter"
	Members []string
	Founded []Position // Subscription.Start of the group's first subscription
	Since   int64      // Subscription.Since of the group's first subscription
	Cursor  []Position // see Session.Cursor
	// Outstanding lists the messages that were dispatched to members and are not yet acknowledged.
	// They are still pending even if they are below Cursor.
	Outstanding []Position
	// QoS2Started lists the messages whose QoS 2 delivery has started. Each is bound to one session
	// and must not be sent to another member [MQTT-4.8.2-4].
	QoS2Started []Position
	SentEarly   []Position   // see Session.SentEarly
	ByTopic     *UnitCursors // the cursors of a group that is or was ordered, or nil
}

// Reader describes the progress of a connected client or a shared subscription group in one queue.
// The store uses it to find out which messages are still pending.
type Reader struct {
	Client  string             // empty for a shared subscription group
	Group   string             // "$share/name/filter", or empty for a client
	Filters []string           // topic filters without the $share prefix; may include P2P
	From    Position           // the reader has processed all messages below this position
	Pending []Position         // messages below From that the reader still needs
	Wants   func(*Record) bool // may be nil; see Events.Narrow
}

// ChangeKind is the type of a Change.
type ChangeKind byte

// The kinds of changes. Each comment names the fields of Change that the kind uses in addition to
// Client.
const (
	// Connect starts or resumes a session, and replaces its Principal, Expiry and Will. If Clean is
	// set, the existing session is deleted first. This is the kind that Sessions.Connect takes. The
	// owner may also pass it to Sessions.Change to update those three fields.
	Connect ChangeKind = iota + 1
	// Detach records the end of the connection. It stores Expiry, ExpiresAt and SentUpTo. Like a
	// Progress change, it also stores Cursor and Inflight. The will becomes due at WillAt, or is
	// discarded if WillAt is 0.
	//
	// The Stops field is true if the connection ended because the node is shutting down, through no
	// fault of the client. If the client then reconnects before its will is published, the will is
	// discarded, even if the client starts a clean session.
	Detach
	// Remove deletes the session and all its state, including its group memberships. If WillAt is
	// Immediately, the session's will outlives it and is due at once.
	Remove
	// Subscribe adds or replaces Subscription. A shared subscription makes the client a member of
	// the group. The first member creates the group, which begins at Subscription.Start.
	Subscribe
	// Unsubscribe removes the subscription to Subscription.Filter. A group is deleted when its last
	// member leaves.
	Unsubscribe
	// Release records a PUBREL by removing PacketID from Session.Received and Session.Pending.
	Release
	// Send2 records the QoS 2 packets in Inflight before they are sent, all of them or none, and
	// advances Session.Sent2. For a packet with a Group, it adds the message to Group.QoS2Started
	// instead. There are several packets if the message is sent as copies.
	Send2
	// Pubrec records a PUBREC. It sets Released on the in-flight QoS 2 message whose packet ID is
	// Inflight[0].PacketID.
	Pubrec
	// Done2 removes the completed QoS 2 message with the packet ID Inflight[0].PacketID. If it came
	// through the group Inflight[0].Group, it stays in Group.QoS2Started until the group's cursor
	// has passed it.
	Done2
	// Progress replaces the session's Cursor, Follows and in-flight QoS 1 messages (Inflight). It
	// clears Session.SentUpTo, which the next Detach sets again.
	Progress
	// GroupProgress replaces Cursor and Outstanding of the group Subscription.Filter, and drops the
	// entries of Group.QoS2Started that are below Cursor and not in Outstanding. Client is empty.
	// Ordered, which may be nil, replaces Group.ByTopic.
	//
	// The change applies only to the group that began at Subscription.Start. It is ignored if that
	// group has since been replaced by another one with the same name.
	GroupProgress
	// Checkpoint advances many sessions with a single record. Every session that is connected to
	// this node and has Follows set has processed all messages below Cursor, except for its
	// in-flight messages. Client is empty.
	Checkpoint
	// WillDone removes the will with the ID Will.ID, or the session's will if Will is nil. Only the
	// store itself writes it; see Message.Will.
	WillDone

	// The remaining kinds are for stores that keep messages separate from the session log.

	// Receive adds Intent to Session.Pending, replacing any intent with the same packet ID.
	Receive
	// Fulfilled records that an incoming message was stored. It moves PacketID from Session.Pending
	// to Session.Received, and does nothing if the ID is not pending.
	Fulfilled
	// Refused records that an incoming message was not stored and never will be. It removes
	// PacketID from Session.Pending.
	Refused
	// Bookmark stores Value, which is opaque, for the queue Cursor[0].Queue, replacing the previous
	// value. An empty Value deletes the bookmark. Client is empty.
	Bookmark
)

// Change is one entry of the session log. Kind determines which of the other fields are used.
type Change struct {
	Kind         ChangeKind
	Client       string
	Principal    string
	Clean        bool
	Expiry       uint32
	ExpiresAt    int64
	Follows      bool
	Subscription Subscription
	Cursor       []Position
	Inflight     []Inflight
	Outstanding  []Position
	Ordered      *OrderedProgress
	PacketID     uint16
	Will         *Will
	WillAt       int64
	Stops        bool
	SentUpTo     []Position
	SentEarly    []Position // for Detach and GroupProgress, and only on the embedded store
	Intent       Intent
	Value        []byte

	// Revision, unless it is 0, makes a clustered store reject the change with ErrTakenOver if
	// Sessions.Revision has another value at the change's place in the log, or the client is
	// connected. It is not stored.
	Revision uint64
	// Yields makes Sessions.Connect return ErrOvertaken instead of taking over a connection that
	// may be newer, so that the caller can check whether its client still waits. It is not stored.
	Yields bool
	// WaitUntil, if not nil, is called by Sessions.Connect if it has to wait for other CONNECTs,
	// and returns when to give up. It is not stored.
	WaitUntil func() time.Time
}
