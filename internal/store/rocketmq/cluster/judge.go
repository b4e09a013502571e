package cluster

import (
	"cmp"
	"errors"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
)

// A broker is judged by three kinds of requests, each by the same rule. A failed request raises a
// suspicion, a failed probe confirms it, and a success of the same kind ends it. So a broker with a
// full disk does not recover by answering reads, and the errors of one topic never fail a broker.
// Probes repeat until one succeeds, whether or not any client needs the broker.
//
// With Options.RequireSendOK, the status of the stored writes counts too. A broker that stores them
// less durably than configured still serves sessions, subscribers and QoS 0, so it is not failing,
// and the node stays ready. But no publish can be acknowledged, so its topics fail over.
//
// This file has the rules, and neither reads the clock nor sends requests. health.go connects it to
// the rest of the store, and probe.go runs the probes that it asks for.

const (
	// probeInterval is the interval between read or write probes. It delays the end of a failover,
	// but each write probe leaves a record in the registry.
	probeInterval = time.Second
	// failbackDelay is how long a broker has to work before its topics return to it. That gives the
	// readers a head start.
	failbackDelay = probeInterval
	// unreachableAfter is how long a broker may be silent before the operator is told to check its
	// address. A broker that has stopped leaves the broker list within that time.
	unreachableAfter = 3 * time.Second
)

// requestKind is a kind of request that can fail while the other kinds work.
type requestKind int

const (
	// pings ask whether the broker responds at all, even with an error. Any request without a
	// response raises this suspicion, but only a ping ends it.
	pings requestKind = iota
	reads
	writes
	requestKinds
)

// state is the verdict on a broker.
type state int32

const (
	up state = iota
	// A request has failed, which may be due to its topic or its connection.
	suspected
	// The broker responds, but a read or write probe has failed.
	refusing
	// A ping has confirmed that the broker does not respond. Requests fail immediately, so that
	// they neither occupy workers nor pile up in a hung broker, which would execute them later.
	down
	// The broker accepted no messages for QueueFailover, so its topics use other brokers.
	failedOver
	downAndFailedOver
	// The broker has failed over and works again. Its topics return after failbackDelay.
	recovering
)

func (s state) isDown() bool { return s == down || s == downAndFailedOver }

func (s state) isFailedOver() bool {
	return s == failedOver || s == downAndFailedOver || s == recovering
}

// errNoProbe means that a broker has no system topic that this node may use.
var errNoProbe = errors.New("the broker cannot be probed")

// judge holds all that a node knows about the health of one broker.
type judge struct {
	failover time.Duration // Options.QueueFailover
	of       [requestKinds]evidence

	missedAt time.Time // when a request last got no response
	movedAt  time.Time // when the address of the master last changed
	failedAt time.Time // zero unless the broker has failed over
	reviewAt time.Time // when to consider the end of that failover

	status     remoting.SendStatus // of the last stored write; SendOK if that is unknown
	notOKSince time.Time           // when a write first had another status after the last SEND_OK
}

func (j *judge) state() state {
	isDown := j.of[pings].probeErr != nil
	hasFailed := !j.failedAt.IsZero()
	switch {
	case hasFailed && isDown:
		return downAndFailedOver
	case hasFailed && j.worksAgain():
		return recovering
	case hasFailed:
		return failedOver
	case isDown:
		return down
	case j.refusal() != nil:
		return refusing
	case j.of[pings].isSuspected(), j.of[reads].isSuspected(), j.of[writes].isSuspected():
		return suspected
	}
	return up
}

// worksAgain reports whether nothing speaks against a broker that has failed over. A suspicion that
// no probe has confirmed may be due to one topic, so any write since the failover outweighs it.
func (j *judge) worksAgain() bool {
	w := &j.of[writes]
	hasWritten := w.probeErr == nil && w.succeededAt.After(j.failedAt)
	return !j.of[pings].isSuspected() && (!w.isSuspected() || hasWritten) && j.status == remoting.SendOK
}

