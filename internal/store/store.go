// Package store defines the interface between the broker and the storage of its messages and
// sessions. It has two implementations: the embedded log of a standalone broker (package local) and
// RocketMQ (package rocketmq).
//
// A store is a log that consists of one or more queues. Append makes a message durable and assigns
// it a position, which is a queue and an offset. The store then passes the message to a callback
// called the sink (Events.Records), in queue order, for live delivery. A session that has fallen
// behind catches up by calling Read from any position.
//
// Session state is stored as a sequence of changes, the session log, with the same ordering and
// durability guarantees as messages.
//
// Package storetest contains the conformance suite that every implementation must pass.
package store

import (
	"errors"
	"sync"
)

// Errors that callers can test for with errors.Is. Implementations wrap them.
var (
	// ErrFull means that a write was refused for lack of space, before anything was written. Later
	// writes may succeed.
	ErrFull = errors.New("store: out of space")
	// ErrFailed means that a write or sync has failed. The store accepts nothing more until it is
	// opened again, and may then have the records that were in flight.
	ErrFailed = errors.New("store: failed")
	// ErrClosed means that Close was called.
	ErrClosed = errors.New("store: closed")
	// ErrTooLarge means that a single record exceeds the store's size limit.
	ErrTooLarge = errors.New("store: record too large")
	// ErrExpired means that the requested position is older than the oldest stored record.
	ErrExpired = errors.New("store: expired")
	// ErrCorrupt means that the data that was read differs from the data that was written.
	ErrCorrupt = errors.New("store: corrupt")
	// ErrQuota means that a limit on retained messages was reached.
	ErrQuota = errors.New("store: quota exceeded")
	// ErrReplacement accompanies ErrQuota if the topic already has a retained message.
	ErrReplacement = errors.New("the topic's retained message cannot be replaced")
	// ErrUnavailable means that the server needed for the operation is not responding. The caller
	// should retry later.
	ErrUnavailable = errors.New("store: unavailable")
	// ErrBehind accompanies ErrUnavailable if the cause is this node's own lag, and not a server.
	ErrBehind = errors.New("this node has not caught up")
	// ErrNotDurable accompanies ErrUnavailable if the message is stored, delivered and retained,
	// but less durably than configured. It must be neither acknowledged nor appended again.
	ErrNotDurable = errors.New("the message is stored, but requireSendOk forbids acknowledging it")
	// ErrTopic means that the store has no queue for the message's topic and is not allowed to
	// create one, or may not use the one that exists.
	ErrTopic = errors.New("store: topic refused")

	// ErrPending means that Read is waiting for the topic index. See Query.Ready, and also
	// RetainedWait.Find.
	ErrPending = errors.New("store: backlog not indexed yet")

	// ErrPrincipal means that the session was created by a different authenticated identity.
	ErrPrincipal = errors.New("store: session belongs to another principal")
	// ErrTakenOver means that another node owns the client ID, so this node's changes to the
	// session are rejected.
	ErrTakenOver = errors.New("store: session taken over")
	// ErrOvertaken means that a Connect with Change.Yields has had no effect, because another node
	// has accepted the client since the call.
	ErrOvertaken = errors.New("store: another connection came first")
)

// IsPermanent reports whether a message that failed with err can never be stored, by any node.
func IsPermanent(err error) bool { return errors.Is(err, ErrTooLarge) || errors.Is(err, ErrTopic) }

// P2P is a pseudo filter that stands for the topics addressed to a single client (see
// topic.Addressee). Clients cannot subscribe to it.
const P2P = "$p2p"

// AllRetained is a pseudo filter for FindRetained that matches every topic, including those that
// begin with $. It is not a valid filter, so clients cannot subscribe to it.
const AllRetained = "$#"

// ClockSkew is the maximum expected difference between the store's clock and this node's clock, in
// milliseconds.
const ClockSkew = 60_000

// Queue permanently identifies one ordered sequence of records. The embedded log has a single
// queue, 0. On RocketMQ, the value is a hash of the topic, the broker and the queue ID.
type Queue uint64

// Position is the location of a record. Offsets increase within a queue but may have gaps.
type Position struct {
	Queue  Queue
	Offset int64
}

