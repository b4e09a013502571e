package session

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/base/duration"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// historyProperty is the user property that an MQTT 5 client sets in SUBSCRIBE to request messages
// that were published earlier. The new subscriptions start at the given time in the log, as if the
// session had been offline since then. Ordering, flow control, permissions and p2p topics therefore
// work as they do during catch-up. An existing subscription keeps its position, so a client that
// reconnects and subscribes again gets no duplicates. The request needs a permission of its own;
// see authorizeReplay.
const historyProperty = "rocketmqtt-from"

// historyReaders is the maximum number of queues that are searched for the start time concurrently.
const historyReaders = 16

// The reasons to refuse a request.
const (
	badHistory   = "rocketmqtt-from requires a valid time, QoS 1 or 2, and a non-shared subscription"
	mayNotReplay = "the client may not replay past messages"
)

// history is a request for past messages in a SUBSCRIBE.
type history struct {
	since   int64 // Unix milliseconds
	invalid bool  // the value could not be parsed
	c       *Client
	w       *suback
}

// readHistory returns the request for past messages in p, or nil if there is none.
func (c *Client) readHistory(p *mqtt.Subscribe, w *suback) *history {
	for _, u := range p.User {
		if string(u.Key) == historyProperty {
			since, ok := c.m.parseSince(string(u.Value), c.m.opts.Now())
			if c.wantsReasons { // [MQTT-3.1.2-29]
				// echo the property to show the client that it is supported; it is copied, because
				// the read buffer is reused while SUBACK waits for the store
				w.User = []mqtt.UserProperty{{Key: []byte(historyProperty), Value: bytes.Clone(u.Value)}}
			}
			return &history{since: since, invalid: !ok, c: c, w: w}
		}
	}
	return nil
}

// parseSince parses a start time, which is "beginning", a duration before now, or an RFC 3339
// timestamp. now and the result are store times.
func (e *env) parseSince(text string, now time.Time) (ms int64, ok bool) {
	if text == "beginning" {
		return 0, true
	}
	if d, ok := duration.Parse(text); ok {
		return max(now.Add(-d).UnixMilli(), 0), true
	}
	t, err := time.Parse(time.RFC3339, text)
	return max(e.opts.Clock.FromWall(t), 0), err == nil
}

// setStart makes s start at the requested time. It returns nil and an error code if the request is
// not valid for s.
func (h *history) setStart(s *subscription, code mqtt.ReasonCode) (*subscription, mqtt.ReasonCode) {
	e := &mqtt.Error{Code: mqtt.ImplementationSpecific, Reason: badHistory, LogFields: []any{"filter", s.name()}}
	if !h.invalid && s.share == "" && s.QoS > 0 {
		e = h.c.authz.authorizeReplay(s)
	}
	if e != nil {
		h.c.report(msgSubscriptionRefused, e)
		if h.c.wantsReasons {
			h.w.Reason = e.Reason
		}
		return nil, e.Code
	}
	s.history = &h.since
	return s, code
}

// authorizeReplay returns an error unless a rule for $replay/ admits the client to the past
// messages of s, or the client may read #. Only the reader goroutine calls it, and it may block.
func (az *authorizer) authorizeReplay(s *subscription) *mqtt.Error {
	refuse := func(rule, hint string) *mqtt.Error {
		return &mqtt.Error{Code: mqtt.NotAuthorized, Reason: mayNotReplay, LogFields: []any{"filter", s.Filter, "rule", rule, "hint", hint}}
	}
	may := az.perms.Load()
	d, byRule := may.MayReplay(s.Filter)
	if !d.Allowed {
		return refuse(ruleSource(d), may.RemedyForReplay(s.Filter))
	}
	if az.remote == nil || byRule || d.FromAuth {
		return nil
	}

	az.conn.Waits()
	allowed, err := az.askAboutReplay(s)
	if err != nil {
		return authzUnavailable(mqtt.ImplementationSpecific, err)
	} else if !allowed {
		hint := fmt.Sprintf("make the authorization server allow subscribing to %.200q", acl.ReplayPrefix+s.Filter)
		return refuse(az.env.authorizerName(), hint)
	}
	return nil
}

