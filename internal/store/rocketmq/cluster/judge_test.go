package cluster

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

var errBroken = errors.New("broken")

// trial drives a judge as runProbes does, on a clock of its own.
type trial struct {
	judge
	now      time.Time
	broken   [requestKinds]bool
	hung     bool // whether probes stay in flight
	inFlight []probe
	answer   remoting.SendStatus // of the writes that succeed
}

func newTrial() *trial {
	return &trial{judge: judge{failover: 10 * time.Second}, now: time.Unix(1e9, 0)}
}

// trialEvents are the words of a script, apart from durations.
var trialEvents = map[string]func(*trial){
	"stop":     func(r *trial) { r.broken = [requestKinds]bool{true, true, true} },
	"fill":     func(r *trial) { r.broken = [requestKinds]bool{writes: true} },
	"repair":   func(r *trial) { r.broken, r.answer = [requestKinds]bool{}, remoting.SendOK },
	"noslave":  func(r *trial) { r.answer = remoting.SlaveNotAvailable },
	"hang":     func(r *trial) { r.hung = true },
	"resume":   func(r *trial) { r.hung = false },
	"read":     func(r *trial) { r.request(reads) },
	"write":    func(r *trial) { r.request(writes) },
	"check":    func(r *trial) { r.verify(pings, r.now) },
	"failover": func(r *trial) { r.failOver(r.now) },
	"move":     func(r *trial) { r.noteNewMaster(false, r.now) },
	"badtopic": func(r *trial) { r.noteFailure(writes, r.now) },
}

// request makes a read or a write, and reports whether it succeeded.
func (r *trial) request(kind requestKind) bool {
	if r.broken[pings] || r.state().isDown() {
		r.noteSilence(r.now)
	} else if !r.broken[kind] {
		r.of[kind].succeed(r.now)
		if kind == writes && r.noteStatus(r.answer, r.now) {
			r.failOver(r.now)
		}
		return true
	}
	r.noteFailure(kind, r.now)
	return false
}

func (r *trial) finishProbes() {
	if r.hung {
		return
	}
	for _, p := range r.inFlight {
		var err error
		if (p.kind != pings && !r.request(p.kind)) || r.broken[p.kind] {
			err = errBroken
		}
		r.noteProbe(p, err, r.now)
	}
	r.inFlight = nil
}

func (r *trial) run(script string) {
	for word := range strings.FieldsSeq(script) {
		d, err := time.ParseDuration(word)
		if err != nil {
			trialEvents[word](r)
		}

		r.finishProbes()
		end := r.now.Add(d)
		for isDue(r.nextTick(), end) {
			r.now = r.nextTick()
			r.inFlight = append(r.inFlight, r.tick(r.now)...)
			r.finishProbes()
		}
		r.now = end
	}
}

func TestVerdicts(t *testing.T) {
	for script, want := range map[string]state{
		"check read write 1m":             up,
		"stop read 249ms":                 suspected,
		"stop read 250ms":                 down,
		"stop check":                      suspected,
		"stop check 250ms":                down,
		"stop check 1m repair 1250ms":     up,
		"stop read repair 250ms":          up,
		"write badtopic 2s":               suspected,
		"write badtopic 3250ms":           up,
		"fill write 250ms":                refusing,
		"fill write 1m read check":        refusing,
		"fill write 1m repair write":      up,
		"stop write 10s failover":         downAndFailedOver,
		"stop write 10s failover move":    failedOver,
		"fill write 10s failover 1m read": failedOver,

		// The failback waits for the readers, but not for a topic that keeps failing.
		"fill write 10s failover repair 1s":             recovering,
		"fill write 10s failover repair 2s":             up,
		"fill write 10s failover repair 1s badtopic 1s": suspected,

		// Without SEND_OK, probes alone lead to the failover and to its end.
		"noslave write 9s":                         up,
		"noslave write 14s":                        failedOver,
		"noslave write 1h":                         failedOver,
		"noslave write 9s repair write noslave 1m": up,
		"noslave write 1m repair write":            recovering,
		"noslave write 1m repair 6s":               up,

		// A ping that began before the suspicion, or at another address, confirms nothing.
		"hang check 1s stop read resume":       suspected,
		"stop check hang 1s move resume":       suspected,
		"stop check hang 1s move resume 250ms": down,

		// A success is newer evidence than the probe that was in flight.
		"hang badtopic 1s write fill resume": suspected,
	} {
		r := newTrial()
		r.run(script)
		if got := r.state(); got != want {
			t.Errorf("%s: the state is %d, want %d", script, got, want)
		}
	}
}

// Whatever has happened, a broker that works is soon up without any traffic, and the probes end.
func TestEveryVerdictEnds(t *testing.T) {
	words := []string{"1ms", "250ms", "1s", "11s"}
	for word := range trialEvents {
		words = append(words, word)
	}
	slices.Sort(words)

	seed := testutil.Seed(t)
	rnd := rand.New(rand.NewPCG(seed, 0))
	for range 2000 {
		script := make([]string, 30)
		for i := range script {
			script[i] = words[rnd.IntN(len(words))]
		}

		r := newTrial()
		r.run(strings.Join(script, " ") + " resume repair 6s")
		if r.state() != up || r.status != remoting.SendOK || !r.nextTick().IsZero() {
			t.Fatalf("seed %d, %s: the state is %d, and the next tick at %v", seed, script, r.state(), r.nextTick())
		}
	}
}
