package sessionlog

import (
	"errors"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// This file models how nodes publish the wills that PendingWills returns. It follows
// store/rocketmq/sessions/will.go, but writes to a simulated message log. sim_willoracle_test.go
// checks the results.

const (
	simTopics   = 2               // number of queues in the message log
	simMessages = store.Queue(20) // the first of those queues

	// simDeadline is the time allowed for sending a will, counted from before its claim and
	// excluding pauses (Options.QueueFailover).
	simDeadline = 10 * time.Second
	simSendLate = 5 * time.Second // maximum delay of a message whose sender has stopped waiting
	// simLateKeys is how long readers remember the key of a message that is marked as resent.
	simLateKeys  = 20 * time.Second
	simClockSkew = time.Minute
	// a longer pause closes the gate (package pulse), which blocks sends
	simPauseLimit = 3 * time.Second
	// simGrace is the time for clients to reconnect after their node shuts down
	// (session.Options.WillGrace).
	simGrace       = 4 * time.Second
	simCrashGrace  = 10 * time.Second // Timers.WillGrace; longer than it takes to fence a node
	simGateTimeout = 5 * time.Second  // how long the closed gate waits for an unreachable queue
)

// simMessage is one message in the message log.
type simMessage struct {
	will   *simWill
	resent bool  // the message is marked as resent
	after  int64 // an earlier attempt would be at or above this offset
	at     time.Time
}

// simLateSend is a message that may still be stored although its sender has stopped waiting.
type simLateSend struct {
	m     simMessage
	queue store.Queue
	since time.Time
}

// simSending is a will that a node is in the process of publishing.
type simSending struct {
	n        *simNode
	by       *Core
	will     *simWill
	write    simWrite
	claim    Claim
	resend   bool          // the message may already be in the log
	deadline time.Duration // measured by simNode.elapsed
	// unsure means that this node or an earlier claimant has sent the will, with an unknown result.
	unsure bool

	pausedTotal time.Duration // value of simNode.pausedTotal before the claim
}

// pause suspends a process for d.
func (n *simNode) pause(d time.Duration) {
	from, to := n.s.now, n.s.now.Add(d)
	if d > simPauseLimit || n.woke.After(from) {
		if n.woke.After(from) {
			from = n.woke
		}
		n.pausedTotal += to.Sub(from)
		n.woke = to
	}
	n.pausedUntil = to
}

// elapsed returns the process's running time, excluding long pauses.
func (n *simNode) elapsed() time.Duration { return n.s.now.Sub(simEpoch) - n.pausedTotal }

// gateOpen reports whether the gate (package pulse) lets the node send messages. The gate is open
// if the node has caught up with the session log since its last long pause.
func (n *simNode) gateOpen() bool {
	if !n.awake() {
		return false
	}
	for q := range simQueues {
		withinTimeout := n.s.now.Sub(n.woke) < simGateTimeout
		if n.c.CaughtUpAt(q).Before(n.woke) && (withinTimeout || !n.unreachable[q]) {
			return false
		}
	}
	return true
}

// inGrace reports whether the node is still in the grace period after its startup, as the session
// manager does.
func (n *simNode) inGrace() bool { return n.s.now.Sub(n.started) < simGrace }

// sweep makes a node start to publish the wills that it is responsible for.
func (n *simNode) sweep() {
	for _, conn := range n.conns {
		if conn != nil && conn.state == simLive && !conn.announced {
			conn.announceBirth()
		}
	}
	for from := ""; ; {
		list, next, err := n.c.PendingWills(n.s.now, from, 3)
		if err != nil {
			n.s.failf("node %d: PendingWills failed: %v", n.slot, err)
		}
		for _, o := range list {
			if o.Stopped && n.inGrace() {
				continue
			}
			n.publishWill(n.s.willOf(o.Will))
		}
		from = next
		if from == "" {
			return
		}
	}
}

// announceBirth models session.Client.publishEarlierWills. The connection publishes "online" once
// the client's earlier connections have no pending wills.
func (conn *simConn) announceBirth() {
	n, c := conn.n, conn.client
	if conn.online {
		return
	}
	pending, err := n.c.EarlierWills(c.name)
	if n.isRereading(c.q, err) {
		return
	}
	if len(pending) == 0 {
		c.noteBirth(conn)
	} else if !pending[0].Busy {
		n.publishWill(n.s.willOf(pending[0].Will))
	}
}

func (n *simNode) publishWill(w *simWill) {
	if n.sending[w.id] != nil {
		return
	}
	before, _, ok, err := n.c.WillStatus(w.client.name, uint64(w.id))
	if n.isRereading(w.client.q, err) || !ok {
		return
	}
	x := &simSending{n: n, by: n.c, will: w, resend: before.Since != 0}
	n.sending[w.id] = x
	if x.resend {
		if n.s.findWill(w, before) {
			x.issueRemoval()
			x.markSent()
			return
		}
		x.claim, x.unsure = before, true
	} else {
		x.claim = n.s.newClaim()
	}
	x.deadline, x.pausedTotal = n.elapsed()+simDeadline, n.pausedTotal
	x.issueRemoval()
	n.s.note(stepClaim, n.slot, w.client.q, w.client.name, w.id, int64(bit(x.resend)))
	n.c.ClaimWill(w.client.name, uint64(w.id), before, x.claim, x)
}

// issueRemoval tells the oracle that the will is about to be removed from its session, if it is
// still there.
func (x *simSending) issueRemoval() {
	x.write = x.n.s.write(x.n)
	x.write.removesWill = x.will.id
	if r := &x.will.client.regs[regWill]; r.allows(x.will.id) {
		r.issue(x.write, 0)
	}
}

// newClaim picks a queue and an offset at or slightly below its end, because a node's knowledge of
// the end may be outdated.
func (s *sim) newClaim() Claim {
	q := s.rng.IntN(simTopics)
	end := int64(len(s.messages[q]))
	return Claim{
		At: store.Position{Queue: simMessages + store.Queue(q), Offset: end - s.rng.Int64N(min(end, 3)+1)}, Since: s.now.UnixMilli(),
	}
}

// findWill reports whether a will's message is stored where the claim says it would be.
func (s *sim) findWill(w *simWill, c Claim) bool {
	latest := time.UnixMilli(c.Since).Add(simDeadline + 2*simClockSkew)
	for _, m := range s.messages[c.At.Queue-simMessages][c.At.Offset:] {
		if m.at.After(latest) {
			return false
		}
		if m.will == w {
			return true
		}
	}
	return false
}

// Appended implements store.Completion for the claim.
func (x *simSending) Appended(_ uint64, _ store.Position, err error) {
	n, w := x.n, x.will
	if !n.up || n.c != x.by {
		return // the process has ended
	}
	if n.sending[w.id] != x {
		n.s.failf("node %d: the claim of will %d for %s completed twice", n.slot, w.id, w.client.name)
	}
	if err != nil && !errors.Is(err, store.ErrUnavailable) {
		n.s.failf("node %d: a claim failed: %v", n.slot, err)
	}
	got, mine, ok, failed := n.c.WillStatus(w.client.name, uint64(w.id))
	if n.isRereading(w.client.q, failed) || err != nil || !ok || !mine || got != x.claim || n.elapsed() >= x.deadline {
		delete(n.sending, w.id)
		return
	}
	w.leftSession(n, x.write)
	n.outbox = append(n.outbox, x)
}

// sendWill makes a node send a will. Unless calm is true, the send may be paused, lost, delayed or
// left with an unknown result.
func (n *simNode) sendWill(calm bool) {
	if len(n.outbox) == 0 || !n.gateOpen() {
		return
	}
	s, x := n.s, n.outbox[0]
	if n.elapsed() >= x.deadline {
		x.giveUp()
		return
	}
	if !calm && s.oneIn(s.odds.stopped) {
		d := time.Duration(s.rng.IntN(60000)) * time.Millisecond
		s.note(stepPause, n.slot, 0, "", d.Milliseconds())
		n.pause(d)
		return
	}
	m := x.message()
	switch {
	case calm:
	case s.oneIn(s.odds.lost):
		x.resend, x.unsure = true, true
		return
	case s.oneIn(s.odds.unsure):
		x.resend, x.unsure = true, true
		s.storeMessage(&m)
		return
	case s.oneIn(s.odds.late):
		x.resend, x.unsure = true, true
		s.lateSends = append(s.lateSends, m)
		return
	}
	n.outbox = n.outbox[1:]
	s.storeMessage(&m)
	x.markSent()
}

// message returns the message for the current attempt to send the will.
func (x *simSending) message() simLateSend {
	if x.pausedTotal != x.n.pausedTotal { // another node may have sent the will during the pause
		x.resend, x.unsure = true, true
	}
	return simLateSend{simMessage{will: x.will, resent: x.resend, after: x.claim.At.Offset}, x.claim.At.Queue, x.n.s.now}
}

// giveUp abandons a will that could not be sent in time.
func (x *simSending) giveUp() {
	n, w := x.n, x.will
	n.outbox = n.outbox[1:]
	delete(n.sending, w.id)
	if !x.unsure {
		n.s.count.released++
		n.c.ReleaseWill(w.client.name, uint64(w.id), x.claim, nil)
	}
}

// markSent records in the session log that the will message has been stored.
func (x *simSending) markSent() {
	x.n.c.WillSent(x.will.client.name, uint64(x.will.id), store.ErrorFunc(x.onMarkedSent))
}

// onMarkedSent is the completion of a WillSent call.
func (x *simSending) onMarkedSent(err error) {
	if !x.n.up || x.n.c != x.by {
		return // the process has ended
	}
	if x.n.sending[x.will.id] != x || (err != nil && !errors.Is(err, store.ErrUnavailable)) {
		x.n.s.failf("node %d: WillSent for will %d completed twice or failed: %v", x.n.slot, x.will.id, err)
	}
	delete(x.n.sending, x.will.id)
	if err == nil {
		x.will.leftSession(x.n, x.write)
	}
}

// storeMessage stores a message in the message log, and decides whether readers recognize it as a
// duplicate.
func (s *sim) storeMessage(l *simLateSend) {
	list := &s.messages[l.queue-simMessages]
	m := l.m
	m.at = s.now
	duplicate := slices.ContainsFunc((*list)[min(m.after, int64(len(*list))):],
		func(o simMessage) bool { return o.will == m.will && m.resent }) ||
		slices.ContainsFunc(*list, func(o simMessage) bool { return o.will == m.will && o.resent && s.now.Sub(o.at) < simLateKeys })
	*list = append(*list, m)
	s.note(stepMessage, -1, m.will.client.q, m.will.client.name, m.will.id, int64(bit(m.resent)), int64(bit(duplicate)))
	if duplicate {
		s.count.duplicates++
		return
	}
	m.will.publishedOnce()
}

// deliverLateSend stores or discards one delayed message.
func (s *sim) deliverLateSend() {
	if len(s.lateSends) == 0 {
		return
	}
	i := s.rng.IntN(len(s.lateSends))
	l := s.lateSends[i]
	s.lateSends = slices.Delete(s.lateSends, i, i+1)
	if s.now.Sub(l.since) < simSendLate && s.rng.IntN(3) > 0 {
		s.storeMessage(&l)
	}
}

// loseWills abandons the wills that a crashing process was sending. Some of their messages may
// still arrive.
func (n *simNode) loseWills() {
	for _, x := range n.outbox {
		if n.gateOpen() && n.elapsed() < x.deadline && n.s.rng.IntN(3) == 0 {
			n.s.lateSends = append(n.s.lateSends, x.message())
		}
	}
}

// sendAllWills lets all nodes publish their pending wills without faults.
func (s *sim) sendAllWills() {
	for _, n := range s.nodes {
		n.sweep()
	}
	s.drain()
	for _, n := range s.nodes {
		for len(n.outbox) > 0 && n.gateOpen() {
			n.sendWill(true)
		}
	}
	s.drain()
}