// noteStatus records the status of a write that has succeeded. It reports whether the broker has
// withheld SEND_OK for so long that it should fail over.
func (j *judge) noteStatus(status remoting.SendStatus, now time.Time) (isOverdue bool) {
	if status == remoting.SendOK {
		if j.status != remoting.SendOK {
			j.of[writes].recoveredAt = now
		}
		j.status, j.notOKSince = status, time.Time{}
		return false
	}

	j.status, j.notOKSince = status, earliest(j.notOKSince, now)
	j.verify(writes, now)
	return now.Sub(j.notOKSince) >= j.failover && !j.state().isFailedOver()
}

// noteFailure records that a read or a write has failed.
func (j *judge) noteFailure(kind requestKind, now time.Time) {
	if e := &j.of[kind]; !e.isSuspected() {
		e.suspectedAt = now
	}
	j.verify(kind, now)
}

// noteSilence records that a request of any kind got no response.
func (j *judge) noteSilence(now time.Time) {
	j.missedAt = now
	if e := &j.of[pings]; !e.isSuspected() {
		e.suspectedAt = now
		// A ping in flight may fail with the same connection, so only a new one can confirm this.
		e.schedule(now.Add(RetryDelay))
	}
}

// noteNewMaster discards what pings have found out about the previous address.
func (j *judge) noteNewMaster(isFirst bool, now time.Time) {
	if !isFirst {
		j.movedAt = now
	}

	e := &j.of[pings]
	e.succeededAt = time.Time{}
	e.endOutage(now)
	if e.isProbing() {
		e.schedule(now.Add(RetryDelay))
	}
}

// failOver records that the producer has given up on the broker.
func (j *judge) failOver(now time.Time) {
	j.failedAt = now
	j.reviewAt = now.Add(probeInterval)
	j.noteFailure(writes, now)
}

// verify makes sure that requests of one kind are made until one of them succeeds.
func (j *judge) verify(kind requestKind, now time.Time) {
	switch e := &j.of[kind]; {
	case e.isProbing():
	case kind == pings:
		e.schedule(now)
	default:
		e.wantedAt = now
		e.schedule(now.Add(min(j.probeAfter(), RetryDelay)))
	}
}

// probeAfter returns how long reads or writes may go without a success before they are probed. It
// is a small part of QueueFailover, so that several probes precede the decision to fail over.
func (j *judge) probeAfter() time.Duration { return min(j.failover/4, maxSilence) }

// nextTick returns when tick has to be called, or the zero time if there is nothing to do.
func (j *judge) nextTick() time.Time {
	next := j.reviewAt
	for kind := range requestKinds {
		next = earliest(next, j.of[kind].probeAt)
	}
	return next
}

// probe identifies a request that the judge has asked for.
type probe struct {
	kind      requestKind
	startedAt time.Time
}

// tick ends a failover if it is time to, and returns the probes to start. The result of each must
// be passed to noteProbe.
func (j *judge) tick(now time.Time) (start []probe) {
	if isDue(j.reviewAt, now) {
		j.review(now)
	}

	for kind := range requestKinds {
		e := &j.of[kind]
		if !isDue(e.probeAt, now) {
			continue
		}
		e.probeAt = time.Time{}

		needsSuccess := e.isSuspected() || e.succeededAt.Before(e.wantedAt) || (kind == writes && j.status != remoting.SendOK)
		isQuiet := now.Sub(e.succeededAt) >= j.probeAfter()
		if kind == pings || (needsSuccess && isQuiet) {
			e.startedAt = now
			start = append(start, probe{kind, now})
		} else if needsSuccess { // A write probe leaves a record, so the work may try first.
			j.probeLater(e, now)
		}
	}
	return start
}

func (j *judge) probeLater(e *evidence, now time.Time) {
	e.schedule(now.Add(min(j.probeAfter(), probeInterval)))
}

