// Package trace implements message tracing. For a limited time, it records a timestamped step for
// everything that happens to the messages of a chosen client or topic. While no trace is active,
// the cost per message is one atomic load.
package trace

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Limits and defaults of tracing.
const (
	MaxRules        = 16
	MaxDuration     = time.Hour
	DefaultDuration = 10 * time.Minute
	maxSteps        = 5000   // the size of the ring buffer; the oldest steps are overwritten
	maxStepsPerRule = 50_000 // a rule ends after it has matched this many steps
)

// StepKind identifies what happened to a message.
type StepKind string

// The kinds of steps, in the order in which a message passes through them.
const (
	// Received means that this node received the message from its publisher.
	Received StepKind = "received"
	// Refused means that the message was refused, or that another error occurred with it or its
	// client. Detail has the reason.
	Refused StepKind = "refused"
	// Stored means that the message is in the log, so the publisher gets its acknowledgment.
	Stored StepKind = "stored"
	// Waits means that the message stays in the log for now, because the subscriber reads too
	// slowly or has too many unacknowledged messages.
	Waits StepKind = "waits"
	// Excluded means that a matching subscription skipped the message because of No Local or
	// permissions, or because the subscription is newer than the message.
	Excluded StepKind = "excluded"
	// Dropped means that the message was dropped for this subscriber.
	Dropped StepKind = "dropped"
	// Sent means that the message was sent to the subscriber.
	Sent StepKind = "sent"
	// Acknowledged means that the subscriber acknowledged the message.
	Acknowledged StepKind = "acknowledged"
)

// Step is one event in the trace of a message.
type Step struct {
	Time   time.Time
	Kind   StepKind
	Client string // the publisher for the steps up to Stored, and a subscriber for later steps
	Topic  string // empty if only the position is known
	QoS    byte
	Detail string

	// Publish links the Received, Refused and Stored steps of one publish. It is 0 for other steps.
	Publish uint64
	// At is the message's position, which identifies the message on all nodes. It is set for the
	// Stored step and later steps. Its Offset is -1 if there is no position or it is unknown.
	At store.Position
	// Parent is the span that the publisher named in the message, or the zero value.
	Parent SpanContext
}

// Rule selects the messages to trace. It must have a client, a topic filter, or both.
type Rule struct {
	Client string    // publisher or subscriber; empty matches any
	Filter string    // topic filter; empty matches any
	Until  time.Time // when the rule expires
}

type rule struct {
	Rule
	origin uint64 // the hash of Client, which is how a message identifies its publisher
	steps  atomic.Int64
}

func (r *rule) wants(name, client string, origin uint64) bool {
	return (r.Client == "" || r.Client == client || r.origin == origin) && (r.Filter == "" || (name != "" && topic.Match(r.Filter, name)))
}

// Tracer holds the active rules and the recorded steps. On a nil Tracer, Enabled returns false.
type Tracer struct {
	now    func() time.Time
	onStep func(*Step)

	rules     atomic.Pointer[[]*rule] // nil if no trace is active
	publishes atomic.Uint64

	mu    sync.Mutex
	steps []Step                 // a ring buffer
	next  int                    // the next index to overwrite, once the ring is full
	known map[store.Position]int // the number of steps in the ring for each position
}

// New returns a Tracer that also passes each recorded step to onStep, which must not block.
func New(now func() time.Time, onStep func(*Step)) *Tracer {
	return &Tracer{now: now, onStep: onStep, known: map[store.Position]int{}}
}

// Enabled reports whether any trace is active.
func (f *Tracer) Enabled() bool { return f != nil && f.rules.Load() != nil }

