package session

import (
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A client can ask for messages that were published before it subscribed: a SUBSCRIBE of MQTT 5 with the user property rocketmqtt-from. Its new subscriptions begin at that time in the log, as
// those of a session that was away since. So order, window, permissions and p2p topics are as they are for such a session. A subscription that exists goes on where it is: a client that
// comes back and subscribes again gets nothing twice.
const historyProperty = "rocketmqtt-from"

// historyReaders is the number of queues that are asked at a time where a time lies in them.
const historyReaders = 16

const badHistory = "rocketmqtt-from wants a time, QoS 1 or 2, and no shared subscription"

// history is what a SUBSCRIBE asks for.
type history struct {
	since int64 // Unix milliseconds
	wrong bool  // it is no time
	c     *Client
	w     *suback
}

// readHistory returns what p asks for; nil: only for what is published from now on.
func (c *Client) readHistory(p *mqtt.Subscribe, w *suback) *history {
	for _, u := range p.User {
		if string(u.Key) == historyProperty {
			since, ok := parseSince(string(u.Value), time.UnixMilli(c.m.now()))
			if c.problem { // [MQTT-3.1.2-29]
				w.User = []mqtt.UserProperty{u} // tells the client that its property means something here
			}
			return &history{since: since, wrong: !ok, c: c, w: w}
		}
	}
	return nil
}

// parseSince reads a time: "beginning", a duration until now, or as RFC 3339 has it.
func parseSince(text string, now time.Time) (ms int64, ok bool) {
	if text == "beginning" {
		return 0, true
	}
	if d, err := time.ParseDuration(text); err == nil && d >= 0 {
		return max(now.Add(-d).UnixMilli(), 0), true
	}
	t, err := time.Parse(time.RFC3339, text)
	return max(t.UnixMilli(), 0), err == nil
}

// setStart has s begin there, or refuses it.
func (h *history) setStart(s *subscription, code mqtt.ReasonCode) (*subscription, mqtt.ReasonCode) {
	if h.wrong || s.share != "" || s.QoS == 0 {
		e := &mqtt.Error{Code: mqtt.ImplementationSpecific, Reason: badHistory, Facts: []any{"filter", s.name()}}
		h.c.report(subscribeFailed, e)
		if h.c.problem {
			h.w.Reason = e.Reason
		}
		return nil, e.Code
	}
	s.history = &h.since
	return s, code
}

// findHistory has s, which is not routed yet, begin where it wants to. It may wait for the network. The reading goroutine's.
func (c *Client) findHistory(s *subscription, start []store.Position) ([]store.Position, error) {
	if s.history == nil || c.subscription(s.name()) != nil {
		return start, nil
	}
	places := make([]store.Position, len(start))
	errs := make([]error, len(start))
	var readers sync.WaitGroup
	for first := range min(historyReaders, len(start)) {
		readers.Go(func() {
			for i := first; i < len(start); i += historyReaders {
				places[i].Queue = start[i].Queue
				places[i].Offset, errs[i] = c.m.opts.Store.At(start[i].Queue, *s.history)
			}
		})
	}
	readers.Wait()
	for _, err := range errs {
		if err != nil {
			return nil, err
		}
	}
	return s.beginBefore(start, places), nil
}