// Below reports whether p is before the position that v has for the same queue.
func (p Position) Below(v []Position) bool {
	for _, at := range v {
		if at.Queue == p.Queue {
			return p.Offset < at.Offset
		}
	}
	return false
}

// Message is a published message, as passed to Log.Append.
type Message struct {
	Topic   string
	Payload []byte
	QoS     byte
	// Retain is the RETAIN flag as published. The message becomes the retained message of Topic or,
	// if Payload is empty, deletes it.
	Retain bool
	// NotRetained accompanies Retain if there is no room for the message. It is delivered as it was
	// published, but only deletes the retained message of Topic, which it has made stale.
	NotRetained bool

	Origin  uint64 // hash of the publisher's client ID, for the No Local option
	Expires int64  // Unix milliseconds, or 0 if the message never expires
	Forward []byte // encoded MQTT 5 properties to forward (mqtt.Publish.Forward)

	Publisher Publisher // made by NewPublisher

	// Tag and Key are for applications that read messages directly from the store instead of over
	// MQTT. RocketMQ consumers filter by the tag and look messages up by the key. Neither field may
	// contain white space or control characters, so the messages of clients get theirs from a
	// TagRule instead. The embedded log ignores both.
	Tag string // defaults to MQTT_COMMON
	Key string // optional

	// The remaining fields tie the message to a session.
	//
	// For an incoming QoS 2 message of a persistent session, Client and PacketID become durable
	// together with the message.
	//
	// If Will is set, the message is the will of Client with the ID WillID, and appending it
	// removes that will. If several nodes append the same will, only one message is stored. If the
	// will no longer exists, nothing is appended and no error is reported. If Withdrawn is also
	// set, the will is removed without being published.
	Client   string // empty if the message is not tied to a session
	PacketID uint16
	Will     bool
	WillID   uint64

	Withdrawn bool

	// Birth marks a retained message with which a connection replaces its will, such as "online"
	// for "offline". It has the will's topic and about its size, and WillID identifies the
	// connection. Like the will, it is accepted on a full disk and beyond its user's share, but
	// only within a fair.Allowance. It must pass RoomToRetain, and the mark is not stored.
	Birth bool

	// BeforeWill is set if a client publishes to the topic of its connection's will. The end of the
	// connection waits for this group. If a later write could overtake the message, as one from
	// another node can, the store keeps the message in the group until it is stored or has failed.
	BeforeWill *sync.WaitGroup
}

// Retains reports whether m takes effect as a retained message in the way that it was published.
func (m *Message) Retains() bool { return m.Retain && !m.NotRetained }

// RetainedValue returns what m, which has Retain set, leaves as the retained message of its topic.
// That is m itself, or a deletion.
func (m *Message) RetainedValue() *Message {
	if !m.NotRetained {
		return m
	}
	return &Message{Topic: m.Topic, QoS: m.QoS, Retain: true, Origin: m.Origin, Publisher: m.Publisher}
}

// IsClientWill reports whether m is the will of a client. Delayed messages and disconnect events
// are only stored as wills.
func (m *Message) IsClientWill() bool { return m.Will && !KindOf(m.Client).IsHidden() }

// Record is a stored Message. Its byte slices are shared and must never be modified, and its
// strings may share their memory. Callers may keep both, except as described at Events.Records.
type Record struct {
	Position // Offset is -1 for a QoS 0 message that was not written
	Topic    string
	Payload  []byte
	QoS      byte
	Retain   bool
	Will     bool // see Message.IsClientWill; only for operators, because MQTT has no such flag
	// Queued means that the message waits for persistent readers even if they get it at QoS 0; see
	// QueuedTopics. For HasEarlyCopy, see IsEarly.
	Queued, HasEarlyCopy bool

	NotRetained bool // see Message
	Carried     bool // the position is that of a carrier, which contains the message

	Origin  uint64
	Expires int64 // Unix milliseconds, or 0 if the message never expires
	Forward []byte
	Order   Order
	// NextSubscription is Events.NextSubscription at the time of the publish, for a QoS 0 message
	// that had to wait and is not retained. It is 0 for all others. Such a message takes no offset,
	// so PublishedAt cannot order it relative to the subscriptions that start where it does.
	NextSubscription uint64

	Publisher Publisher
	// ShownAs, if not nil, replaces Topic in the packets for clients. Only a RocketMQ application
	// can set it.
	ShownAs *string
	// Addresses is nil unless the record has other topics besides Topic.
	Addresses *Addresses
}

