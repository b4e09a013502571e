package share

import (
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/session/waiting"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// dispatcher owns the cursors of a group, and chooses the member for each message. roundRobin and
// byTopic are separate implementations because one divides the messages into units by offset, and
// the other by topic. Group.mu guards their state.
type dispatcher interface {
	deliverer
	logReader
	unitHolder
	progressKeeper

	isOrdered() bool
}

// deliverer is the part of a dispatcher that tracks the members and their deliveries.
type deliverer interface {
	// joinedLocked is called after a member has joined. It adds any missing cursors for queues.
	joinedLocked(queues []store.Queue)
	// leftLocked is called after a member has left.
	leftLocked()
	// deliverLocked dispatches a live message, or falls back to catch-up if it has to wait.
	deliverLocked(rec *store.Record)
	// liveCursorLocked returns the cursor that rec has to pass, or nil if any message is waiting.
	liveCursorLocked(rec *store.Record) *cursor.Cursor
	// offerLocked offers rec to the members, and moves no cursor. It returns Denied or TooLarge
	// only if there are members, and all of them decline.
	offerLocked(rec *store.Record) Answer
	// ackLocked is called after a delivery has been completed.
	ackLocked(at store.Position)
	// requeueLocked takes back unacknowledged messages, and returns the ones for Group.returned.
	requeueLocked(messages []store.Position) (rest []store.Position)
	// detachLocked implements Groups.Detach.
	detachLocked(at store.Position, client string)
	// adoptLocked implements Groups.Adopt for the last member on a node of a cluster.
	adoptLocked(m Member) bool
	// tickLocked is called periodically, so that the dispatcher can poll detached deliveries.
	tickLocked()
}

// logReader is the part of a dispatcher that catches up from the log.
type logReader interface {
	// wakeLocked is called in each run of the task, before the task reads any message.
	wakeLocked()
	// catchUp dispatches the returned messages and then one page, and reports whether to run again
	// immediately. It blocks on the store, so only the task calls it, without holding the lock.
	catchUp() (again bool)
	// freezeLocked switches all cursors from live delivery to catch-up.
	freezeLocked()
	// isAvailableLocked reports whether the queue of a message is believed to be readable.
	isAvailableLocked(at store.Position) bool
	// markUnavailableLocked suspends the reads from q, and schedules a retry.
	markUnavailableLocked(q store.Queue)
}

// unitHolder is the part of a dispatcher that takes and releases units in a cluster; see part.
type unitHolder interface {
	// beginGenerationLocked makes this node's units start again at their stored cursors, because
	// the group was rewound or created anew. It is called before sh becomes part.share.
	beginGenerationLocked(sh *store.Share)
	// takeUnitsLocked applies each new part.share. It adds the acquired units, if any, to
	// part.units, and picks up the messages that other nodes have returned.
	takeUnitsLocked(taken store.Units, queues []store.Queue)
	// releasableLocked returns the units that this node holds and may release now.
	releasableLocked() store.Units
	// fillReportLocked adds the cursors to a new report, which releases the units in r.Give.
	fillReportLocked(r *store.ShareReport)
	// confirmReportLocked is called when the store has accepted r. An earlier dispatcher may have
	// filled it.
	confirmReportLocked(r *store.ShareReport)
}

// progressKeeper is the part of a dispatcher that exports and moves its cursors.
type progressKeeper interface {
	// slowestCursorsLocked returns the cursor that is furthest behind in each queue.
	slowestCursorsLocked() cursor.List
	// findWaitLocked shows the dispatcher's backlog to s, and sets the cause.
	findWaitLocked(s *waiting.Search)
	// positionsLocked returns the cursor that all units of a standalone node have reached, and the
	// cursors by topic, which may be nil.
	positionsLocked() (lowest []store.Position, byTopic *store.UnitCursors)
	// fillChangeLocked adds the cursors to a standalone node's GroupProgress change.
	fillChangeLocked(ch *store.Change)
	// rewindLocked moves the cursors of a standalone node. It calls skip for each message that
	// it has queued for redelivery, and forgets the message if the result is true.
	rewindLocked(to []store.Position, skip func(store.Position) bool)
	// handOverLocked ends the dispatcher's work, and returns what the other mode needs to continue.
	handOverLocked() progress
}