// Start begins tracing the messages that r selects, and replaces any rule with the same client and
// filter. If r.Until is zero, the trace lasts for DefaultDuration.
func (f *Tracer) Start(r Rule) (Rule, error) {
	now := f.now()
	if r.Until.IsZero() {
		r.Until = now.Add(DefaultDuration)
	}
	switch {
	case r.Client == "" && r.Filter == "":
		return r, errors.New("specify a client, a topic filter, or both")
	case r.Filter != "" && !topic.ValidFilter(r.Filter):
		return r, fmt.Errorf("%q is not a valid topic filter", r.Filter)
	case r.Until.Sub(now) > MaxDuration:
		return r, fmt.Errorf("a trace can last at most %v", MaxDuration)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	all := f.currentLocked(now)
	for i, old := range all {
		if old.Client == r.Client && old.Filter == r.Filter {
			all = append(all[:i], all[i+1:]...)
			break
		}
	}
	if len(all) >= MaxRules {
		return r, fmt.Errorf("%d traces are already active: stop one first", MaxRules)
	}
	all = append(all, &rule{Rule: r, origin: xxhash.Sum64String(r.Client)})
	f.rules.Store(&all)
	return r, nil
}

// Stop removes the rule with the given client and filter.
func (f *Tracer) Stop(client, filter string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.setLocked(f.currentLocked(f.now()), func(r *rule) bool { return r.Client != client || r.Filter != filter })
}

// Rules returns the active rules.
func (f *Tracer) Rules() []Rule {
	f.mu.Lock()
	defer f.mu.Unlock()
	var all []Rule
	for _, r := range f.currentLocked(f.now()) {
		all = append(all, r.Rule)
	}
	return all
}

// currentLocked returns a new slice of the rules that are still active.
func (f *Tracer) currentLocked(now time.Time) []*rule {
	var all []*rule
	if rules := f.rules.Load(); rules != nil {
		for _, r := range *rules {
			if now.Before(r.Until) && r.steps.Load() < maxStepsPerRule {
				all = append(all, r)
			}
		}
	}
	return all
}

func (f *Tracer) setLocked(all []*rule, keep func(*rule) bool) {
	var kept []*rule
	for _, r := range all {
		if keep(r) {
			kept = append(kept, r)
		}
	}
	if kept == nil {
		f.rules.Store(nil)
		return
	}
	f.rules.Store(&kept)
}

// Wants reports whether any rule selects a message with the given topic, client and publisher hash.
// It counts one step toward the limit of each matching rule, and removes rules that have ended.
func (f *Tracer) Wants(name, client string, origin uint64) bool {
	rules := f.rules.Load()
	if rules == nil {
		return false
	}
	now := f.now()
	wanted, over := false, false
	for _, r := range *rules {
		switch {
		case !now.Before(r.Until) || r.steps.Load() >= maxStepsPerRule:
			over = true
		case r.wants(name, client, origin):
			r.steps.Add(1)
			wanted = true
		}
	}
	if over {
		f.mu.Lock()
		f.setLocked(f.currentLocked(now), func(*rule) bool { return true })
		f.mu.Unlock()
	}
	return wanted
}

// NextPublishID returns a new value for Step.Publish.
func (f *Tracer) NextPublishID() uint64 { return f.publishes.Add(1) }

// Record stores a step and passes it to the onStep callback.
func (f *Tracer) Record(s Step) {
	s.Topic = strings.Clone(s.Topic) // the store may have lent it
	if s.Time.IsZero() {
		s.Time = f.now()
	}
	f.mu.Lock()
	if len(f.steps) < maxSteps {
		f.steps = append(f.steps, s)
	} else {
		f.forgetLocked(f.steps[f.next].At)
		f.steps[f.next] = s
		f.next = (f.next + 1) % maxSteps
	}
	if s.At.Offset >= 0 {
		f.known[s.At]++
	}
	f.mu.Unlock()
	f.onStep(&s)
}

func (f *Tracer) forgetLocked(at store.Position) {
	if n := f.known[at]; n > 1 {
		f.known[at] = n - 1
	} else {
		delete(f.known, at)
	}
}

// HasSteps reports whether the ring holds a step of the message at the given position.
func (f *Tracer) HasSteps(at store.Position) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.known[at] > 0
}
