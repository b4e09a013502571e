package sessions

import (
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/sessionlog"
)

// A node's system clock is wrong if it agrees with no broker, and at least as many live nodes agree
// with the brokers as with it, counting itself. The nodes have a vote because a broker's clock can
// be wrong too, and that must not stop a cluster.

// clockJudge decides whether this node's system clock is wrong, and which time the node uses. It
// has no clock, lock or I/O.
type clockJudge struct {
	// votingTime is how long it takes to hear every live node. A part of the votes could give the
	// opposite result.
	votingTime   time.Duration
	currentSince time.Time // since when the readings have been current; zero if they are not

	// witnesses lists the nodes that agree with the brokers, but only if the system clock is wrong.
	// ahead is then its error.
	witnesses []uint64
	ahead     time.Duration
}

// returnMargin keeps a clock that drifts across the limit from making its node leave many times.
const returnMargin = 5 * time.Second

// agreesWithAny reports whether t differs from one of the others by at most the tolerance.
func agreesWithAny(t time.Time, tolerance time.Duration, others ...time.Time) bool {
	return slices.ContainsFunc(others, func(other time.Time) bool { return t.Sub(other).Abs() <= tolerance })
}

// step compares the system clock with the others. It returns the time that the node should use, or
// the zero time if that cannot be decided yet.
func (j *clockJudge) step(system, inUse time.Time, others sessionlog.Clocks, now time.Time) time.Time {
	if !others.Current {
		j.currentSince = time.Time{}
	} else if j.currentSince.IsZero() {
		j.currentSince = now
	}
	hasAllVotes := others.Current && now.Sub(j.currentSince) >= j.votingTime

	wasWrong, tolerance := j.witnesses != nil, cluster.MaxClockSkew
	if wasWrong {
		tolerance -= returnMargin
	}
	witnesses, supporters := countVotes(system, tolerance, others)
	isConfirmed := agreesWithAny(system, tolerance, others.Brokers...)
	isWrong := !isConfirmed && len(witnesses) >= supporters

	// A node that has left writes no heartbeats, so its readings are never current. They can only
	// keep it out or let it return, which is safe because it still has the brokers' time.
	if !isWrong {
		j.witnesses = nil
	} else if hasAllVotes || wasWrong {
		j.witnesses, j.ahead = witnesses, system.Sub(others.Nodes[witnesses[0]])
	}

	// Without a supporter, even the last node has no reason to give up a time that brokers confirm.
	isDoubtful := isWrong || supporters == 1
	switch {
	case others.Current && isConfirmed: // No vote could overrule a broker, so do not wait for any.
		return system
	case !hasAllVotes:
		return time.Time{}
	case isDoubtful && agreesWithAny(inUse, cluster.MaxClockSkew, others.Brokers...):
		return inUse
	case isWrong:
		return others.Nodes[witnesses[0]]
	}
	return system
}

// countVotes returns the other nodes that agree with a broker, and the number of nodes that agree
// with the system clock. That number includes this node, so a clock is never outvoted without a
// witness.
func countVotes(system time.Time, tolerance time.Duration, others sessionlog.Clocks) (witnesses []uint64, supporters int) {
	supporters = 1
	for process, t := range others.Nodes {
		if agreesWithAny(t, cluster.MaxClockSkew, others.Brokers...) {
			witnesses = append(witnesses, process)
		}
		if agreesWithAny(system, tolerance, t) {
			supporters++
		}
	}
	return witnesses, supporters
}
