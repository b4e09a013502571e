package session

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

const (
	maxCountedMessages = 10_000
	maxCountedBytes    = 32 << 20
	// maxFullCounts is how many sessions one sweep can count up to those limits. More sessions
	// share the same total, so that the sweep keeps up with a fleet that abandons large backlogs.
	maxFullCounts = 32

	// maxLostTopics limits the topics of one loss that the ledger learns, because it has little
	// room. The messages on further topics are counted without them.
	maxLostTopics = 16
)

var (
	errCountLimit = errors.New("the backlog is too large to count")
	errTrimmed    = errors.New("RocketMQ has already deleted part of the log that the session had not read")
)

// countLimits end a count, whose result is then a minimum. The timeout matters only if the store is
// slow, or the node has yet to index a part of the log.
type countLimits struct {
	messages, bytes int
	timeout         time.Duration
}

// connectLimits returns the limits of a count that a client waits for.
func connectLimits() countLimits {
	return countLimits{maxCountedMessages, maxCountedBytes, time.Second}
}

// sweepLimits returns the limits for each of the sessions of one sweep.
func sweepLimits(sessions int) countLimits {
	sessions = max(sessions, maxFullCounts)
	return countLimits{maxCountedMessages * maxFullCounts / sessions, maxCountedBytes / sessions * maxFullCounts, 10 * time.Second}
}

// backlogCounting is the state that all counts share.
type backlogCounting struct {
	ctx   context.Context // ends at shutdown
	stop  context.CancelFunc
	reads chan struct{} // limits concurrent reads, because each page may be a large message
}

func newBacklogCounting(reads int) (c backlogCounting) {
	c.ctx, c.stop = context.WithCancel(context.Background())
	c.reads = make(chan struct{}, reads)
	return c
}

// backlogLoss describes the messages that are lost if a session is deleted.
type backlogLoss struct {
	client, principal string
	group             string // the first group that ends with the session and has a backlog
	messages          int64
	parts             []lostTopic // in the order in which they were found
	incomplete        error       // why messages is only a minimum, or nil
}

// lostTopic counts the messages of a session or a group on one topic, or on all further topics.
type lostTopic struct {
	recipient, topic string
	messages         int64
}

func (l *backlogLoss) add(recipient, name string) {
	find := func() int {
		return slices.IndexFunc(l.parts, func(p lostTopic) bool { return p.topic == name && p.recipient == recipient })
	}
	i := find()
	if i < 0 && len(l.parts) >= maxLostTopics {
		name = ""
		i = find()
	}
	if i < 0 {
		i, l.parts = len(l.parts), append(l.parts, lostTopic{recipient: recipient, topic: strings.Clone(name)})
	}

	l.parts[i].messages++
	l.messages++
	if recipient != l.client {
		l.group = cmp.Or(l.group, recipient)
	}
}

// countBacklog counts the pending messages of a stored session, and of the groups that would end
// with it. It returns nil if there are certainly none. It reads through the topic index, so the
// messages of other clients cost it nothing.
func (m *Manager) countBacklog(s *store.Session, limits countLimits) *backlogLoss {
	// Without an expiry interval, the client has asked for the session to end with its connection.
	if s.Expiry == 0 || len(s.Subscriptions)+len(s.Inflight) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(m.counting.ctx, limits.timeout)
	defer cancel()
	c := backlogCount{m: m, ctx: ctx, left: limits, backlogLoss: backlogLoss{client: s.Client, principal: s.Principal}}

	// Groups.Forget counts the deliveries that came through a group.
	own := slices.DeleteFunc(slices.Clone(s.InflightMessages()), func(in store.Inflight) bool { return in.Group != "" })
	c.addReader(s.Client, s, own, func(*store.Record) bool { return true })
	for sub := range s.Filters() {
		if subscriptionOf(sub).share != "" {
			c.note(c.addGroup(s, sub))
		}
	}

	if c.messages == 0 && c.incomplete == nil {
		return nil
	}
	return &c.backlogLoss
}

// backlogCount is the state of one call to countBacklog.
type backlogCount struct {
	backlogLoss
	m    *Manager
	ctx  context.Context
	left countLimits
}

// note records why the count is incomplete, unless err is nil.
func (c *backlogCount) note(err error) {
	if errors.Is(err, store.ErrExpired) {
		if !c.m.opts.Store.Clustered() { // the embedded store counts what it deletes
			return
		}
		err = errTrimmed
	}
	c.incomplete = cmp.Or(c.incomplete, err)
}

// addReader adds the given in-flight messages of a session, and its unsent ones that satisfy wants.
func (c *backlogCount) addReader(recipient string, s *store.Session, inflight []store.Inflight, wants func(*store.Record) bool) {
	missed, err := newMissed(limitedReads{c.m.opts.Store, c}, c.m.Stored(s))
	if err != nil {
		c.note(err)
		return
	}
	defer missed.Close()

	now := c.m.now()
	isFresh := func(rec *store.Record) bool { return rec.Expires == 0 || now <= rec.Expires }
	c.addAll(recipient, missed.Unacknowledged(c.ctx, inflight), isFresh)
	c.addAll(recipient, missed.ImportedBacklog(c.ctx), isFresh)
	c.addAll(recipient, missed.candidates(c.ctx), func(rec *store.Record) bool {
		_, _, unsent := missed.Unsent(rec)
		return unsent && isFresh(rec) && wants(rec)
	})
}

func (c *backlogCount) addAll(recipient string, all iter.Seq2[*store.Record, error], isPending func(*store.Record) bool) {
	for rec, err := range all {
		if c.left.messages <= 0 || c.left.bytes <= 0 {
			c.note(errCountLimit)
			return
		}
		if err != nil {
			c.note(err)
			continue
		}

		c.left.messages--
		c.left.bytes -= len(rec.Payload)
		if isPending(rec) {
			c.add(recipient, rec.Topic)
		}
	}
}

// limitedReads makes the counts take turns at reading. Waiting for the index takes no turn.
type limitedReads struct {
	store.Log
	count *backlogCount
}

// Read implements store.Log.
func (l limitedReads) Read(from store.Position, q *store.Query, maxBytes int) ([]store.Record, int64, int64, error) {
	reads := l.count.m.counting.reads
	select {
	case reads <- struct{}{}:
		defer func() { <-reads }()
		return l.Log.Read(from, q, maxBytes)
	case <-l.count.ctx.Done():
		return nil, from.Offset, 0, l.count.ctx.Err()
	}
}
