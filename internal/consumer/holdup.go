package consumer

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/session/waiting"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// This file says what a consumer's messages are waiting for. Package admin decides when the wait
// has lasted too long.

// setbackTime is how long a setback counts as the last error of a connected bridge.
const setbackTime = 5 * time.Minute

// failures lists the lanes of a pump that are retrying. It is immutable.
type failures struct {
	all   []laneFailure // oldest first
	lanes int
	// isolated means that a call has succeeded since the failing messages arrived.
	isolated bool
}

type laneFailure struct {
	lane          int
	since         time.Time // when its first message arrived
	err, response string
}

func laneOf(topic string, lanes int) int { return int(xxhash.Sum64String(topic) % uint64(lanes)) }

// find returns the failure that blocks a topic, or the oldest one if topic is empty.
func (f *failures) find(topic string) *laneFailure {
	for i := range f.all {
		if topic == "" || f.all[i].lane == laneOf(topic, f.lanes) {
			return &f.all[i]
		}
	}
	return nil
}

// NoteSetback records why the remote broker did not take a message.
func (m *Monitor) NoteSetback(topic string, err error) {
	text := Shorten(fmt.Sprintf("%v (a message on %.200q)", err, topic))
	m.Update(func(c *Condition) { c.setback, c.setbackAt = text, time.Now() })
}

// lastError returns the error that best explains a wait, or "" if there is none.
func (c *Condition) lastError() string {
	switch f := c.failures.find(""); {
	case f != nil:
		return f.err
	case c.err == "" && time.Since(c.setbackAt) < setbackTime:
		return c.setback
	}
	return c.err
}

// holdup implements session.ConsumerOptions.Holdup.
func (m *Monitor) holdup(topic string) *waiting.Holdup {
	m.mu.Lock()
	c := m.condition
	m.mu.Unlock()
	h, down := &waiting.Holdup{Err: c.lastError()}, c.state == Disconnected || c.state == Stopped
	if topic == "" {
		h.Since = c.oldest
	}
	if f := c.failures.find(topic); f != nil {
		h.Failing, h.Err, h.Since = true, f.err, f.since
	}
	spell := m.about.Spelling.Of
	aside := slices.IndexFunc(c.OldestAside, func(a AsideMessage) bool { return a.Topic == topic || (topic == "" && !c.lagging) })
	switch kind := m.about.kind(); {
	case kind == store.KindProgram:
		h.For, h.Remedy = "the program's handler", "make the handler return nil, also for a message that it cannot use"
	case kind == store.KindWebhook && down:
		h.For, h.Remedy, h.Silent = "its server", c.downRemedy(true), true
	case kind == store.KindWebhook:
		h.For, h.Remedy = "its server", afterOutage+"raise the webhook's batchSize or make the server respond sooner"
	case c.state == Idle:
		h.For, h.Remedy, h.Silent = "more messages, because it has "+spell("startType=lazy"), "lower "+spell("threshold"), true
	case c.state != Connected:
		h.For, h.Remedy, h.Silent, h.Failing = "a connection to "+c.address, c.downRemedy(false), down, down
	case aside >= 0:
		h.For, h.Remedy, h.Silent = "another attempt, because it was set aside", asideRemedy(m.about.Name), true
		h.Failing, h.Err = true, c.OldestAside[aside].Reason
	case c.Rate > 0 && !c.Stalled:
		h.For = fmt.Sprintf("its turn at %d messages per second", c.Rate)
		h.Remedy = "raise " + spell("maxPublishRate") + " or the remote broker's rate limit, or forward fewer topics"
	case c.Stalled || h.Err != "":
		h.For, h.Remedy, h.Silent = "the remote broker", health.BridgeStalled.Hint, c.Stalled
	default:
		h.For, h.Remedy = "the remote broker", afterOutage+"raise "+spell("maxInflight")+" or forward fewer topics"
	}
	return h
}

const afterOutage = "this is normal after an outage; if the lag keeps growing, "

func asideRemedy(bridge string) string {
	return "they are retried slowly; fix the cause on the remote broker, or discard them (rocketmqtt bridges discard " + bridge + ")"
}

func (c *Condition) downRemedy(webhook bool) string {
	switch {
	case webhook && c.failures.isolated:
		return "make the server accept that message; to skip it instead, make the server respond with 400 and set the webhook's " +
			"dropRejected; see docs/guides/webhooks.md"
	case webhook:
		return "check the HTTP server, and the webhook's url, secret and headers; see docs/guides/webhooks.md"
	case c.state == Stopped:
		return "it is set to start only once, so restart the node"
	}
	return "check the remote broker, and the bridge's address, credentials and certificates"
}

// reportFailures publishes the lanes that are retrying.
func (p *pump) reportFailures() {
	f := failures{lanes: len(p.lanes)}
	for i := range p.lanes {
		if l := &p.lanes[i]; l.backoff != 0 && len(l.queue) > 0 {
			f.all = append(f.all, laneFailure{i, l.queue[0].arrived, l.err, l.response})
		}
	}
	slices.SortFunc(f.all, func(a, b laneFailure) int { return cmp.Or(a.since.Compare(b.since), a.lane-b.lane) })
	f.isolated = len(f.all) > 0 && !p.succeededAt.Before(f.all[len(f.all)-1].since)
	p.Update(func(c *Condition) { c.failures = f })
}

// describeBatch names the topics of a call, because any of its messages may be why it fails.
func describeBatch(batch []*Message) string {
	const maxTopics = 3
	if len(batch) == 1 {
		return fmt.Sprintf("a message on %.200q", batch[0].Topic)
	}
	var topics []string
	for _, m := range batch {
		if name := fmt.Sprintf("%.100q", m.Topic); len(topics) <= maxTopics && !slices.Contains(topics, name) {
			topics = append(topics, name)
		}
	}
	if len(topics) > maxTopics {
		topics[maxTopics] = "and others"
	}
	return fmt.Sprintf("%d messages on %s", len(batch), strings.Join(topics, ", "))
}
