package bridge

import (
	"errors"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/consumer"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

const (
	// maxStreak is the number of consecutive failures on a topic after which its further messages
	// are set aside without an attempt, unless they are smaller.
	maxStreak = 8
	// codeRetryInterval is the time between two attempts that do not cost the connection.
	codeRetryInterval = 2 * time.Second
	// The time between other attempts doubles from Config.ReconnectMax to maxRetryInterval. It is
	// at least minRetryInterval while other messages pass, because each attempt interrupts them.
	minRetryInterval, maxRetryInterval = 30 * time.Second, 5 * time.Minute
)

// aside holds the messages that the remote broker keeps failing on, so that the others can pass.
// They stay unacknowledged in the session, whose window grows by their number, so the store keeps
// them. One at a time is tried again.
type aside struct {
	// At the limit, a failing message blocks the bridge, which then reports that it has stalled.
	limit    int
	messages []*message        // oldest first; includes trying
	streaks  map[string]streak // by topic
	run      int               // the messages that were set aside since one was accepted

	trying    *message
	next      int // the index of the message to try next
	due       time.Time
	interval  time.Duration
	recovered bool // the last attempt succeeded
}

// streak describes the messages of a topic that have failed since one was accepted.
type streak struct{ count, smallest int }

func (a *aside) hasRoom() bool { return len(a.messages) < a.limit }

// suspects reports whether m is likely to fail like the messages before it.
func (a *aside) suspects(m *message) bool {
	if len(a.messages) == 0 {
		return false
	}
	s := a.streaks[m.topic]
	return a.run >= 2 || (s.count > 0 && m.Length >= s.smallest/2) // their size may be the cause
}

// isHopeless reports whether m is not even worth an attempt.
func (a *aside) isHopeless(m *message) bool {
	s := a.streaks[m.topic]
	return s.count >= maxStreak && m.Length >= s.smallest && a.hasRoom() && !m.isDisposable() && m != a.trying
}

// isSentAlone reports whether a failure has to be attributable to m.
func (a *aside) isSentAlone(m *message) bool {
	return m.failures >= 2 || !m.asideSince.IsZero() || (m.QoS > 0 && a.suspects(m))
}

// strike counts a failure against m, and reports whether to set it aside.
func (a *aside) strike(m *message, now time.Time) bool {
	m.strikes++
	if m.strikes == 1 {
		m.firstStrike = now
	}
	proven := m.strikes >= maxStrikes && now.Sub(m.firstStrike) >= strikeTime
	return (proven || a.suspects(m)) && a.hasRoom() && !m.isDisposable()
}

// setAside moves a queued message aside after it has failed.
func (r *relay) setAside(m *message, how signal, err error) {
	a := &r.outbox.aside
	r.outbox.unqueue(m)
	r.echoes.cancel(m)
	m.reason = err.Error()
	first := m != a.trying
	if first {
		r.Log.Warn("bridge set a message aside", "bridge", r.config.Name, "topic", m.Topic, "reason", m.reason,
			"hint", "it is retried slowly; see rocketmqtt bridges")
		a.extendStreak(m)
		r.keepAside(m)
	} else {
		a.trying, m.retried = nil, true
		a.next = a.chooseAfter(m)
		r.unload(m)
		r.noteAside()
	}
	a.scheduleRetry(first, how, r.config.ReconnectMax, r.now)
}

// extendStreak counts a message that is set aside after an attempt.
func (a *aside) extendStreak(m *message) {
	s, known := a.streaks[m.topic]
	if !known {
		s.smallest = m.Length
	}
	a.streaks[m.topic] = streak{s.count + 1, min(s.smallest, m.Length)}
	a.run++
}

// scheduleRetry sets the time of the next attempt after a message has failed. first means that it
// had not been set aside before.
func (a *aside) scheduleRetry(first bool, how signal, minInterval time.Duration, now time.Time) {
	switch {
	case a.recovered && !first: // this message may be the only one that still fails
		a.due = now
	case how == signalCode:
		a.due = now.Add(codeRetryInterval)
	case !first || len(a.messages) == 1:
		a.interval = max(min(2*a.interval, maxRetryInterval), minInterval)
		if a.run == 0 {
			a.interval = max(a.interval, minRetryInterval)
		}
		a.due = now.Add(a.interval)
	}
	a.recovered = false
}

// chooseAfter returns the index of the message to try after one has failed again. The messages take
// turns, but a first attempt with another topic or a much smaller size comes first. Such a message
// may only have met a temporary fault, and would otherwise wait minutes for each one before it.
func (a *aside) chooseAfter(failed *message) int {
	for i := a.next + 1; i < len(a.messages); i++ {
		if m := a.messages[i]; !m.retried && (m.topic != failed.topic || m.Length < failed.Length/2) {
			return i
		}
	}
	return a.next + 1
}

// keepAside adds a message that is not in the queue.
func (r *relay) keepAside(m *message) {
	m.asideSince = r.now
	r.echoes.cancel(m)
	r.outbox.aside.messages = append(r.outbox.aside.messages, m)
	if !m.own {
		m.at = r.Session.Position(m.PacketID)
		r.asideAt[m.at], r.sessions.changed = true, true
	}
	r.unload(m)
	r.noteAside()
}

// restoreAside sets m aside if it was set aside before the session was attached.
func (r *relay) restoreAside(m *message) bool {
	if len(r.asideAt) == 0 || !m.Dup {
		return false
	}
	if restored, found := r.asideAt[r.Session.Position(m.PacketID)]; !found || restored {
		return false
	}
	m.reason = "it was set aside before a restart"
	r.keepAside(m)
	return true
}

// retryAside moves a message to the head of the queue if an attempt is due.
func (r *relay) retryAside() {
	a := &r.outbox.aside
	for a.trying == nil && len(a.messages) > 0 {
		if r.now.Before(a.due) {
			r.wakeAt(a.due)
			return
		}
		a.next %= len(a.messages)
		m := a.messages[a.next]
		switch err := r.reload(m); {
		case errors.Is(err, errSuperseded):
			r.complete(m)
		case errors.Is(err, store.ErrExpired):
			r.dropOutgoing(m, consumer.DropExpired, "the store deleted the message while it was set aside")
		case errors.Is(err, session.ErrNoMemory):
			a.due = r.now.Add(session.LoadInterval)
		case err != nil:
			r.repay(m)
			a.due = r.now.Add(codeRetryInterval)
		default:
			r.repay(m) // an earlier message may be put back before it
			a.trying = m
			r.outbox.queued = slices.Insert(r.outbox.queued, 0, m)
		}
	}
}

// noteAccepted reconsiders the messages that are set aside, now that the remote broker has accepted
// m. If it refused everything until now, they have not had a fair chance.
func (a *aside) noteAccepted(m *message, now time.Time) {
	if len(a.messages) == 0 {
		return
	}
	if m == a.trying || a.run > 0 || a.streaks[m.topic].count > 1 {
		if !a.recovered {
			a.next = 0
		}
		a.due, a.recovered = now, m == a.trying
	}
	if m == a.trying {
		a.interval = 0
	}
	a.run = 0
	delete(a.streaks, m.topic)
}

func (a *aside) remove(m *message) {
	a.messages = slices.DeleteFunc(a.messages, func(other *message) bool { return other == m })
	if m == a.trying {
		a.trying = nil
	}
	if !slices.ContainsFunc(a.messages, func(other *message) bool { return other.topic == m.topic }) {
		delete(a.streaks, m.topic)
	}
	if len(a.messages) == 0 {
		*a = aside{limit: a.limit, streaks: a.streaks}
	}
}

// forgetAside removes a message that is accepted or dropped.
func (r *relay) forgetAside(m *message) {
	r.outbox.aside.remove(m)
	if !m.own {
		delete(r.asideAt, m.at)
		r.sessions.changed = true
	}
	m.asideSince = time.Time{}
	r.noteAside()
}

// discardAside drops the messages that are set aside and match a filter for local topics. An empty
// filter matches all. A message that is in flight is left to its attempt.
func (r *relay) discardAside(filter string) (count int) {
	for _, m := range slices.Clone(r.outbox.aside.messages) {
		if (filter != "" && !topic.Match(filter, m.Topic)) || slices.Contains(r.outbox.flight, m) || m == r.setbacks.refused {
			continue
		}
		r.outbox.unqueue(m)
		r.dropOutgoing(m, consumer.DropRefused, "an operator discarded the message, which was set aside")
		count++
	}
	return count
}

// noteAside adjusts the session's window and the status to the messages that are set aside.
func (r *relay) noteAside() {
	all := r.outbox.aside.messages
	r.Session.SetWindow(r.config.window() + len(all))
	var oldest []consumer.AsideMessage
	for _, m := range all[:min(len(all), maxListedAside)] {
		oldest = append(oldest, consumer.AsideMessage{
			Topic: m.Topic, Size: m.Length, Since: m.asideSince, Reason: consumer.Shorten(m.reason),
		})
	}
	r.Update(func(c *consumer.Condition) { c.SetAside, c.OldestAside = len(all), oldest })
}