// PublishedAt returns the position of r. For a QoS 0 message that had to wait and has no offset, it
// returns where the queue ended when the message was published, which is kept in Order.LogOffset.
func (r *Record) PublishedAt() Position {
	if r.Offset < 0 && r.Order.LogOffset > 0 {
		return Position{Queue: r.Queue, Offset: r.Order.LogOffset}
	}
	return r.Position
}

// Order orders a record relative to the records of other queues; see Log.Spread. A store with a
// single queue sets only Time, and so does FindRetained.
type Order struct {
	Log       uint64 // identifies the physical log that LogOffset refers to
	LogOffset int64
	Time      int64 // when the record was stored, in Unix milliseconds by that log's clock
}

// Before reports whether o's record was stored before the other record. The result is exact if both
// records are in the same physical log, and otherwise relies on their timestamps.
func (o *Order) Before(other *Order) bool {
	if o.Log == other.Log {
		return o.LogOffset < other.LogOffset
	}
	return o.Time < other.Time
}

// Log stores messages. Messages are ordered within each queue.
//
// For example, Watch("a/#") returns {Queue: 0, Offset: 41}. The next message published to a/b gets
// an offset of at least 41 and is passed to the sink (Events.Records). A session that cannot accept
// the message right away fetches it later by calling Read from that position.
type Log interface {
	// Append makes m durable and then calls done, which may be nil. The store does not use m or its
	// slices after Append returns. Append blocks while the store's buffers are full, which applies
	// backpressure to publishers.
	//
	// A QoS 0 message has no durability guarantee unless it is retained. done is called
	// immediately, and the sink may receive the message on the caller's goroutine, before Append
	// returns. The sink receives one publisher's messages to a topic in order, whatever their QoS.
	Append(m *Message, done Completion, token uint64)

	// QueuesQoS0 reports whether records with Record.Queued have to be expected.
	QueuesQoS0() bool

	// Next returns the offset up to which live delivery has advanced in q. Every record below it
	// has been passed to the sink or is being passed to it now, because the store advances Next
	// before it calls the sink.
	Next(q Queue) int64
	// AfterDelivery calls done once the sink has finished with every message that matches one of
	// the filters and that was stored before the call, by any node. By then, Events.RetainedLate
	// has been called for those messages too. The filters must be watched.
	//
	// AfterDelivery does not wait. done is called exactly once, on any goroutine, and must not
	// block. If it gets an error, the caller should retry later.
	AfterDelivery(filters []string, done func(error))

	// Watch makes the store pass the messages that match filter to the sink. filter must not have a
	// $share prefix. Calls are reference counted, so each needs its own Unwatch.
	//
	// Watch returns the starting position in each queue. A message that any node appends after the
	// call gets at least that offset. A queue that is missing from the result is unavailable or
	// does not exist yet. Once such a queue becomes available, the sink receives its messages,
	// starting with ones from before the call.
	//
	// Watch may block on the network. If it fails, the filter is not watched.
	//
	// Watch and Queues also accept the pseudo filter P2P, although watching it does not make the
	// sink receive any additional messages. For that filter, a store that consumes only some topics
	// returns the queues of all topics that it has consumed since startup.
	Watch(filter string) ([]Position, error)
	Unwatch(filter string)
	// Queues lists the known queues that may contain messages matching filter. The list is complete
	// if the filter is being watched.
	Queues(filter string) []Queue
	// Spread handles producers that distribute the messages of a single topic over several queues.
	// If q is one of those queues, Spread lists them all, including q. It returns nil if, as far as
	// the store knows, each topic is in a single queue. The store may discover such a set of queues
	// only when one of them is read. The list of a queue that is known to be out of service leaves
	// out the queues that are not. The caller must not modify the list.
	//
	// The sink receives the messages of such a topic in their original order. A caller that reads
	// the queues must restore that order from Record.Order. Spread does not block.
	Spread(q Queue) []Queue

	// At maps a time, given in Unix milliseconds, to an offset in q. The offset is no higher than
	// that of the first record stored at or after that time. At may block on the network.
	At(q Queue, ms int64) (int64, error)

	// Read returns the records of from.Queue that match q, in order, starting at from.Offset. next
	// is the offset at which to continue, and is higher than that of any record that Read examined.
	// Read stops after about maxBytes or at the end of the durable records, and may stop earlier.
	// At the end of the queue it returns no records, and next equals from.Offset.
	//
	// If the records at the starting position have expired, Read continues with the oldest stored
	// record and returns no error. missed is the number of offsets that it skipped. Damaged records
	// are skipped in the same way.
	//
	// After ErrUnavailable, the caller should retry later. After ErrPending, it should retry once
	// q.Ready has been called. A caller that wants a whole range, and may block, should use Scan.
	Read(from Position, q *Query, maxBytes int) (recs []Record, next int64, missed int64, err error)

	// Get returns the record at p. It returns ErrExpired if the record is no longer stored, and
	// ErrUnavailable if the caller should retry later. A message stays available for as long as it
	// is its topic's retained message.
	Get(p Position) (Record, error)
}

