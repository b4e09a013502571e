package metrics

import "time"

// Snapshot holds the values of all metrics at one moment. Counters start at zero when the process
// starts. Every label value has its own field, so no client or topic can add a series.
type Snapshot struct {
	Connections Connections
	Sessions    Sessions
	Logins      Logins
	Permissions HookResponses // responses of the authorization server
	Bans        int64         // active bans
	In, Out     Traffic
	Delayed     Delayed
	TopicTree   TopicTree
	Dropped     Drops
	Rejected    Rejections
	Store       *Store    // nil with store=rocketmq
	RocketMQ    *RocketMQ // nil with store=embedded
	Events      *Events   // nil if client events are disabled

	Bridges map[string]*Bridge // by configured name

	SurvivesPowerLoss bool // acknowledged messages survive a power loss
	Failed            bool // the store has failed and accepts no more writes

	LogDropped     int64 // log lines dropped because their reader stalled
	MemoryPressure int64 // a memory.Level
}

// MessagesDropped returns the number of messages that did not reach a receiver, counted once per
// receiver. It excludes Drops.NotRetained, because those messages were delivered, and Drops.Denied,
// because those were not meant for the receiver.
func (s *Snapshot) MessagesDropped() int64 {
	d := &s.Dropped
	return d.Full + d.Expired + d.TooLarge + d.SharedGone + d.QueueLimit + d.NoReader + d.Unprintable + d.NoSpace
}

// RetainedMessages returns the number of retained messages in either store.
func (s *Snapshot) RetainedMessages() int64 {
	switch {
	case s.RocketMQ != nil:
		return s.RocketMQ.Retained.Messages
	case s.Store != nil:
		return s.Store.Retained
	}
	return 0
}

// TopicTree holds the size of the console's topic tree.
type TopicTree struct{ Topics, Bytes, Evicted int64 }

// Connections holds the metrics of network connections.
type Connections struct {
	Open, Limit        int
	Accepted, Connects int64
	Refused            Refusals
	Closed             Closings
	AcceptErrors       int64
	QueuedBytes        int64 // waiting to be written
	PartialBytes       int64 // read but not yet processed
	Discarded          int64 // packets for connections that were closing
	Throttled          int64 // publishes delayed by a rate limit
}

// Logins counts successful authentications by method, and clients that were told to retry.
type Logins struct {
	File, Token, HTTP, Signature, Certificate, Anonymous int64

	Busy, Unavailable int64
}

// HookResponses counts the responses of an HTTP hook server.
type HookResponses struct{ Allowed, Denied, Ignored, Unavailable int64 }

// Refusals counts refused connections by reason.
type Refusals struct{ Limit, Handshake, Login, Protocol, Quota, Unsupported, Unavailable int64 }

// Closings counts the connections that the broker closed, by reason.
type Closings struct{ Slow, Timeout, Protocol, TakenOver int64 }

// Sessions holds the metrics of client sessions.
type Sessions struct {
	Connected              int64
	Stored, Offline        int64 // persistent sessions, and how many of them have no connection
	Subscriptions, Filters int64
	Shared                 int64 // shared subscription groups
	Sending, Receiving     int64 // messages in flight
	Behind                 int64 // sessions and groups that are catching up
	FurthestBehind         int64 // the largest lag, in offsets
	CatchUps               int64 // switches from live delivery to catch-up
	MissedOffsets          int64
	// bytes of maxCatchUpBytes in use, and how often a session waited for room
	CatchUpBytes, BudgetWaits int64
}

// Traffic counts the MQTT traffic in one direction.
type Traffic struct {
	Bytes    int64 // of all packets
	Packets  int64
	Messages [3]int64 // by QoS
	Payload  [3]int64 // bytes by QoS
	Acks     Acks
}

// Acks counts acknowledgment packets by type.
type Acks struct{ Puback, Pubrec, Pubrel, Pubcomp int64 }

// Drops counts dropped messages by reason, once per receiver.
type Drops struct{ Full, Expired, TooLarge, SharedGone, NotRetained, QueueLimit, NoReader, Unprintable, Denied, NoSpace int64 }

// Rejections counts refused publishes by reason.
type Rejections struct{ Topic, Denied, Retain, Full, TooLarge, Quota, Failed, Throttled, Delayed int64 }

// Events counts client event messages by outcome.
type Events struct{ Stored, Full, Refused int64 }

// Store holds the metrics of the embedded log.
type Store struct {
	Append, Sync                                Histogram // seconds
	Batch                                       Histogram // records
	WrittenBytes                                int64
	Waits                                       int64
	FirstOffset, NextOffset                     int64
	Segments, Bytes                             int64
	Oldest                                      time.Time
	DroppedSegments                             int64
	DroppedBytes                                int64
	FreedSegments                               int64
	LostMessages                                int64
	IndexBytes, IndexBackfilled, IndexEvictions int64
	Kept, KeptBytes                             int64 // pending messages kept from deleted segments
	DiskFree, DiskReserve                       int64
	Full                                        bool
	Retained, RetainedBytes                     int64
}

// RocketMQ holds the metrics of the RocketMQ store. The comments give the unit of each counter, and
// the help texts in rocketmq.go give its meaning.
type RocketMQ struct {
	Unavailable bool // RocketMQ is not accepting publishes

	Appended, Sends, Resent int64 // messages, requests, requests
	Refused, DroppedQoS0    int64 // messages
	NotOK, Moved            int64 // messages
	LMQLeftOut              int64 // LMQs that a message was not added to
	DispatchWaits           int64
	LMQNotMoved             int64 // LMQ offsets that were not advanced

	Read, Duplicates, Foreign, Unreadable int64 // messages
	Discarded                             int64 // messages
	IndexBytes, IndexBackfilled           int64
	Truncations                           int64 // truncated queues
	Expired, Skipped                      int64 // offsets
	Shared, IndexHalved                   int64 // pulls, evictions
	Paused                                int64 // process pauses

	RouteErrors, BrokersFailed  int64
	TopicsCreated, TopicsDenied int64
	NotRegistered               int64 // invalid messages in the topic registry
	Forgotten                   int64 // topics that are no longer looked up

	Sessions SessionLog
	Retained Retained

	NotRetained, RetainedUnread int64 // messages, queues

	Lost             int64 // connections
	NoRoom, TimedOut int64 // requests
	Stray, Requested int64 // unmatched responses, requests from brokers
}

// SessionLog holds the metrics of the session log, which all nodes share.
type SessionLog struct {
	Forks                                int64 // sessions
	Resets, SnapshotsLoaded              int64 // counted per queue
	Read, Rejected, Unreadable, Appended int64 // records
	Taken, Waited                        int64 // sessions lost to other nodes, forced takeovers
	// times that this node fenced another node, times that it was fenced
	Fences, Fenced int64
	Refused        int64 // session changes
	WillsDropped   int64
}

// Retained holds the metrics of the retained messages that all nodes share, and of their log.
type Retained struct {
	Messages, Bytes                        int64 // current totals
	Read, Older, Unreadable, Late, Renewed int64 // records
}

// Histogram counts the observations up to each bound. Counts is cumulative and has one more entry
// than Bounds. Its last entry is the total.
type Histogram struct {
	Bounds []float64
	Counts []uint64
	Sum    float64
}
