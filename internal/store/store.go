// Package store is the contract between the broker and whatever keeps its messages and sessions.
//
// A store is a log: Append makes a message durable and gives it a place, the sink (Events.Records) is
// handed every message in the order of its queue, Read catches up from any place. Beside it, in the same order
// and with the same durability, stands the changelog of sessions. package storetest is the suite that every
// implementation passes.
package store

import "errors"

// Errors that callers decide by. Implementations wrap them.
var (
	ErrFull     = errors.New("store: no room")          // refused before anything was written; later appends may succeed
	ErrFailed   = errors.New("store: failed")           // an earlier write or sync failed: nothing is accepted until a restart
	ErrClosed   = errors.New("store: closed")           // Close was called
	ErrTooLarge = errors.New("store: record too large") // one message exceeds the store's limit
	ErrExpired  = errors.New("store: expired")          // the place read is older than what is kept
	ErrCorrupt  = errors.New("store: corrupt")          // what was read is not what was written
	ErrQuota    = errors.New("store: quota exceeded")   // a limit on retained messages
	ErrAway     = errors.New("store: out of reach")     // what is asked for is, or would go, where nothing answers now; to be tried again
	ErrTopic    = errors.New("store: topic refused")    // there is no place for messages of this topic, and none may be made

	ErrPending = errors.New("store: backlog not indexed yet") // see Query.Ready

	ErrPrincipal = errors.New("store: somebody else's session") // the session belongs to another principal
	ErrTaken     = errors.New("store: session taken over")      // another process serves the client: what this one writes about its session does not count
)

// P2P stands, in place of a filter, for the topics that are addressed to one client (topic.Addressee). It is no filter that a client can subscribe to.
const P2P = "$p2p"

// ClockSkew is by how many milliseconds the store's clock may differ from this node's.
const ClockSkew = 60_000

// Queue names one ordered sequence of records, for ever. The embedded log has one, 0; on RocketMQ it is a hash of topic, broker and queue id.
type Queue uint64

// Position is the place of one record: Offset counts up within Queue and has gaps.
type Position struct {
	Queue  Queue
	Offset int64
}

// Message is what a publisher hands in.
type Message struct {
	Topic   string
	Payload []byte
	QoS     byte
	Retain  bool   // RETAIN as published: becomes the retained message of Topic, or with an empty Payload ends it
	Origin  uint64 // hash of the publisher's client id, for No Local
	Expires int64  // Unix milliseconds; 0 never
	Forward []byte // MQTT 5 properties to pass on, in wire form (mqtt.Publish.Forward)

	// For applications that read the store without MQTT: what RocketMQ's consumers filter by, and find the message by. Not of what clients publish: they
	// may have no white space and no control characters. The embedded log has no such readers.
	Tag string // empty: MQTT_COMMON
	Key string // empty: none

	// An incoming QoS 2 message of a persistent session: {Client, PacketID} become durable with the message.
	// With Will: the message is the will of Client with this ID, which is over with it. Of several processes that append it one does; it is no error, and nothing is
	// appended, when there is no such will any more. With Withdrawn the will is over, and nothing is appended.
	Client   string // empty: none
	PacketID uint16
	Will     bool
	WillID   uint64

	Withdrawn bool
}

// Record is a stored Message. Its bytes are immutable and shared: hold them as long as needed, never write to them.
type Record struct {
	Position // of a QoS 0 record that is not written: Offset -1
	Topic    string
	Payload  []byte
	QoS      byte
	Retain   bool
	Origin   uint64
	Expires  int64 // Unix milliseconds; 0 never
	Forward  []byte
	Order    Order
}

// Order is where a record stands among those of other queues; see Store.Spread. The zero value, of a store with one queue, tells nothing.
type Order struct {
	Log   uint64 // whose places Place is one of
	Place int64
	Time  int64 // when it was stored, Unix milliseconds by that log's clock
}

// Before reports whether a record was stored before another one: for certain in one log, else by their clocks.
func (o *Order) Before(than *Order) bool {
	if o.Log == than.Log {
		return o.Place < than.Place
	}
	return o.Time < than.Time
}

// Completion is told, exactly once and on any goroutine, how an append ended. It must not block and must not call the store's Append.
type Completion interface {
	// Appended: token is the one given with the append.
	Appended(token uint64, at Position, err error)
}