// Retained provides access to retained messages. They are set and deleted by appending a Message
// with Retain set.
type Retained interface {
	// FindRetained returns one page of the unexpired retained messages that match filter, which
	// must not have a $share prefix. The store defines their order. The after argument is "" on the
	// first call, and the returned next value on later calls. next is empty on the last page. A
	// page holds at most about maxBytes, and may hold less.
	//
	// FindRetained first waits until the store has applied every message below the given positions.
	// The records have Retain set, and have the same positions as when they were passed to the
	// sink. They may lack Publisher and Will, which most subscriptions do not need.
	//
	// A RetainedView returns ErrBehind if it lags for several seconds. See FindRetainedAfterLag.
	FindRetained(filter, after string, at []Position, maxBytes int) (recs []Record, next string, err error)
	// AddPublishers sets Publisher and Will in records that FindRetained has returned. It may omit
	// them for a message that has been replaced since.
	AddPublishers(recs []Record) error
	// SetRetained makes m the retained message of its topic without delivering it to existing
	// subscriptions. m must have Retain set. Unlike Log.Append, it calls done only when the message
	// is durable, even at QoS 0.
	SetRetained(m *Message, done Completion, token uint64)
	// RoomToRetain checks whether there is room to retain m, which has Retain set. If it returns an
	// error, m has to be refused, or appended with NotRetained. The error is ErrQuota if there are
	// too many retained messages, or ErrFull if the disk is full. A deletion needs no room.
	// It clears m.Birth if m has to be treated like any other message.
	RoomToRetain(m *Message) error
	// MayHaveRetained reports whether any retained message may exist. It is false only if none is
	// stored and this node is not writing one. A retained message that another node is still
	// writing is reported later through Events.RetainedLate.
	MayHaveRetained() bool
}

