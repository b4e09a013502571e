package consumer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A limit drops messages only when the consumer reads them, or when the store needs their space.
// An operator has to know earlier, while the limit can still be raised. The backlog of a consumer
// that is down or stalled is therefore measured, and its problem says how close each limit is.

const (
	measureInterval = 2 * time.Second
	// A measurement is followed by a pause that is measurePause times as long.
	measurePause = 20
	// remedyPercent is the use of a limit from which the problem's hint has its remedy.
	remedyPercent = 50
	// recordOverhead is roughly what the log adds to a message.
	recordOverhead = 48
)

// Limit is a setting that can drop a backlog. One of Messages, Bytes and Age is set.
type Limit struct {
	Name, Remedy    string // in the terms of the operator's configuration
	Messages, Bytes int64
	Age             time.Duration
	IsExpiry        bool // Age applies only to messages that expire
}

// backlog is the measurement of a stored session. While the session does not move, each update
// reads only the messages that are new.
type backlog struct {
	messages, bytes int64
	// These are in Unix milliseconds, or 0 if there is no such message.
	oldest, oldestExpiring, firstExpiry int64

	cursor   []store.Position // of the session
	inflight int
	next     map[store.Queue]int64 // the first offsets that have not been counted
}

// limitUse is what a backlog adds to the problem of its consumer.
type limitUse struct{ text, remedy string }

// watchBacklog keeps sv.limitUse up to date until the supervisor is canceled.
func (sv *supervisor) watchBacklog() {
	var b backlog
	for pause := time.Duration(0); syncutil.Sleep(sv.running, pause+syncutil.UntilTick(measureInterval)); {
		began := time.Now()
		var limits []Limit
		if sv.isWaiting() {
			limits = append(sv.about.ownLimits(), sv.opts.Limits()...)
		}
		if len(limits) == 0 {
			b, pause = backlog{}, 0
			sv.limitUse.Store(nil)
			continue
		}

		err := sv.measure(&b, slices.ContainsFunc(limits, func(l Limit) bool { return l.Age == 0 }))
		sv.limitUse.Store(b.describe(limits, sv.opts.Sessions.Now(), err == nil))
		pause = (measurePause * time.Since(began)).Truncate(measureInterval)
	}
}

func (d *Description) ownLimits() []Limit {
	if d.MaxQueued == 0 {
		return nil
	}
	name := d.Spelling.Of("maxQueuedMessages")
	remedy := "raise " + name + " or set it to 0, and reload or restart before the link returns"
	return []Limit{{Name: name, Remedy: remedy, Messages: int64(d.MaxQueued)}}
}

func (m *Monitor) isWaiting() bool {
	m.mu.Lock()
	isStopped := m.condition.state == Stopped
	m.mu.Unlock()
	return isStopped || m.isStuck()
}

// measure updates b. Unless needsSize is set, it looks only for the oldest messages.
func (sv *supervisor) measure(b *backlog, needsSize bool) error {
	stored, err := sv.opts.Store.Load(store.ConsumerPrefix + sv.about.Name)
	if err != nil || stored == nil {
		return err
	}
	missed, err := sv.opts.Sessions.Missed(stored)
	if err != nil {
		return err
	}
	defer missed.Close()

	now := sv.opts.Sessions.Now().UnixMilli()
	hasMoved := !slices.Equal(b.cursor, stored.Cursor) || b.inflight != len(stored.Inflight)
	if b.next == nil || hasMoved || !needsSize || (b.firstExpiry != 0 && b.firstExpiry < now) {
		*b = backlog{cursor: stored.Cursor, inflight: len(stored.Inflight)}
		if err := b.addInflight(sv.running, missed, now); err != nil {
			return err
		}
		b.next = map[store.Queue]int64{}
	}

	for i := range missed.Queues() {
		err = errors.Join(err, b.addQueue(sv.running, missed, i, now, needsSize))
	}
	return err
}

