package admin

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// DelayedMessage is a message that waits for its due time.
type DelayedMessage struct {
	ID      string    `json:"id" doc:"Identifies the message on every node. Pass it to DELETE /delayed/message to cancel the message."`
	Due     time.Time `json:"due" doc:"When the message is to be published."`
	Client  string    `json:"client,omitempty" doc:"The client ID of the publisher. Absent if an operator published the message."`
	User    string    `json:"user,omitempty" doc:"The publisher's authenticated user name. Absent if there is none."`
	Message Seen      `json:"message" doc:"The message, with the topic that it will be published to and the time when it arrived."`
}

// DelayedPage is one page of delayed messages.
type DelayedPage struct {
	Messages []DelayedMessage `json:"messages" doc:"The matching messages, sorted by due time. A page that is not the last one may be short."`
	Next     string           `json:"next,omitempty" doc:"Pass this as after to get the next page. Absent on the last page."`
	Pending  int64            `json:"pending" doc:"The number of pending messages on all nodes, whether they match or not."`
	Bytes    int64            `json:"bytes" doc:"The size of all pending messages."`
	Enabled  bool             `json:"enabled" doc:"Whether this node accepts new delayed messages (delayedPublish)."`
}

// DelayedCancellation is the result of canceling delayed messages.
type DelayedCancellation struct {
	Canceled int `json:"canceled" doc:"The number of messages that were canceled."`
	Due      int `json:"due" doc:"How many of those were already due, so that a node may have published them at the same time."`
}

// DelayedSelector selects delayed messages. An empty field matches every message.
type DelayedSelector struct{ Filter, Client string }

func (s DelayedSelector) check() error {
	if s.Filter == "" {
		return nil
	}
	return checkFilter(s.Filter)
}

func (s DelayedSelector) matches(d *store.Delayed) bool {
	return !d.Spent && (s.Client == "" || s.Client == d.Publisher) && (s.Filter == "" || topic.Match(s.Filter, d.Message.Topic))
}

// delayedFilter reports whether a delayed message is selected.
type delayedFilter func(*store.Delayed) bool

// maxDelayedScanned is how many messages one read of the store examines.
const maxDelayedScanned = 20_000

// delayedID returns the ID of the message with the given key. parseDelayedID is its inverse.
func delayedID(key string) string { return hex.EncodeToString([]byte(key[1:])) }

func parseDelayedID(id string) (key string, ok bool) {
	b, err := hex.DecodeString(id)
	key = string(append([]byte{store.DelayedMarker}, b...))
	return key, err == nil && store.IsDelayedKey(key)
}

// scanDelayed passes the matching messages after the given key to visit, until visit returns false
// or maxDelayedScanned is reached. next is the key to continue after, or empty at the end.
func (a *Admin) scanDelayed(matches delayedFilter, after string, visit func(*store.Delayed) (more bool)) (next string, err error) {
	scanned, more := 0, true
	err = a.opts.Store.EachDelayed(store.DelayedQuery{After: after}, func(d *store.Delayed) bool {
		scanned++
		if !more || scanned > maxDelayedScanned {
			next = after
			return false
		}
		after, more = d.Key, !matches(d) || visit(d)
		return true
	})
	if err != nil {
		return "", storeError(err)
	}
	return next, nil
}

// Delayed returns a page of the pending delayed messages.
func (a *Admin) Delayed(s DelayedSelector, after string, limit int) (*DelayedPage, error) {
	if err := s.check(); err != nil {
		return nil, err
	}
	key, ok := parseDelayedID(after)
	if !ok && after != "" {
		return nil, errBadCursor("after")
	}
	p, clock := &DelayedPage{Messages: []DelayedMessage{}}, a.clock()
	next, err := a.scanDelayed(s.matches, key, func(d *store.Delayed) bool {
		p.Messages = append(p.Messages, delayedOf(clock, d, maxShownPayload))
		return len(p.Messages) < min(limit, MaxPageSize)
	})
	if err != nil {
		return nil, err
	}
	if next != "" {
		p.Next = delayedID(next)
	}
	p.Pending, p.Bytes = a.opts.Store.CountDelayed()
	_, p.Enabled = a.opts.Sessions.Delays()
	return p, nil
}

func delayedOf(c *store.Clock, d *store.Delayed, limit int) DelayedMessage {
	m := &d.Message
	rec := &store.Record{
		Topic: m.Topic, Payload: m.Payload, QoS: m.QoS, Retain: m.Retain, Expires: m.Expires, Forward: m.Forward,
		Order: store.Order{Time: d.Received}, Publisher: store.NewPublisher(d.Publisher, d.User), Will: d.Message.Will,
	}
	return DelayedMessage{ID: delayedID(d.Key), Due: c.ToWall(d.Due), Client: d.Publisher, User: d.User, Message: seenOf(c, rec, "", limit)}
}

