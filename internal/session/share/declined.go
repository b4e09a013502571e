package share

import (
	"cmp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// The members of a group can have different permissions and packet size limits. A message that all
// members on this node decline is set aside, so that it neither blocks the others nor is lost. It
// stays outstanding, and is therefore stored with the group's progress. It is dispatched again when
// a member joins or permissions change, and is offered to the other nodes (offers.go). It is
// dropped only when no member at all may receive it, whether connected or offline. A member under
// a ban with purge keeps its messages only for as long as they cannot block the group.

const (
	// maxDeclined limits the messages that are set aside. At the limit, the group waits at the next
	// such message, and its backlog stays in the log.
	maxDeclined = 4096
	// maxDeclinedBytes limits the size of their topics in the same way.
	maxDeclinedBytes = 1 << 20
	// maxDeclinedForQoS0 replaces maxDeclined for a QoS 0 message.
	maxDeclinedForQoS0 = maxDeclined / 2
	// reviewDelay batches the reviews, each of which reads the stored members or writes a report.
	reviewDelay = 50 * time.Millisecond
)

// declinedMessage is a message that no member on this node can receive.
type declinedMessage struct {
	rec       store.Record     // without its payload
	why       drop.Reason      // for the case that nobody else can receive it either
	lineup    uint64           // the lineup that declined it
	refusedBy []uint64         // the lineups of other nodes that declined it
	offer     store.ShareOffer // the unanswered offer, if Ticket is not 0
	settled   bool             // it is about to be removed from the list
	// barrier is the value of part.reports at which this node has read back a report that is newer
	// than the message. It then knows every node that had joined when the message was published.
	barrier int
}

// declined holds the messages that are set aside. Group.mu guards all fields except lineup.
type declined struct {
	// lineup changes whenever the members may have become able to receive more. It starts at a
	// random value, so it is unique in a cluster.
	lineup   atomic.Uint64
	reviewed uint64 // the lineup at the last review

	list  []*declinedMessage // in the order of dispatch
	bytes int

	timerSet, due bool
	notBefore     time.Time // the earliest time to read the stored members again
}

// Reconsider makes the group offer its declined messages again. A member calls it, possibly with
// its own lock held, when its permissions have changed.
func (g *Group) Reconsider() {
	g.declined.lineup.Add(1)
	g.schedule()
}

// declineLocked handles a message that every member of the given lineup has declined. It returns
// false if the message has to wait in the log.
func (g *Group) declineLocked(rec *store.Record, why drop.Reason, lineup uint64) bool {
	d, limit := &g.declined, maxDeclined
	others := g.groups.clustered || g.hasOfflineMembersLocked()
	if !rec.MayWait() { // it is only for connected members, and must leave room for QoS 1 and 2
		others, limit = rec.Offset >= 0 && len(g.part.share.Peers) > 0, maxDeclinedForQoS0
	}
	if !others {
		g.opts.Dropped.Drop(g.name, rec, why)
		return true
	}
	if len(d.list) >= limit || d.bytes >= maxDeclinedBytes {
		return false
	}
	m := &declinedMessage{why: why, lineup: lineup, rec: store.Record{
		Position: rec.Position, Topic: strings.Clone(rec.Topic), QoS: rec.QoS, Queued: rec.Queued, Origin: rec.Origin, Expires: rec.Expires,
		Addresses: rec.Addresses,
	}}
	if g.groups.clustered {
		m.barrier, g.exchange.news = g.part.reports+1, true
		if g.part.report != nil {
			m.barrier++
		}
	}
	d.list = append(d.list, m)
	d.bytes += len(rec.Topic) + rec.Addresses.Size()
	if rec.MayWait() {
		g.outstanding[rec.Position] = struct{}{}
	}
	g.reviewSoonLocked()
	return true
}

// hasOfflineMembersLocked is for a standalone node.
func (g *Group) hasOfflineMembersLocked() bool {
	offline := len(g.stored)
	for _, m := range g.members {
		if _, stored := g.stored[m.ID()]; stored {
			offline--
		}
	}
	return offline > 0
}

// reviewSoonLocked schedules a review, and a report if the other nodes need one.
func (g *Group) reviewSoonLocked() {
	d := &g.declined
	if d.timerSet || g.ended || (len(d.list) == 0 && !g.exchange.news) {
		return
	}
	d.timerSet = true
	time.AfterFunc(reviewDelay, func() {
		g.mu.Lock()
		d.timerSet, d.due = false, true
		g.mu.Unlock()
		g.scheduleSync()
	})
}

// reviewDeclined decides what happens to each declined message. Only the task calls it.
func (g *Group) reviewDeclined() {
	g.mu.Lock()
	d, lineup := &g.declined, g.declined.lineup.Load()
	if !d.due && d.reviewed == lineup {
		g.mu.Unlock()
		return
	}
	g.dirty = g.dirty || (g.groups.clustered && d.reviewed != lineup)
	d.due, d.reviewed = false, lineup
	g.resumed.Store(true)
	g.retryDeclinedLocked(lineup)
	refused, asked := g.offerToPeersLocked()
	report := g.exchange.news
	if time.Now().Before(d.notBefore) {
		refused = nil
		g.reviewSoonLocked()
	}
	g.mu.Unlock()
	if report {
		g.sendReport()
	}
	if len(refused) > 0 {
		g.dropUnreadable(refused, asked, lineup)
	}
}

// retryDeclinedLocked queues the messages that an earlier lineup declined for another dispatch, and
// drops those that have expired.
func (g *Group) retryDeclinedLocked(lineup uint64) {
	var again []store.Position
	now := g.opts.Now().UnixMilli()
	for _, m := range g.declined.list {
		switch {
		case !m.rec.MayWait() && len(g.members) == 0: // the node is leaving the group
			g.dropDeclinedLocked(m, m.why)
		case m.offer.Ticket != 0:
		case m.rec.Expires != 0 && now > m.rec.Expires: // [MQTT-3.3.2-5]
			g.dropDeclinedLocked(m, drop.Expired)
		case m.lineup != lineup && m.rec.MayWait():
			again, m.settled = append(again, m.rec.Position), true
		}
	}
	g.removeSettledLocked()
	if len(again) > 0 {
		g.returned = append(again, g.returned...)
		g.dispatcher.freezeLocked() // live messages would overtake them
		g.scheduleSync()            // without members, they go back to the other nodes
	}
}

// dropUnreadable drops the refused messages that no stored member may read. All connected
// members have declined them, and asked holds the hashes of their client IDs.
func (g *Group) dropUnreadable(refused []*declinedMessage, asked map[uint64]bool, lineup uint64) {
	began := time.Now()
	skipsPurged := g.mayDeclinedBlock()
	readerOf, err := g.opts.StoredReaders(g.name, func(client string) bool {
		return asked[xxhash.Sum64String(client)] || (skipsPurged && g.isPurged(client))
	})
	if err != nil {
		g.opts.Log.Warn("failed to look up the members of a shared subscription; will retry", "group", g.name, "err", err)
		return
	}
	var awaited string
	refused = slices.DeleteFunc(refused, func(m *declinedMessage) bool {
		if !m.rec.MayWait() {
			return false
		}
		reader := readerOf(m.rec.For(g.sub.Filter, func(name string) bool { return readerOf(name) != "" }).Topic)
		awaited = cmp.Or(awaited, reader)
		return reader != ""
	})
	g.mu.Lock()
	defer g.mu.Unlock()
	d := &g.declined
	d.notBefore = time.Now().Add(10 * time.Since(began)) // limits the CPU time in a large group
	if d.lineup.Load() != lineup {
		return
	}
	for _, m := range refused {
		g.dropDeclinedLocked(m, m.why)
	}
	g.removeSettledLocked()
	if len(d.list) >= maxDeclined || d.bytes >= maxDeclinedBytes {
		g.opts.Log.Warn("a shared subscription waits for a member that may read its messages", "group", g.name, "client", awaited,
			"messages", len(d.list), "hint", "connect that client, or delete its session")
	}
}

// mayDeclinedBlock reports whether the group may have to wait at its next declined message.
func (g *Group) mayDeclinedBlock() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.declined.list) >= maxDeclinedForQoS0 || g.declined.bytes >= maxDeclinedBytes
}

// isPurged reports whether a stored member is certainly under a ban with purge.
func (g *Group) isPurged(client string) bool {
	s, err := g.opts.Store.Load(client)
	return err == nil && s != nil && g.opts.IsPurged(client, s.Principal)
}

func (g *Group) dropDeclinedLocked(m *declinedMessage, why drop.Reason) {
	g.opts.Dropped.Drop(g.name, &m.rec, why)
	g.settleLocked(m)
}

// settleLocked ends this node's responsibility for m. removeSettledLocked must follow.
func (g *Group) settleLocked(m *declinedMessage) {
	delete(g.outstanding, m.rec.Position)
	m.settled, g.dirty = true, true
}

func (g *Group) removeSettledLocked() {
	d := &g.declined
	d.list = slices.DeleteFunc(d.list, func(m *declinedMessage) bool {
		if m.settled {
			d.bytes -= len(m.rec.Topic) + m.rec.Addresses.Size()
		}
		return m.settled
	})
}
