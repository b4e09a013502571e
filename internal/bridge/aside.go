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

// A message that the remote broker keeps failing on would block all messages after it, but dropping
// it would lose it if the fault is temporary. Such a message therefore takes this path:
//
//  1. It is sent alone (isSentAlone), because a closed connection does not say which message in
//     flight was the cause.
//  2. A failure on its own is a strike, and after enough strikes the message leaves the queue
//     (setAside). A message that resembles earlier failures needs one strike (suspects) or none
//     (isHopeless), because each attempt may cost the connection.
//  3. It returns to the queue for a single attempt when its turn comes (retryAside).
//  4. It is forgotten once it is accepted or dropped (forgetAside).
//
// Only the relay's goroutine runs this code.

const (
	// failuresUntilAlone is the number of failures after which a message is sent alone. A single
	// failure is more likely to come from the link or a rate limit.
	failuresUntilAlone = 2
	// suspiciousRun is the value of aside.run from which the remote broker seems to refuse every
	// message, whatever its topic.
	suspiciousRun = 2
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
	streaks  map[string]streak // by remote topic
	run      int               // the messages that setAside has added since one was accepted

	trying    *message      // the only message that is also queued or in flight, or nil
	next      int           // the index of the message to try next; retryAside wraps it around
	due       time.Time     // the earliest time for the next attempt
	interval  time.Duration // the last pause between attempts that cost the connection
	recovered bool          // the last attempt succeeded
}

// streak describes the messages of a topic that have failed since one was accepted.
type streak struct {
	count    int
	smallest int // the lowest message.Length among them
}

// canHold reports whether m may be set aside. Its payload is then unloaded, and a QoS 0 message
// from the session could not be read again.
func (a *aside) canHold(m *message) bool { return len(a.messages) < a.limit && !m.isDisposable() }

// suspects reports whether m is likely to fail like the messages before it.
func (a *aside) suspects(m *message) bool {
	if len(a.messages) == 0 {
		return false
	}

	// A much smaller message is not suspected, because the others may have failed for their size.
	s := a.streaks[m.topic]
	resemblesFailures := s.count > 0 && m.Length >= s.smallest/2
	return a.run >= suspiciousRun || resemblesFailures
}

// isHopeless reports whether m is not even worth an attempt. That never applies to a retry, which
// is how the relay finds out that the topic works again.
func (a *aside) isHopeless(m *message) bool {
	s := a.streaks[m.topic]
	extendsLongStreak := s.count >= maxStreak && m.Length >= s.smallest
	return extendsLongStreak && a.canHold(m) && m != a.trying
}

// isSentAlone reports whether a failure has to be attributable to m. No other message may then be
// waiting for the remote broker to accept it.
func (a *aside) isSentAlone(m *message) bool {
	isRetry := !m.asideSince.IsZero()
	return m.failures >= failuresUntilAlone || isRetry || (m.QoS > 0 && a.suspects(m))
}

// strike counts a failure that only m can have caused, and reports whether to set m aside.
func (a *aside) strike(m *message, now time.Time) bool {
	m.strikes++
	if m.strikes == 1 {
		m.firstStrike = now
	}

	// Strikes in quick succession may all be due to one interval of a rate limit.
	proven := m.strikes >= maxStrikes && now.Sub(m.firstStrike) >= strikeTime
	return (proven || a.suspects(m)) && a.canHold(m)
}

// setAside moves a queued message aside after it has failed, or back there if it was a retry.
func (r *relay) setAside(m *message, how signal, err error) {
	a := &r.outbox.aside
	r.outbox.unqueue(m)
	r.echoes.cancel(m) // an echo that never comes could cancel another client's message
	m.reason = err.Error()

	first := m != a.trying
	if first {
		r.Log.Warn("bridge set a message aside", "bridge", r.config.Name, "topic", m.Topic, "reason", m.reason,
			"hint", "it is retried slowly; see rocketmqtt bridges")
		a.extendStreak(m)
		r.keepAside(m)
	} else { // it has stayed in a.messages, and must not be added or counted twice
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
	// A message that joins others leaves the schedule as it is. A stream of failing messages would
	// otherwise put off the retries forever.
	case !first || len(a.messages) == 1:
		a.interval = max(min(2*a.interval, maxRetryInterval), minInterval)
		othersPass := a.run == 0
		if othersPass {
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
		m := a.messages[i]
		isUnlike := m.topic != failed.topic || m.Length < failed.Length/2
		if isUnlike && !m.retried {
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

	// The position is saved, so that the message does not block the queue again after a restart. A
	// copy of a retained message has none, because it does not come from the session, so the mirror
	// has to remember it.
	if m.own {
		r.retained.lost(m)
	} else {
		m.at = r.Session.Position(m.PacketID)
		r.asideAt[m.at], r.sessions.changed = true, true
	}

	r.unload(m)
	r.noteAside()
}

// restoreAside sets m aside if it was set aside before the session was attached, and reports
// whether it did. The session delivers such a message again with DUP, since it is unacknowledged.
func (r *relay) restoreAside(m *message) bool {
	if len(r.asideAt) == 0 || !m.Dup { // spares most messages the session's lock in Position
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
	// The loop ends because each case removes a message, postpones the attempt or starts it.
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
			// The store may recover, so the message stays. It loses its turn, because the others
			// may be in queues that are still readable.
			r.repay(m)
			a.next++
			a.due = r.now.Add(codeRetryInterval)
		default:
			// Only one large message can be loaded at a time, and an earlier one may be put back
			// before m. loadNext loads m again when it is sent.
			r.repay(m)
			a.trying = m
			r.outbox.queued = slices.Insert(r.outbox.queued, 0, m)
		}
	}
}

// noteAccepted reconsiders the messages that are set aside, now that the remote broker has accepted
// m. If that suggests that a fault has ended, the next attempt is due at once.
func (a *aside) noteAccepted(m *message, now time.Time) {
	if len(a.messages) == 0 {
		return
	}

	retrySucceeded := m == a.trying
	brokerRecovered := a.run > 0 // it may have refused everything until now
	topicRecovered := a.streaks[m.topic].count > 1
	if retrySucceeded || brokerRecovered || topicRecovered {
		// A recovery starts with the oldest message. It then moves on, or each success would be
		// followed by another attempt with an old message that still fails.
		if !a.recovered {
			a.next = 0
		}
		a.due, a.recovered = now, retrySucceeded
	}

	if retrySucceeded {
		a.interval = 0
	}
	a.run = 0
	delete(a.streaks, m.topic)
}

// remove forgets m. A streak ends with the last message of its topic, and the schedule with the
// last message of all, so that a past fault does not count against later messages.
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
	for _, m := range slices.Clone(r.outbox.aside.messages) { // dropOutgoing changes the list
		matches := filter == "" || topic.Match(filter, m.Topic)
		// A dropped message is recycled, so neither handleAck nor concludeRefusal may find it.
		if !matches || slices.Contains(r.outbox.flight, m) || m == r.setbacks.refused {
			continue
		}

		r.outbox.unqueue(m) // it may be waiting there for its retry
		r.dropOutgoing(m, consumer.DropRefused, "an operator discarded the message, which was set aside")
		count++
	}
	return count
}

// noteAside adjusts the session's window and the status to the messages that are set aside. They
// are unacknowledged, so they would otherwise fill the window and stop the delivery of the others.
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
