package local

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/carrier"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// survey determines which messages are pending, and for whom. A message is pending if a session
// or a shared subscription group has yet to read it, or if it was sent but not acknowledged. It is
// not pending if it has expired, if the reader may not read it, or if it is beyond the queue limit
// of an offline session. The view describes stored sessions and groups, and store.Reader describes
// the connected ones.
//
// The view lags slightly, so a survey may treat a message as pending when it no longer is. It never
// misses a pending message. A survey that omits the oldest messages applies a queue limit too late,
// and the next complete one corrects that.
//
// The stored sessions need not fit into memory. A survey collects readers up to surveyor.maxBytes,
// scans the records for them, and continues with the next readers.
type survey struct {
	kept, segments []*recordList // in the order of their offsets
	end            int64         // the offset after the last list
	// each, if not nil, is called for every reader that has pending messages.
	each func(store.Backlog)
	// eachMessage, if not nil, is called once for every pending message.
	eachMessage  func(h *header, body []byte)
	stop         <-chan struct{} // closing it has the effect of the deadline
	deadline     time.Time       // if set, the records that are unread by then are ignored
	deleting     bool            // the pending messages are about to be deleted too
	omitsRemoved bool            // see dropRemoved
	countsUnread bool            // countUnread may be called afterwards

	lowest     int64   // the lowest offset that any reader has in flight or has yet to read
	largest    ranking // the largest backlogs
	hasRemoved bool    // some consumers are no longer configured
	// unconfirmed is an upper bound on the size of the messages that may already have been
	// acknowledged, without that being recorded.
	unconfirmed int64

	s       *surveyor
	now     int64
	limitOf func(*store.Session) int // see store.Events.QueueLimits
	unread  unreadReaders
	dropped dropTally // only while deleting
	set     *pendingSet
	lookups int64         // the filters in all scans so far
	topics  *topicSummary // nil until it is worth its cost
	newest  int64         // the highest offset at which the backlog of a connected reader begins
}

// surveyor holds the sources from which a survey learns about the readers and their messages.
type surveyor struct {
	view      *sessionView
	topics    *topicIndexes
	now       func() int64
	maxBytes  int64                         // Options.SurveyBytes
	events    atomic.Pointer[store.Events]  // nil before Start
	importing atomic.Pointer[runningImport] // nil unless an import is running
}

// run marks the pending records in the lists of v, and fills in its results.
func (s *surveyor) run(v *survey) error {
	v.s, v.now, v.lowest, v.set = s, s.now(), math.MaxInt64, newPendingSet(v.end)
	v.limitOf = func(*store.Session) int { return 0 }
	if events := s.events.Load(); events != nil && events.QueueLimits != nil {
		v.limitOf = events.QueueLimits()
	}
	err := v.eachReader(v.add)
	if err == nil {
		err = v.scan()
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errPendingScan, err)
	}
	return nil
}

// eachReader calls f for every session and group.
func (v *survey) eachReader(f func(*holder) error) error {
	events := cmp.Or(v.s.events.Load(), &store.Events{})
	visit := func(h *holder) error {
		if err := narrowGroup(h, events); err != nil {
			return err
		}
		return f(h)
	}
	connected := v.connectedReaders(events)
	take := func(who store.Backlog) *holder {
		h := cmp.Or(connected[who], &holder{Backlog: who})
		delete(connected, who)
		return h
	}
	snap := v.s.view.db.NewSnapshot()
	defer snap.Close() //nolint:errcheck // read-only
	groups, err := view.Groups(snap)
	if err != nil {
		return err
	}
	for i := range groups {
		g, h := &groups[i], take(store.Backlog{Recipient: groups[i].Filter, IsGroup: true})
		_, filter, _, err := topic.ParseShare(g.Filter)
		if err != nil {
			return fmt.Errorf("shared subscription %q: %w", g.Filter, err)
		}
		h.connected, h.inflight = true, append(h.inflight, g.Outstanding...)
		v.subscribe(h, offsetIn(g.Cursor, 0), nil, filter)
		if err := visit(h); err != nil {
			return err
		}
	}
	err = view.EachSession(snap, func(sess *store.Session) error {
		h := take(store.Backlog{Recipient: sess.Client})
		h.limit = int64(v.limitOf(sess))
		v.describeSession(h, sess, events)
		return visit(h)
	})
	for who := range connected {
		err = cmp.Or(err, visit(take(who)))
	}
	return err
}

// connectedReaders returns the readers that the view does not describe completely. The keys are
// their empty backlogs.
func (v *survey) connectedReaders(events *store.Events) map[store.Backlog]*holder {
	var readers []store.Reader
	if events.Readers != nil {
		readers = events.Readers()
	}
	if im := v.s.importing.Load(); im != nil {
		readers = append(readers, im.reader)
	}
	all := map[store.Backlog]*holder{}
	for _, r := range readers {
		who := store.Backlog{Recipient: r.Client + r.Group, IsGroup: r.Group != ""}
		h := cmp.Or(all[who], &holder{Backlog: who, connected: true})
		all[who], h.inflight = h, append(h.inflight, r.Pending...)
		v.subscribe(h, r.From.Offset, r.Wants, r.Filters...)
	}
	return all
}

