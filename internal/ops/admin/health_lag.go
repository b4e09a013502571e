package admin

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

const (
	lagSamples = 4 // a trend needs this many consecutive samples, which span 30 s
	// minPostponed is the number of its own messages that must be waiting before a client is
	// tracked. Lag also counts the records of other topics, so it grows for a device that sleeps on
	// an open connection with a single command pending.
	minPostponed = 10
	maxLagging   = 1000 // only the readers with the largest lag are tracked
)

// reader identifies a client's connection or a shared subscription group.
type reader struct {
	client *session.Client // nil for a group
	name   string
}

type lagSample struct {
	at  time.Time
	lag int64
	// These are for clients only; see session.State.
	sent             int64
	acked, postponed uint32
}

// lagging holds the recent samples of the readers that are catching up, oldest first.
type lagging struct {
	mu      sync.Mutex
	samples map[reader][]lagSample
}

func sampleClient(c *session.Client, at time.Time) (s lagSample, behind bool) {
	st, connected := c.State()
	// Bridges report their own problems.
	behind = connected && st.Behind && st.Postponed >= minPostponed && st.Principal != store.ConsumerPrincipal
	return lagSample{at, st.Lag, st.Sent, st.Acknowledged, st.Postponed}, behind
}

// sampleGroups returns the groups that are catching up. It omits those without a connected member,
// which are like offline sessions.
func sampleGroups(m *session.Manager, at time.Time) map[reader]lagSample {
	all := map[reader]lagSample{}
	for _, g := range m.GroupStates() {
		if g.Behind && len(g.Members) > 0 {
			all[reader{name: g.Name}] = lagSample{at: at, lag: g.Lag}
		}
	}
	return all
}

// RecordLag samples the clients and groups that are catching up. It must be called every
// RecordInterval.
func (h *History) RecordLag(m *session.Manager, at time.Time) {
	current := sampleGroups(m, at)
	for _, c := range m.Clients() {
		if s, behind := sampleClient(c, at); behind {
			current[reader{c, c.ID()}] = s
		}
	}
	if m.IsDiskSlow() { // catch-up and QoS 2 deliveries wait for the disk
		clear(current)
	}
	readers := make([]reader, 0, len(current))
	for r := range current {
		readers = append(readers, r)
	}
	slices.SortFunc(readers, func(a, b reader) int { return cmp.Compare(current[b].lag, current[a].lag) })
	l := &h.lagging
	l.mu.Lock()
	defer l.mu.Unlock()
	next := map[reader][]lagSample{}
	for _, r := range readers[:min(len(readers), maxLagging)] {
		old := l.samples[r]
		next[r] = append(slices.Clone(old[max(0, len(old)+1-lagSamples):]), current[r])
	}
	l.samples = next
}

// current returns the samples. RecordLag replaces the map instead of changing it, so the caller
// needs no lock.
func (l *lagging) current() map[reader][]lagSample {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.samples
}

// lagProblems reports the readers whose lag keeps growing, and the clients that make no progress.
// It checks their present state as well, so that a problem clears as soon as they recover.
func (a *Admin) lagProblems() (all []Problem) {
	tracked := a.opts.History.lagging.current()
	if len(tracked) == 0 {
		return nil
	}
	var growing, stalled []trend
	groups := sampleGroups(a.opts.Sessions, time.Time{})
	for r, samples := range tracked {
		if len(samples) < lagSamples {
			continue
		}
		live, behind := groups[r]
		if r.client != nil {
			live, behind = sampleClient(r.client, time.Time{})
		}
		t := trend{r, samples[0], samples[lagSamples-1]}
		switch {
		case !behind:
		case r.isFallingBehind(samples, live):
			growing = append(growing, t)
		case r.client != nil && live.sent == t.first.sent && live.acked == t.first.acked:
			stalled = append(stalled, t)
		}
	}
	if len(growing) > 0 {
		t := slices.MaxFunc(growing, compareTrends)
		all = append(all, Problem{
			Name: "GrowingLag", Link: t.link(),
			Text: fmt.Sprintf("%s%s is falling behind: its lag grew from %d to %d log records in %s",
				t.subject(), andOthers(len(growing), "subscriber"), t.first.lag, t.last.lag, seconds(t.last.at.Sub(t.first.at))),
			Hint: "make it acknowledge faster, give it a larger Receive Maximum, or spread the load over more members of a $share/ group",
		})
	}
	if len(stalled) > 0 {
		t := slices.MaxFunc(stalled, compareTrends)
		all = append(all, Problem{
			Name: "SubscriberStalled", Link: t.link(),
			Text: fmt.Sprintf("%s%s has messages waiting, but has neither received nor acknowledged one for at least %s",
				t.subject(), andOthers(len(stalled), "subscriber"), seconds(t.last.at.Sub(t.first.at))),
			Hint: "run rocketmqtt explain --client with its ID, and check that its program is running",
		})
	}
	return all
}

// isFallingBehind reports whether the lag has grown throughout the samples, and has not fallen
// since. The records of other topics must not be the only reason.
func (r reader) isFallingBehind(samples []lagSample, live lagSample) bool {
	first, last := &samples[0], &samples[lagSamples-1]
	return first.lag < samples[1].lag && samples[1].lag < last.lag && live.lag >= samples[lagSamples-2].lag &&
		(r.client == nil || last.postponed != first.postponed)
}

// trend holds the oldest and the newest sample of a reader.
type trend struct {
	reader
	first, last lagSample
}

func compareTrends(a, b trend) int {
	return cmp.Or(cmp.Compare(a.last.lag, b.last.lag), cmp.Compare(b.name, a.name))
}

func (r reader) subject() string {
	if r.client == nil {
		return fmt.Sprintf("group %q", truncate(r.name))
	}
	return fmt.Sprintf("client %q", truncate(r.name))
}

func (r reader) link() string {
	if r.client == nil {
		return "/storage"
	}
	return "/client?id=" + url.QueryEscape(truncate(r.name))
}