func (b *backlog) addInflight(ctx context.Context, missed *session.Missed, now int64) error {
	for rec, err := range missed.Unacknowledged(ctx, missed.InflightMessages()) {
		if err == nil {
			b.add(rec, now)
		} else if !errors.Is(err, store.ErrExpired) {
			return err
		}
	}
	return nil
}

func (b *backlog) addQueue(ctx context.Context, missed *session.Missed, i int, now int64, needsSize bool) error {
	scan, err := missed.Scan(i)
	if err != nil {
		return err
	}
	q := scan.From.Queue
	scan.From.Offset = max(scan.From.Offset, b.next[q])

	// Retained messages may not expire, so the search for one that does goes on for a while.
	const maxSearched = 1000
	added := 0
	for rec, err := range scan.Records(ctx) {
		if err != nil {
			return err
		}
		b.next[q] = rec.Offset + 1
		if _, _, ok := missed.Unsent(rec); !ok || !b.add(rec, now) {
			continue
		}
		added++
		if !needsSize && (rec.Expires != 0 || added == maxSearched) {
			return nil
		}
	}
	b.next[q] = max(b.next[q], scan.From.Offset)
	return nil
}

// add counts a message, unless it has expired.
func (b *backlog) add(rec *store.Record, now int64) (added bool) {
	if rec.Expires != 0 && rec.Expires < now {
		return false
	}
	b.messages++
	b.bytes += int64(recordOverhead + len(rec.Topic) + len(rec.Forward) + len(rec.Payload) + rec.Publisher.Size())

	earlier := func(a, b int64) int64 { return min(cmp.Or(a, b), cmp.Or(b, a)) }
	b.oldest = earlier(b.oldest, rec.Order.Time)
	if rec.Expires != 0 {
		b.oldestExpiring, b.firstExpiry = earlier(b.oldestExpiring, rec.Order.Time), earlier(b.firstExpiry, rec.Expires)
	}
	return true
}

// describe says how much of each limit b uses.
func (b *backlog) describe(limits []Limit, now time.Time, isComplete bool) *limitUse {
	var parts, remedies []string
	for _, l := range limits {
		percent, amount := b.useOf(l, now)
		parts = append(parts, fmt.Sprintf("%d%% of %s (%s)", percent, l.Name, amount))
		if percent >= remedyPercent {
			remedies = append(remedies, l.Remedy)
		}
	}

	use := &limitUse{text: "its backlog is at " + strings.Join(parts, ", and ")}
	if !isComplete {
		use.text += ", not counting a part that could not be read"
	}
	if remedies != nil {
		use.remedy = "messages beyond a limit will be dropped, so " + strings.Join(remedies, "; ")
	}
	return use
}

func (b *backlog) useOf(l Limit, now time.Time) (percent int64, amount string) {
	switch {
	case l.Messages > 0:
		return 100 * b.messages / l.Messages, fmt.Sprintf("%d of %d messages", b.messages, l.Messages)
	case l.Bytes > 0:
		return 100 * b.bytes / l.Bytes, fmt.Sprintf("about %d of %d bytes, which all backlogs share", b.bytes, l.Bytes)
	}

	since := b.oldest
	if l.IsExpiry {
		since = b.oldestExpiring
	}
	age := max(now.Sub(time.UnixMilli(cmp.Or(since, now.UnixMilli()))), 0).Truncate(time.Second)
	return int64(100 * age.Seconds() / l.Age.Seconds()), fmt.Sprintf("a message has waited %v of %v", age, l.Age)
}

// addTo adds u, which may be nil, to the problem that says that its consumer is down or stalled.
func (u *limitUse) addTo(problems []health.Problem) {
	for i := range problems {
		if p := &problems[i]; u != nil && (p.Is(health.BridgeDown) || p.Is(health.BridgeStalled)) {
			p.Text += "; " + u.text
			if u.remedy != "" {
				p.Hint += "; " + u.remedy
			}
		}
	}
}