func errNoDelayed(id string) error {
	return &Error{
		Kind: NotFound, Title: "no such delayed message", Detail: fmt.Sprintf("%.100q", id),
		Hint: "it may have been published or canceled; GET /delayed lists the pending messages",
	}
}

// DelayedByID returns one pending message, with more of its payload than a list has.
func (a *Admin) DelayedByID(id string) (*DelayedMessage, error) {
	key, ok := parseDelayedID(id)
	if !ok {
		return nil, errNoDelayed(id)
	}
	d, err := a.opts.Store.LoadDelayed(key)
	switch {
	case err != nil:
		return nil, storeError(err)
	case d == nil || d.Spent:
		return nil, errNoDelayed(id)
	}
	return new(delayedOf(a.clock(), d, maxDetailPayload)), nil
}

// eachDelayedKeys passes the keys of all matching messages to f, one page at a time.
func (a *Admin) eachDelayedKeys(ctx context.Context, matches delayedFilter, f func(keys []string) error) error {
	for after := ""; ; {
		var keys []string
		next, err := a.scanDelayed(matches, after, func(d *store.Delayed) bool { keys = append(keys, d.Key); return true })
		if err == nil {
			err = errors.Join(f(keys), ctx.Err())
		}
		after = next
		if err != nil || next == "" {
			return err
		}
	}
}

// CountDelayed returns the number of pending messages that match.
func (a *Admin) CountDelayed(ctx context.Context, s DelayedSelector) (n int, err error) {
	if err := s.check(); err != nil {
		return 0, err
	}
	err = a.eachDelayedKeys(ctx, s.matches, func(keys []string) error { n += len(keys); return nil })
	return n, err
}

// CancelDelayed cancels one pending message.
func (a *Admin) CancelDelayed(ctx context.Context, id string) (done DelayedCancellation, err error) {
	if key, ok := parseDelayedID(id); ok {
		err = a.cancelDelayed(ctx, []string{key}, &done)
	}
	if err == nil && done.Canceled == 0 {
		err = errNoDelayed(id)
	}
	a.audit(ctx, "cancel delayed message", about(id), err)
	return done, err
}

// CancelAllDelayed cancels the pending messages that match, but only if there are at most as many
// as expected. There may be fewer, because messages keep becoming due. A message that arrives after
// the count may be canceled too.
func (a *Admin) CancelAllDelayed(ctx context.Context, s DelayedSelector, expect int) (done DelayedCancellation, err error) {
	done, err = a.cancelAllDelayed(ctx, s, expect)
	a.audit(ctx, "cancel delayed messages", about(fmt.Sprintf("%d with filter %q and client %q", done.Canceled, s.Filter, s.Client)), err)
	return done, err
}

func (a *Admin) cancelAllDelayed(ctx context.Context, s DelayedSelector, expect int) (done DelayedCancellation, err error) {
	n, err := a.CountDelayed(ctx, s)
	if err != nil {
		return done, err
	}
	if n > expect {
		return done, &Error{
			Kind: Conflict, Title: "unexpected number of delayed messages", Detail: fmt.Sprintf("found %d, expected at most %d", n, expect),
			Hint: "nothing was canceled; count the messages again, and pass that number as expect",
		}
	}
	err = a.eachDelayedKeys(ctx, s.matches, func(keys []string) error { return a.cancelDelayed(ctx, keys, &done) })
	return done, err
}

// cancelDelayed cancels messages, and adds them to done.
func (a *Admin) cancelDelayed(parent context.Context, keys []string, done *DelayedCancellation) error {
	const concurrent = 128 // lets the store batch the writes
	scheduler, _ := a.opts.Sessions.Delays()
	var mu sync.Mutex
	workers, ctx := errgroup.WithContext(parent)
	workers.SetLimit(concurrent)
	for i := 0; i < len(keys) && ctx.Err() == nil; i++ {
		workers.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, actionTimeout)
			defer cancel()
			found, isDue, err := scheduler.Cancel(ctx, keys[i])
			mu.Lock()
			defer mu.Unlock()
			if found && err == nil {
				done.Canceled++
			}
			if isDue {
				done.Due++
			}
			return err
		})
	}
	if err := errors.Join(workers.Wait(), parent.Err()); err != nil {
		return storeError(fmt.Errorf("canceled only %s: %w", plural(done.Canceled, "message"), err))
	}
	return nil
}