// Log keeps messages. Those of one queue have an order.
//
// Example: Watch("a/#") answers {Queue: 0, Offset: 41}. The next message to a/b gets offset 41 or a later one, and the sink (Events.Records) is handed it. A session that has no room
// for it reads it later, with Read from there on.
type Log interface {
	// Append makes m durable, then tells done (nil: nobody). The store reads m and its slices only until Append returns.
	// Append blocks while the store can take no more: so publishers are slowed down.
	// A message of QoS 0 survives nothing, unless it is retained. done is told at once, and the sink may be handed the message before Append returns, on the caller's goroutine.
	Append(m *Message, done Completion, token uint64)

	// Next is an offset in q at or above the one that the sink is handed next. The sink has been handed every record below it, or is being handed it now: the store raises Next
	// before it calls the sink.
	Next(q Queue) int64

	// Watch has the sink be handed the messages that filter (without $share) matches, until Unwatch was called as often.
	// It returns where that begins: a message that anybody appends after the call gets the offset named for its queue, or a later one.
	// A queue that is not named is out of reach, or does not exist yet. When it is there, the sink is handed its messages from before the call on.
	// Watch may wait for the network. After an error nothing is watched.
	//
	// The filter P2P, which Queues takes as well, has nothing more handed over. A store that follows only some topics names the queues of those that it follows from its start.
	Watch(filter string) ([]Position, error)
	Unwatch(filter string)
	// Queues lists the known queues that may have messages matching filter. With a filter that is watched these are all of its queues.
	Queues(filter string) []Queue
	// Spread lists the queues, q among them, over which somebody spreads the messages of one topic. nil: as far as is known, each topic is in one queue.
	// The sink is handed such messages in their order. Who reads the queues finds it in Record.Order. Reading a queue may find out that it is one of several. Spread does not block.
	Spread(q Queue) []Queue

	// At is an offset of q at or below the first record that was stored at or after ms, Unix milliseconds. It may wait for the network.
	At(q Queue, ms int64) (int64, error)

	// Read returns records of from.Queue, in order, beginning at from.Offset: those whose topic q wants. next is the offset to go on from, above every record that Read looked at.
	// It stops after about maxBytes, at the durable end, or earlier. At the end there are no records, and next is from.Offset.
	// When the records at from have expired, Read goes on with the oldest that is kept, without error. missed counts the offsets in between.
	// ErrAway: the same call is to be tried again later. ErrPending: it is to be repeated when
	// q.Ready has been called.
	Read(from Position, q *Query, maxBytes int) (recs []Record, next int64, missed int64, err error)

	// Get returns the record at p. ErrExpired: it is no longer kept. ErrAway: as Read. A retained message is kept.
	Get(p Position) (Record, error)
}

// Retained finds the retained messages. An Append with Message.Retain makes or ends one.
type Retained interface {
	// FindRetained returns retained messages whose topic filter (without $share) matches, without those that have expired. They are in an order of the store's: after is the place
	// behind which to begin, "" at first, and next is the place to go on from, "" when there are no more. FindRetained stops after about maxBytes, or earlier.
	// It first waits until the store has looked at all that was appended below at. The records say Retain, and have the place at which the sink was handed them.
	FindRetained(filter, after string, at []Position, maxBytes int) (recs []Record, next string, err error)
	// RoomToRetain says why m, which has Retain, is to be appended without it. ErrQuota: there are too many retained messages. ErrFull: the disk is full. A message that ends a retained one
	// needs no room.
	RoomToRetain(m *Message) error
	// MayRetain is false when there is no retained message, and this process has none on its way. Of one that another process has on its way, Events.RetainedLate is told.
	MayRetain() bool
}

// Events are functions that the store calls, on any goroutine. All but Records must not block. nil: the store calls nobody.
type Events struct {
	// Records is the sink. It is handed at least the messages that are watched, each when it is durable, in the order of their queue: one call at a time for each queue.
	// Messages of QoS 0 that are not written come beside these calls, on any goroutine. The slice is valid during the call only, the records' bytes for ever.
	Records func(batch []Record)
	// OwnerChanged is told that another process owns a client id now, which this one owned or had announced. The connection is to be ended (0x8E). Then Detach, Remove
	// or Gone follow as ever. The first two are answered also when there is nothing left to write. OwnerChanged may be told late, after that connection has ended.
	OwnerChanged func(client string)
	// GroupChanged is told that this process's part in a shared subscription may have changed; also when it has no member there. Only a store that is Clustered calls it.
	GroupChanged func(filter string)
	// RetainedLate is told of a message that became the retained one of its topic (with an empty Payload: that ended it), and that lies below what Watch has returned. Who has
	// subscribed since then got it neither from the sink nor among the retained messages. FindRetained finds it after the call.
	// RetainedLate must not call the store. Only a store that several processes share calls it.
	RetainedLate func(rec *Record)
	// Readers lists the connected clients and the shared subscriptions that read the store at this moment; stored sessions need not be in it. The embedded store asks before
	// it makes room: it deletes what nobody is owed. Readers must not call the store.
	Readers func() []Reader
}

// Store keeps messages and sessions. Whoever needs only a part takes that. All methods may be called concurrently.
type Store interface {
	Log
	Sessions
	Shares
	Retained

	// Start hands over whom the store tells. To be called once, before the first Append, Connect and Watch.
	Start(e Events)
	// Failed is closed when the store can accept nothing more. Err then says why, and what to do.
	Failed() <-chan struct{}
	Err() error
	// Close waits for appends under way, then releases everything. Idempotent.
	Close() error
}
