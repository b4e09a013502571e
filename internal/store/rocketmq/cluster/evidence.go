package cluster

import "time"

// evidence is what a judge knows about one kind of request. A zero time means "never".
type evidence struct {
	succeededAt time.Time
	suspectedAt time.Time // when the first request failed after the last success
	probeErr    error     // the error of the probe that has confirmed the suspicion
	recoveredAt time.Time // when a confirmed suspicion last ended

	wantedAt  time.Time // probes continue until a request has succeeded after this time
	probeAt   time.Time // when the next probe is due
	startedAt time.Time // when the probe in flight began
}

func (e *evidence) isSuspected() bool { return !e.suspectedAt.IsZero() }

func (e *evidence) isProbing() bool { return !e.probeAt.IsZero() || !e.startedAt.IsZero() }

// schedule sets the time of the next probe, and makes any probe in flight obsolete.
func (e *evidence) schedule(at time.Time) {
	e.probeAt = at
	e.startedAt = time.Time{}
}

func (e *evidence) succeed(now time.Time) {
	e.succeededAt = now
	e.suspectedAt = time.Time{}
	e.endOutage(now)
}

func (e *evidence) endOutage(now time.Time) {
	if e.probeErr != nil {
		e.probeErr = nil
		e.recoveredAt = now
	}
}

// failingSince returns when the requests stopped working, or the zero time if they do work. The
// first failure may have taken a timeout to show.
func (e *evidence) failingSince() time.Time {
	if !e.isSuspected() {
		return time.Time{}
	}
	if began := e.suspectedAt.Add(-maxSilence); began.After(e.succeededAt) {
		return began
	}
	return e.succeededAt
}

// earliest returns the earlier of two times, where the zero time means "never".
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || (!b.IsZero() && b.Before(a)) {
		return b
	}
	return a
}

func isDue(at, now time.Time) bool { return !at.IsZero() && !at.After(now) }