// Events holds the callbacks of a store. They may be called on any goroutine, and only Records may
// block. Any of them may be nil.
type Events struct {
	// Records is the sink, which receives messages for live delivery. It receives every message
	// that matches a watched filter, and possibly others. Messages arrive in queue order, after
	// they have become durable. Calls for the same queue never overlap. QoS 0 messages that are not
	// written to the log arrive in separate calls, which may be concurrent.
	//
	// The slice is valid only during the call. So are the bytes and the strings, including Topic,
	// of a QoS 0 or 1 record with a payload of up to MaxLentPayload; see Record.Keep. QoS 2 records
	// are not lent, because most of their deliveries wait and would each need a copy.
	Records func(batch []Record)
	// NextSubscription returns the serial number of the next new subscription, starting at 1. The
	// embedded store calls it under a lock; see Record.NextSubscription.
	NextSubscription func() uint64
	// HasLargeFanOut, if set, reports whether the sink may take long for a single message. The
	// embedded store then acknowledges later messages without waiting for the sink.
	HasLargeFanOut func() bool
	// OwnerChanged is called when another node takes over a client ID that this node owned or had
	// announced. The broker must close the connection (reason code 0x8E) and then clean up as
	// usual, by writing a Detach or Remove change or by calling Gone. Those changes complete even
	// if there is nothing left to write. OwnerChanged may be called after the connection has
	// already ended.
	OwnerChanged func(client string)
	// Orphaned, if set, replaces OwnerChanged when the cause is that this node was declared dead.
	Orphaned func(client string)
	// Impaired is called when this node has to leave its work to the others. The broker must
	// disconnect its clients, and refuse new ones until the call with NotImpaired.
	Impaired func(cause Impairment)
	// GroupChanged is called when this node's assignment in a shared subscription group may have
	// changed, even if the node has no members in that group. Only a clustered store calls it.
	GroupChanged func(filter string)
	// RetainedLate is called when the store applies a retained message late, after Watch has
	// already returned a position above that message. A client that subscribed in the meantime
	// received the message neither from the sink nor from FindRetained. The message sets its
	// topic's retained message, or deletes it if Payload is empty. After the call, FindRetained
	// reflects the change.
	//
	// RetainedLate must not call the store. Only a clustered store calls it, and calls for
	// different topics may be concurrent.
	RetainedLate func(rec *Record)
	// WillInGrace, if set, reports whether the will with the given due time has to wait, because
	// its client may still reconnect. The embedded store then omits it from PendingWills, without
	// loading its session. WillInGrace must not call the store.
	WillInGrace func(client string, dueAt int64) bool
	// Readers lists the connected clients and shared subscription groups that are currently reading
	// the store. It may omit stored sessions. The embedded store calls it before freeing disk
	// space, so that it deletes only messages that no reader still needs. Readers must not call the
	// store.
	Readers func() []Reader
	// Narrow tells the embedded store which messages a subscription that is not shared will get.
	// They match one of the returned filters, and satisfy wants unless it is nil. wants uses only
	// Record.Topic and Record.Origin. Neither function may call the store.
	Narrow func(s *Session, sub *Subscription) (filters []string, wants func(*Record) bool)
	// NarrowGroup is Narrow for the group "$share/name/filter". wants selects the messages that any
	// member may read, and is nil if that is all of them. NarrowGroup may read from the store.
	NarrowGroup func(group string) (wants func(*Record) bool, err error)
	// QueueLimits returns a function that says how many of its unread messages a stored session
	// will get, or 0 for all of them. The embedded store calls QueueLimits before it reads the
	// sessions, so the result for a client that is connected at that time must allow for a stored
	// cursor that is out of date.
	QueueLimits func() func(*Session) int
	// Dropped is called when the embedded store has deleted n messages that matched a session or
	// group and had not reached it. If one deletion affects very many MQTT clients, an empty
	// recipient stands for some of them.
	Dropped func(recipient string, n int64, cause DropCause)
	// MissedRetained returns a function for a recipient, or nil. The embedded store calls it with
	// the topic of each such message that has the RETAIN flag, before it deletes the message. The
	// topic is valid only during the call.
	MissedRetained func(recipient string) func(topic string)
}

// DropCause says why the embedded store has deleted a message that its recipient had not read.
type DropCause uint8

// The causes.
const (
	DropNoSpace     DropCause = iota // the message was pending
	DropBeyondLimit                  // it exceeded the recipient's queue limit
	DropExpired                      // its Message Expiry Interval had passed
	DropRemoved                      // it was published after Session.RemovedAt
)

// Store stores messages and sessions. Code that needs only one part should depend on the smaller
// interface. All methods may be called concurrently.
type Store interface {
	Log
	Sessions
	HeldWills
	Shares
	Retained
	Delays

	// Start registers the callbacks. It must be called once, before the first call to Append,
	// Connect or Watch.
	Start(e Events)
	// Accepting returns nil if the store accepts messages, and otherwise the reason why it does
	// not.
	Accepting() error
	// Failed returns a channel that is closed when the store has failed permanently. Err then
	// returns the cause, with advice for the operator.
	Failed() <-chan struct{}
	Err() error
	// Close waits for in-flight appends and then releases all resources. It is idempotent.
	Close() error
}
