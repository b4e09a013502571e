package sessionlog

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// simTrace keeps the most recent steps. They are formatted only when a failure is printed.
type simTrace struct {
	ring [8192]simEvent
	n    int
}

type simEvent struct {
	at   time.Duration // time since the start of the simulation
	step int
	what string
	node int // -1 if no node is involved
	q    int
	name string
	args [5]int64
}

// The descriptions of trace entries. The brackets name an entry's arguments, in order.
const (
	stepStored     = "stored [kind offset base writer number]"
	stepTruncate   = "log is truncated [to from]"
	stepTrim       = "old records are rewritten and trimmed"
	stepRead       = "reads [from to end]"
	stepBegin      = "reaches the end of the queue"
	stepRebuild    = "rebuilds its view [from lost]"
	stepJump       = "jumps to another offset [offset status]"
	stepStart      = "starts [with its disk, as 04ad1fd]"
	stepCrash      = "crashes [writes late]"
	stepStop       = "shuts down and closes its connections"
	stepLeave      = "leaves"
	stepPause      = "pauses [ms]"
	stepDisconnect = "loses its connection to the queue"
	stepReconnect  = "regains its connection to the queue"
	stepConnect    = "connect [clean principal]"
	stepAnnounce   = "announce [principal]"
	stepJoined     = "becomes the owner [session present, seq of the connect record]"
	stepRefused    = "connect is refused"
	stepAbandon    = "device abandons the connect"
	stepTaken      = "loses the client ID"
	stepChange     = "change [kind a b]"
	stepAccepted   = "change is accepted [kind seq]"
	stepRejected   = "change is rejected [kind]"
	stepFenced     = "is fenced [seq]"
	stepExpired    = "removes an expired session"
	stepRenew      = "renews"
	stepClaim      = "claims a will [will resend]"
	stepMessage    = "will message is stored [will, marked as resent, recognized as a duplicate]"
	stepLoad       = "session is checked"
	stepHeal       = "faults are disabled"
)

var simKinds = [...]string{"", "heartbeat", "fence", "connect", "take", "final", "changes", "left", "state", "will", "snapshot"}

func (s *sim) note(what string, node, q int, key string, args ...int64) {
	e := &s.trace.ring[s.trace.n%len(s.trace.ring)]
	*e = simEvent{at: s.now.Sub(simEpoch), step: s.steps, what: what, node: node, q: q, name: key}
	copy(e.args[:], args)
	s.trace.n++
}

// format returns the most recent steps in order. They are preceded by any earlier steps that affect
// many clients or concern a key named in the failure message.
func (t *simTrace) format(failure string) string {
	const last = 100
	var b strings.Builder
	for i := max(0, t.n-len(t.ring)); i < t.n; i++ {
		e := &t.ring[i%len(t.ring)]
		if i >= t.n-last || (e.name != "" && strings.Contains(failure, strings.Trim(strconv.Quote(e.name), `"`))) || e.affectsManyClients() {
			e.format(&b)
		}
	}
	return b.String()
}

// affectsManyClients reports whether the entry concerns more than one client.
func (e *simEvent) affectsManyClients() bool {
	switch e.what {
	case stepTruncate, stepRebuild, stepJump, stepTrim, stepStart, stepCrash, stepStop, stepFenced, stepHeal:
		return true
	}
	return false
}

func (e *simEvent) format(b *strings.Builder) {
	fmt.Fprintf(b, "%7d %9.3fs q%d ", e.step, e.at.Seconds(), e.q)
	if e.node >= 0 {
		fmt.Fprintf(b, "node %d ", e.node)
	}
	if e.name != "" {
		fmt.Fprintf(b, "%q ", e.name)
	}
	fmt.Fprintf(b, "%s %d", e.what, e.args)
	if e.what == stepStored {
		fmt.Fprintf(b, " %s", simKinds[e.args[0]])
	}
	b.WriteByte('\n')
}

// simFailure is the panic value that aborts a failed simulation.
type simFailure struct{ what string }

func (s *sim) failf(format string, args ...any) {
	panic(simFailure{fmt.Sprintf(format, args...)})
}
