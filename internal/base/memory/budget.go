package memory

const mib = 1 << 20

// MinLimit is the smallest limit in bytes that a broker can keep.
const MinLimit = 64 * mib

// executable is the part of the program file that a busy broker keeps resident, after
// ReleaseExecutable. It counts against the limit, but the Go runtime does not know about it.
const executable = 28 * mib

// Budget divides a memory limit. Sizes are in bytes.
//
// Each share is a fraction of Heap, up to a size beyond which more would not help. The buffers and
// caches of a store add up to about half of Heap, but they are never all full. The rest is for the
// connections and for garbage.
type Budget struct {
	Heap int64 // for everything that the Go runtime manages

	Output        int64 // packets that wait to be written to clients
	CatchUp       int64 // large payloads that were read from the log for slow clients
	Consumers     int64 // messages that bridges, webhooks and Go subscriptions hold
	Input         int64 // packets that have not arrived completely
	Packet        int64 // one such packet, which also has to be copied to the log and read back
	DefaultPacket int64 // the default limit of a packet; small enough for several at once
	ReadAhead     int64 // packets of throttled clients
	HeldQoS0      int64 // QoS 0 messages that wait for older messages
	Events        int64 // client events that wait for the store
	TopicTree     int64
	Users         int64 // users and deleted names, which share the memory of the connections
	Batch         int64 // messages that one kind of work, such as an import, holds at a time
	Bodies        int64 // API requests in flight; decoding them takes several times as much
	Watches       int64 // the console's copies of messages that are not in the log
	File          int64 // a password file that is reloaded; its users take twice as much
	Index         int64 // one memtable of the topic index, which has two
	// Unsent limits the data in the kernel that one socket has not sent yet, or is 0. A container
	// is charged for that memory too.
	Unsent int64

	// Workers limits the goroutines for one kind of slow work, such as handshakes or CONNECTs.
	Workers int
	// Readers limits the sessions that read from the log at the same time.
	Readers int
	// QUIC limits the QUIC connections, whose buffers and goroutines no shortage can shrink.
	QUIC int
	// History limits the refusals, disconnects and actions that a node remembers, each separately.
	History int
	// Answers limits the cached answers of the authentication and authorization servers, each
	// separately.
	Answers int

	// The embedded store.
	Uploads     int64 // replaces Input, because packets can be much larger
	Recent      int64 // the cache of the newest messages
	View        int64 // Pebble's memtables and block cache
	Survey      int64 // the readers whose pending messages one scan of the log finds
	MemoryStore int64 // the whole log, if there is no disk

	// The store on RocketMQ.
	ClusterPacket  int64 // replaces DefaultPacket, because a pull returns many messages at once
	Pending        int64 // messages that RocketMQ has not acknowledged
	PendingChanges int64 // the same for session changes
	Tails          int64 // the cache of the newest messages
	Pulls          int64 // the cache of responses that catching-up sessions share
	SessionView    int64
	RetainedView   int64
	// SessionWorkers replaces Workers for work that waits for the session log. In a storm, all
	// kinds of it reach their limit together, and a CONNECT needs a second goroutine for its will.
	SessionWorkers int
}

// Divide returns the budget for a limit of at least MinLimit.
func Divide(limit int64) Budget {
	// Go's limit is soft, so a tenth stays free for what is allocated during a collection.
	heap := (limit - executable) / 10 * 9
	share := func(divisor, least, most int64) int64 { return min(max(heap/divisor/mib, least), most) * mib }
	b := Budget{
		Heap: heap,

		Output: share(20, 1, 256), CatchUp: share(20, 1, 128), Input: share(12, 2, 256), Packet: share(5, 1, 256),
		DefaultPacket: min(limit/32, 64*mib),
		ReadAhead:     share(64, 1, 64), HeldQoS0: share(64, 1, 64), Events: share(64, 1, 16),
		TopicTree: share(32, 4, 160), Index: share(32, 1, 5), Consumers: share(10, 3, 256), Users: share(4, 8, 1024),
		Workers: int(min(heap/(192<<10), 1<<15)), Readers: int(min(heap/(8*mib), 1<<10)), QUIC: int(heap / (192 << 10)),
		History: int(heap / (64 << 10)), Answers: int(min(heap/(8<<10), 100_000)), File: share(4, 8, 1024),
		Batch: share(32, 1, 8), Bodies: share(8, 4, 16), Watches: share(16, 2, 64),

		Recent: share(32, 1, 16), View: share(16, 3, 12), Survey: share(32, 1, 32), MemoryStore: share(3, 8, 256),

		ClusterPacket: share(64, 1, 4),
		Pending:       share(24, 4, 64), PendingChanges: share(24, 4, 64), Tails: share(32, 1, 64), Pulls: share(32, 1, 32),
		SessionView: share(10, 3, 96), RetainedView: share(24, 3, 64), SessionWorkers: int(min(max(heap/(768<<10), 128), 1<<15)),
	}
	// Four slow uploads of the default size fit, unless a small heap needs the room for the rest.
	b.Uploads = max(b.Input, min((heap-64*mib)/6/mib, 256)*mib)
	if limit <= 1<<30 {
		b.Unsent = limit / 2048
	}
	return b
}