// subscribe makes the messages that match the filters pending for h, starting at an offset. wants
// may be nil.
func (v *survey) subscribe(h *holder, from int64, wants func(*store.Record) bool, filters ...string) {
	v.lowest = min(v.lowest, from)
	if from >= v.end {
		return
	}
	for _, filter := range filters {
		h.claims = append(h.claims, claim{holder: h, filter: filter, from: from, wants: wants})
	}
}

// describeSession adds the messages that are pending for a stored session to h, except for unread
// messages of its shared subscriptions.
func (v *survey) describeSession(h *holder, sess *store.Session, events *store.Events) {
	cursor := offsetIn(sess.Cursor, 0)
	h.connected, h.started = h.connected || sess.Connected, offsetIn(sess.ValidSent2(), -1)
	if at := sess.RemovedAt(); at != 0 {
		v.hasRemoved = true
		if v.omitsRemoved {
			h.until = at
		}
	}
	if imported, ok := sess.Imported(); ok {
		v.subscribe(h, imported.From, nil, imported.Topic)
		if imported.To > 0 { // its carriers may refer to any earlier body
			h.claims = append(h.claims, claim{holder: h, filter: carrier.BodiesOf(imported.Topic)})
		}
	}
	ended := sess.Ended()
	for sub := range sess.Filters() {
		start, _ := ended.BacklogStart(sub.Start, sub.Since)
		from := max(cursor, offsetIn(start, 0))
		switch _, _, shared, _ := topic.ParseShare(sub.Filter); {
		case shared:
		case (sub.QoS == 0 && !v.s.view.hasQueued.Load()) || from >= v.end || !v.topics.mayMatch(sub.Filter):
			v.subscribe(h, from, nil)
		case events.Narrow == nil:
			v.subscribe(h, from, nil, sub.Filter)
		default:
			filters, wants := events.Narrow(sess, sub)
			v.subscribe(h, from, ended.Condition(sess.Client, sub, wants), filters...)
		}
	}
	for _, in := range sess.InflightMessages() {
		if !in.Released {
			h.inflight = append(h.inflight, in.At)
		}
	}
}

// narrowGroup restricts the claims of a group to the messages that one of its members may read.
func narrowGroup(h *holder, events *store.Events) error {
	if !h.IsGroup || len(h.claims) == 0 || events.NarrowGroup == nil {
		return nil
	}
	wants, err := events.NarrowGroup(h.Recipient)
	for i := range h.claims {
		h.claims[i].wants = wants
	}
	return err
}

// add includes a reader in the next scan.
func (v *survey) add(h *holder) error {
	if v.deleting {
		h.missed = v.s.missedRetainedOf(h)
	}
	for _, at := range h.inflight {
		if at.Offset >= 0 {
			v.lowest = min(v.lowest, at.Offset)
		}
	}
	v.set.add(h)
	if v.set.size <= v.s.maxBytes {
		return nil
	}
	v.lookups += int64(len(v.set.interests))
	if err := v.scan(); err != nil || v.topics != nil {
		return err
	}

	// More readers may follow. A summary reads all segments once, so it is made when the scans have
	// cost about as much.
	var size int64
	for _, l := range v.segments {
		size += l.size
	}
	var err error
	if size <= v.lookups*bytesPerLookup {
		v.topics, err = v.summarizeTopics()
	}
	if errors.Is(err, kv.Stop) {
		return nil
	}
	return err
}

// scan marks the messages of the readers that have been added since the last scan.
func (v *survey) scan() error {
	set := v.set
	v.set = newPendingSet(v.end)
	if set.size == 0 {
		return nil
	}
	for _, l := range slices.Concat(v.kept, v.segments) {
		if err := l.markPending(set, v); errors.Is(err, kv.Stop) {
			break
		} else if err != nil {
			return err
		}
	}
	for _, h := range set.holders {
		if err := v.noteUnread(h); err != nil {
			return err
		}
	}
	for _, h := range set.finish() {
		v.largest.add(h.Backlog)
		if v.each != nil {
			v.each(h.Backlog)
		}
		if h.connected {
			v.newest = max(v.newest, h.first)
		}
	}
	return nil
}

func (v *survey) isLate() bool {
	return isClosed(v.stop) || (!v.deadline.IsZero() && time.Now().After(v.deadline))
}

// offsetIn returns the offset that v holds for queue 0, the only queue, or missing if it holds
// none.
func offsetIn(v []store.Position, missing int64) int64 {
	for _, p := range v {
		if p.Queue == 0 {
			return p.Offset
		}
	}
	return missing
}
