package session

import (
	"bytes"
	"encoding/base64"
	"slices"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// An MQTT 5 client that sets publisherProperty in SUBSCRIBE learns from user properties who
// published each message, and when it was stored.
//
// Forged properties are removed when a message is sent, not when it arrives. Messages also enter
// the log through RocketMQ applications, imports and older nodes, and may predate the setting.
const (
	publisherProperty = "rocketmqtt-publisher"

	clientProperty = "rocketmqtt-client"
	userProperty   = "rocketmqtt-user"
	timeProperty   = "rocketmqtt-time"
	base64Suffix   = "-base64"

	// timeLayout is RFC 3339 in UTC. Its fixed length keeps the size of a packet from changing
	// between the check against the Maximum Packet Size and the write.
	timeLayout = "2006-01-02T15:04:05.000Z"
)

const mayNotSeePublishers = "the client is not allowed to ask for rocketmqtt-publisher"

// readPublisherRequest applies publisherProperty to the subscriptions of a SUBSCRIBE. If the client
// lacks the permission, they are refused, so that it does not trust properties that nobody checks.
func (c *Client) readPublisherRequest(p *mqtt.Subscribe, w *suback) {
	asks := func(u mqtt.UserProperty) bool { return string(u.Key) == publisherProperty && string(u.Value) != "0" }
	if !slices.ContainsFunc(p.User, asks) {
		return
	}
	allowed := c.maySeePublishers()
	for i, s := range w.subs {
		switch {
		case s == nil:
		case allowed:
			s.WithPublisher = true
		default:
			w.subs[i], w.Codes[i] = nil, mqtt.NotAuthorized
			c.report(msgSubscriptionRefused, &mqtt.Error{
				Code: mqtt.NotAuthorized, Reason: mayNotSeePublishers, LogFields: []any{"filter", s.name(), "key", "showPublishersTo"},
			})
		}
	}
	switch {
	case !c.wantsReasons: // [MQTT-3.1.2-29]
	case allowed:
		w.User = append(w.User, mqtt.UserProperty{Key: []byte(publisherProperty), Value: []byte("1")})
	default:
		w.Reason = mayNotSeePublishers
	}
}

func (l *link) maySeePublishers() bool {
	return slices.ContainsFunc(l.env.opts.ShowPublishersTo, func(user string) bool { return user == "*" || user == l.principal })
}

// asksForPublisherLocked reports whether a subscription that is not shared asks for the publishers
// of a topic.
func (set *subscriptionSet) asksForPublisherLocked(client, name string) bool {
	var room [4]*router.Subscription
	return slices.ContainsFunc(set.indexLocked(client).match(room[:0], name), func(s *router.Subscription) bool { return s.WithPublisher })
}

// addPublishers completes a page of retained messages for s. It may block on the store.
func (rd *retainedDelivery) addPublishers(s *subscription, recs []store.Record) error {
	own := rd.consumer()
	rd.mu.Lock()
	asks := s.WithPublisher || (own != nil && own.opts.WantsRetainedPublishers)
	rd.mu.Unlock()
	if !asks {
		return nil
	}
	return rd.env.opts.Store.AddPublishers(recs)
}

// rewritesProperties reports whether the properties of rec may have to change. A client that may
// see publishers gets no forgeries through any subscription, because its handler for messages
// usually cannot tell them apart. Other clients get the properties unaltered [MQTT-3.3.2-17].
func (w *publishWriter) rewritesProperties(rec *store.Record, d *delivery) bool {
	return w.version == mqtt.V5 && (d.withPublisher || (len(rec.Forward) > 0 && w.maySeePublishers()))
}

// rewriteProperties replaces o.Forward with a buffer that the caller must return to env.properties.
func (w *publishWriter) rewriteProperties(o *mqtt.Outgoing, rec *store.Record, d *delivery) *[]byte {
	buffer := w.env.properties.get()
	b := (*buffer)[:0]
	// A stored subscription can outlive the permission.
	if d.withPublisher && w.maySeePublishers() {
		b = appendName(b, clientProperty, rec.Publisher.Client)
		b = appendName(b, userProperty, rec.Publisher.User)
		if ms := w.env.storeTimeOf(rec); ms != 0 {
			var room [len(time.RFC3339Nano)]byte // formatting writes all nine digits first
			b = mqtt.AppendUserProperty(b, timeProperty, string(w.env.opts.Clock.ToWall(ms).UTC().AppendFormat(room[:0], timeLayout)))
		}
	}
	*buffer = mqtt.AppendForwardExcept(b, rec.Forward, isProvenanceProperty)
	o.Forward = *buffer
	return buffer
}

// appendName appends a property unless name is empty. Clients may disconnect when they receive a
// control character (section 1.5.4), so a publisher could otherwise block them with its client ID.
func appendName(dst []byte, key, name string) []byte {
	switch {
	case name == "":
		return dst
	case utf8.ValidString(name) && topic.Printable(name):
		return mqtt.AppendUserProperty(dst, key, name)
	}
	return mqtt.AppendUserProperty(dst, key+base64Suffix, base64.StdEncoding.EncodeToString([]byte(name)))
}

// isProvenanceProperty ignores letter case, because applications may treat properties like headers.
func isProvenanceProperty(key []byte) bool {
	for _, own := range []string{clientProperty, userProperty, timeProperty, clientProperty + base64Suffix, userProperty + base64Suffix} {
		if bytes.EqualFold(key, []byte(own)) {
			return true
		}
	}
	return false
}

// storeTimeOf returns when rec was stored, or 0 if that is unknown. A QoS 0 message that bypasses
// the embedded log has only just arrived.
func (e *env) storeTimeOf(rec *store.Record) int64 {
	if rec.Order.Time == 0 && rec.Offset < 0 {
		return e.now()
	}
	return rec.Order.Time
}

// propertyBuffers lends buffers for rewritten properties. The zero value is ready to use.
type propertyBuffers struct{ pool sync.Pool }

func (p *propertyBuffers) get() *[]byte {
	if b, ok := p.pool.Get().(*[]byte); ok {
		return b
	}
	return new([]byte)
}

func (p *propertyBuffers) put(b *[]byte) {
	const maxKept = 64 << 10
	if cap(*b) <= maxKept {
		p.pool.Put(b)
	}
}