// askAboutReplay asks the authorization server whether the client may read #, and failing that,
// whether it may read $replay/FILTER.
func (az *authorizer) askAboutReplay(s *subscription) (allowed bool, err error) {
	ctx, q := az.remote.ctx, auth.AuthzRequest{Action: acl.Read, Topic: "#", QoS: s.QoS}
	allowed, _, err = az.ask(ctx, &q)
	if allowed && az.policy.checkDeliveries { // such a server may allow any subscription
		allowed, _, err = az.ask(ctx, &auth.AuthzRequest{Action: acl.Read, Delivery: true, Topic: "#"})
	}
	if allowed || err != nil {
		return allowed, err
	}

	// No rule has admitted the client to this, so an abstention is not enough.
	q = auth.AuthzRequest{Client: &az.remote.client, Action: acl.Read, Topic: acl.ReplayPrefix + s.Filter, QoS: s.QoS}
	o, err := az.env.opts.Authorizer.Authorize(ctx, &q)
	return o.Allowed && !o.Abstained && err == nil, err
}

// findHistory returns the start positions of s. If s is a new subscription that requests past
// messages, they are moved back to the requested time. s must not have been added to the router
// yet. Only the reader goroutine calls findHistory, which may block on the network.
func (c *Client) findHistory(s *subscription, start []store.Position) ([]store.Position, error) {
	if s.history == nil || c.subscription(s.name()) != nil {
		return start, nil
	}
	// A queue that is unavailable has no start. Leaving it out would silently shorten the replay.
	earlier := slices.Clone(start)
	for _, q := range c.m.opts.Store.Queues(s.Filter) {
		if !cursor.Has(start, q) {
			earlier = append(earlier, store.Position{Queue: q})
		}
	}
	errs := make([]error, len(earlier))
	var readers sync.WaitGroup
	for first := range min(historyReaders, len(earlier)) {
		readers.Go(func() {
			for i := first; i < len(earlier); i += historyReaders {
				earlier[i].Offset, errs[i] = c.findHistoryIn(earlier[i].Queue, s)
			}
		})
	}
	readers.Wait()
	for _, err := range errs {
		if err != nil {
			return nil, err
		}
	}
	// Queues without past messages are read too, because a message may have arrived since Watch.
	start = s.beginBefore(start, earlier)
	s.rewindTo = slices.Clone(start)
	return start, nil
}

// findHistoryIn returns the offset at which s starts in one queue. If the client's user name was
// deleted and enrolled again, that is after the messages from before the enrollment.
func (c *Client) findHistoryIn(q store.Queue, s *subscription) (int64, error) {
	log := c.m.opts.Store
	var heldSince int64
	var hadOtherHolder bool
	if users := c.m.opts.Users; users != nil {
		heldSince, hadOtherHolder = users.HeldSince(c.principal)
	}
	if !hadOtherHolder || *s.history > heldSince+store.ClockSkew {
		return log.At(q, *s.history)
	}

	// At may return too low an offset, so the times of the records decide.
	from, err := log.At(q, max(*s.history, heldSince))
	if err != nil {
		return 0, err
	}
	to, err := log.At(q, heldSince+store.ClockSkew)
	if err != nil {
		return 0, err
	}
	query := &store.Query{Filters: []string{s.Filter}, Match: func(name string) bool { return topic.Match(s.Filter, name) }}
	scan := store.Scan{Log: log, Query: query, From: store.Position{Queue: q, Offset: from}, To: to}
	for rec, err := range scan.Records(context.Background()) {
		if err != nil {
			return 0, err
		}
		if rec.Order.Time > heldSince {
			return rec.Offset, nil
		}
	}
	return max(from, to), nil
}