func (j *judge) review(now time.Time) {
	workingFor := min(now.Sub(j.failedAt), now.Sub(j.of[pings].recoveredAt), now.Sub(j.of[writes].recoveredAt))
	if j.state() == recovering && workingFor >= failbackDelay {
		j.failedAt, j.reviewAt = time.Time{}, time.Time{}
	} else {
		j.reviewAt = now.Add(probeInterval)
	}
}

// noteProbe records the result of a probe. It returns false if the probe has become obsolete.
func (j *judge) noteProbe(p probe, err error, now time.Time) (counted bool) {
	e := &j.of[p.kind]
	if !e.startedAt.Equal(p.startedAt) {
		return false
	}
	e.startedAt = time.Time{}

	if p.kind == pings {
		j.notePing(err, now)
		return true
	}

	// Like any read or write, the probe has already been noted as a success or a failure.
	switch {
	case errors.Is(err, errNoProbe): // Only the work can tell, so it has to try again.
		e.suspectedAt, e.wantedAt = time.Time{}, time.Time{}
		e.probeErr = nil
	case !e.succeededAt.Before(p.startedAt): // A success during the probe is newer evidence.
	case e.isSuspected() && !IsBusy(err):
		e.probeErr = err
	}
	// A status must not outlive the writes that could end it, for example on a lost broker.
	if p.kind == writes && !e.succeededAt.After(p.startedAt) && err != nil && !IsBusy(err) {
		j.status = remoting.SendOK
	}
	j.probeLater(e, now)
	return true
}

func (j *judge) notePing(err error, now time.Time) {
	e := &j.of[pings]
	if err == nil {
		e.succeed(now)
		return
	}

	if e.isSuspected() {
		e.probeErr = err
		e.schedule(now.Add(RetryDelay))
		// Other nodes compare reads and writes, so an idle node has to try them too.
		j.verify(reads, now)
		j.verify(writes, now)
	}
	j.noteSilence(now)
}

// refusal returns the error with which a probe has confirmed that writes or reads fail, or nil.
func (j *judge) refusal() error { return cmp.Or(j.of[writes].probeErr, j.of[reads].probeErr) }

// isAnswering reports whether the broker is known to respond at its current address.
func (j *judge) isAnswering() bool {
	return !j.of[pings].succeededAt.IsZero() && !j.of[pings].isSuspected()
}

// isUnreachable reports whether the failure of a ping casts doubt on the broker's address.
func (j *judge) isUnreachable(now time.Time) bool {
	e := &j.of[pings]
	return e.succeededAt.IsZero() || now.Sub(e.suspectedAt) >= unreachableAfter
}

// shouldFailOver reports whether the broker, rather than a topic, is to blame for a message that
// has timed out.
func (j *judge) shouldFailOver(now time.Time) bool {
	// The limit is well above probeAfter, so a working broker has stored a probe by then. It is
	// below QueueFailover, because the last success can be slightly later than the message.
	hasStoppedWriting := now.Sub(j.of[writes].succeededAt) >= j.failover*3/4
	s := j.state()
	return !s.isFailedOver() && (s.isDown() || hasStoppedWriting)
}

// isReady reports whether the node can count on the broker for new messages. They are retried for
// QueueFailover, so a shorter failure only delays them.
func (j *judge) isReady(now time.Time) bool {
	w := &j.of[writes]
	return !j.state().isFailedOver() && (w.probeErr == nil || now.Sub(w.failingSince()) < j.failover)
}

// summary returns the fields of Health.
func (j *judge) summary(now time.Time) (failingSince, workedAt time.Time) {
	workedAt = now
	for _, e := range []*evidence{&j.of[reads], &j.of[writes]} {
		// A topic that always fails must not make an idle broker look as if it were failing.
		if e.probeErr != nil || j.of[pings].isSuspected() {
			failingSince = earliest(failingSince, e.failingSince())
		}
		if e.succeededAt.Before(workedAt) {
			workedAt = e.succeededAt
		}
	}
	return failingSince, workedAt
}
