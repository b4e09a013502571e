// Package trace notes what happens to messages that somebody follows, by client or by topic, for a while: each station with its time. While nobody follows, a message costs a look at one
// pointer.
package trace

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Limits of what is noted.
const (
	MaxRules   = 16
	MaxTime    = time.Hour
	UsualTime  = 10 * time.Minute
	keptSteps  = 5000   // the oldest make room
	ruledSteps = 50_000 // a rule that has noted so many ends
)

// Station is what happened to a message.
type Station string

// Stations, in the order in which a message passes them.
const (
	Received     Station = "received"     // from its publisher, by this node
	Refused      Station = "refused"      // or something else went wrong with it, or with the client; Detail has the reason
	Stored       Station = "stored"       // and so its publisher gets its acknowledgement
	Waits        Station = "waits"        // in the log: the subscriber has too much that it has not acknowledged, or reads too slowly
	Excluded     Station = "excluded"     // by the subscription: No Local, permissions, or it began later
	Dropped      Station = "dropped"      // for this subscriber
	Sent         Station = "sent"         // to the subscriber
	Acknowledged Station = "acknowledged" // by the subscriber
)

// Step is one station of one message.
type Step struct {
	Time    time.Time
	Station Station
	Client  string // the publisher, until the message is stored; then a subscriber
	Topic   string // empty where only the place is known
	QoS     byte
	Detail  string

	Publish uint64         // of Received, Refused and Stored: tells publishes apart; 0: of no publish
	At      store.Position // from Stored on; tells messages apart, on all nodes. Offset -1: none, or not known
}

// Rule chooses messages. What has neither a client nor a topic filter is none.
type Rule struct {
	Client string    // publisher or subscriber; empty: any
	Filter string    // topic filter; empty: any topic
	Until  time.Time // when it ends
}

type rule struct {
	Rule
	origin uint64 // hash of Client, as messages have it of their publisher
	steps  atomic.Int64
}

func (r *rule) wants(name, client string, origin uint64) bool {
	return (r.Client == "" || r.Client == client || r.origin == origin) && (r.Filter == "" || name != "" && topic.Match(r.Filter, name))
}

// Follower notes steps. A nil Follower follows nothing.
type Follower struct {
	now  func() time.Time
	tell func(*Step)

	rules     atomic.Pointer[[]*rule] // nil: nobody follows
	publishes atomic.Uint64

	mu    sync.Mutex
	steps []Step                 // a ring
	next  int                    // where the next one is written, once the ring is full
	known map[store.Position]int // steps in the ring with that place
}

// New returns a Follower that hands each step to tell as well, which must not block.
func New(now func() time.Time, tell func(*Step)) *Follower {
	return &Follower{now: now, tell: tell, known: map[store.Position]int{}}
}

// On reports whether anybody follows.
func (f *Follower) On() bool { return f != nil && f.rules.Load() != nil }

// Follow begins to note what r chooses, for UsualTime unless r says until when.
func (f *Follower) Follow(r Rule) (Rule, error) {
	now := f.now()
	if r.Until.IsZero() {
		r.Until = now.Add(UsualTime)
	}
	switch {
	case r.Client == "" && r.Filter == "":
		return r, errors.New("name a client, a topic filter or both")
	case r.Filter != "" && !topic.ValidFilter(r.Filter):
		return r, fmt.Errorf("%q is no topic filter", r.Filter)
	case r.Until.Sub(now) > MaxTime:
		return r, fmt.Errorf("messages are followed for %v at most", MaxTime)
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
		return r, fmt.Errorf("%d are followed already: end one", MaxRules)
	}
	all = append(all, &rule{Rule: r, origin: xxhash.Sum64String(r.Client)})
	f.rules.Store(&all)
	return r, nil
}

// End ends following what Follow was given.
func (f *Follower) End(client, filter string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.setLocked(f.currentLocked(f.now()), func(r *rule) bool { return r.Client != client || r.Filter != filter })
}

// Rules lists what is followed.
func (f *Follower) Rules() []Rule {
	f.mu.Lock()
	defer f.mu.Unlock()
	var all []Rule
	for _, r := range f.currentLocked(f.now()) {
		all = append(all, r.Rule)
	}
	return all
}

// currentLocked is a copy of the rules that hold now.
func (f *Follower) currentLocked(now time.Time) []*rule {
	var all []*rule
	if rules := f.rules.Load(); rules != nil {
		for _, r := range *rules {
			if now.Before(r.Until) && r.steps.Load() < ruledSteps {
				all = append(all, r)
			}
		}
	}
	return all
}

func (f *Follower) setLocked(all []*rule, keep func(*rule) bool) {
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

// Wants reports whether somebody follows a message to this topic, of the publisher with this origin, at a client. It ends rules whose time is over.
func (f *Follower) Wants(name, client string, origin uint64) bool {
	rules := f.rules.Load()
	if rules == nil {
		return false
	}
	now := f.now()
	wanted, over := false, false
	for _, r := range *rules {
		switch {
		case !now.Before(r.Until) || r.steps.Load() >= ruledSteps:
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

// Publish is a number for a publish that is followed.
func (f *Follower) Publish() uint64 { return f.publishes.Add(1) }

// Note notes a step.
func (f *Follower) Note(s Step) {
	if s.Time.IsZero() {
		s.Time = f.now()
	}
	f.mu.Lock()
	if len(f.steps) < keptSteps {
		f.steps = append(f.steps, s)
	} else {
		f.forgetLocked(f.steps[f.next].At)
		f.steps[f.next] = s
		f.next = (f.next + 1) % keptSteps
	}
	if s.At.Offset >= 0 {
		f.known[s.At]++
	}
	f.mu.Unlock()
	f.tell(&s)
}

func (f *Follower) forgetLocked(at store.Position) {
	if n := f.known[at]; n > 1 {
		f.known[at] = n - 1
	} else {
		delete(f.known, at)
	}
}

// Knows reports whether a step of the message at this place was noted.
func (f *Follower) Knows(at store.Position) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.known[at] > 0
}
