package session

import (
	"bytes"
	"slices"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/duration"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// historyProperty is the user property that an MQTT 5 client sets in SUBSCRIBE to request messages
// that were published earlier. The new subscriptions start at the given time in the log, as if the
// session had been offline since then. Ordering, flow control, permissions and p2p topics therefore
// work as they do during catch-up. An existing subscription keeps its position, so a client that
// reconnects and subscribes again gets no duplicates.
const historyProperty = "rocketmqtt-from"

// historyReaders is the maximum number of queues that are searched for the start time concurrently.
const historyReaders = 16

const badHistory = "rocketmqtt-from requires a valid time, QoS 1 or 2, and a non-shared subscription"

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
	if h.invalid || s.share != "" || s.QoS == 0 {
		e := &mqtt.Error{Code: mqtt.ImplementationSpecific, Reason: badHistory, LogFields: []any{"filter", s.name()}}
		h.c.report(msgSubscriptionRefused, e)
		if h.c.wantsReasons {
			h.w.Reason = e.Reason
		}
		return nil, e.Code
	}
	s.history = &h.since
	return s, code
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
				earlier[i].Offset, errs[i] = c.m.opts.Store.At(earlier[i].Queue, *s.history)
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
