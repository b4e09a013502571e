package webhook

import (
	"bytes"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/rocketmqtt/rocketmqtt/internal/consumer"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// The values of Config.Format.
const (
	FormatJSON = "json"
	FormatRaw  = "raw"
)

// writeBody encodes messages that have their IDs. Every call produces the same bytes.
func (w *Config) writeBody(e *encoder, posts []*consumer.Message) {
	switch {
	case w.Format == FormatRaw:
		for _, p := range posts {
			e.raw(p.Payload)
			if w.BatchSize > 1 && !bytes.HasSuffix(p.Payload, []byte("\n")) {
				e.literal("\n")
			}
		}
	case w.BatchSize > 1:
		e.literal("[")
		for i, p := range posts {
			writeMessage(e.literal(commaIf(i > 0)), p)
		}
		e.literal("]")
	default:
		writeMessage(e, posts[0])
	}
}

func commaIf(needed bool) string {
	if needed {
		return ","
	}
	return ""
}

// writeMessage writes the JSON form of a message. Its fields have the names that EMQX uses.
func writeMessage(e *encoder, p *consumer.Message) {
	e.literal(`{"id":"`).literal(p.ID)
	e.literal(`","event":"message.publish","clientid":`).text([]byte(p.Publisher.Client))
	e.literal(`,"username":`).text([]byte(p.Publisher.User))
	e.literal(`,"topic":`).text([]byte(p.Topic))
	e.literal(`,"qos":`).number(int64(p.QoS))
	e.literal(`,"flags":{"retain":`).literal(strconv.FormatBool(p.Retain)).literal(`},"payload":`)
	if utf8.Valid(p.Payload) {
		e.text(p.Payload)
		e.literal(`,"payload_encoding":"plain"`)
	} else {
		e.binary(p.Payload)
		e.literal(`,"payload_encoding":"base64"`)
	}
	e.literal(`,"timestamp":`).number(p.StoredAt)
	e.literal(`,"publish_received_at":`).number(p.StoredAt)
	if len(p.Forward) > 0 {
		writeProperties(e, p.Forward)
	}
	e.literal("}")
}

func writeProperties(e *encoder, forward []byte) {
	var p mqtt.Properties
	if p.Decode(forward) != nil {
		return
	}
	fields := 0
	field := func(name string) *encoder {
		fields++
		return e.literal(commaIf(fields > 1)).literal(name)
	}
	e.literal(`,"pub_props":{`)
	if p.PayloadFormat != 0 {
		field(`"Payload-Format-Indicator":`).number(int64(p.PayloadFormat))
	}
	if len(p.ContentType) > 0 {
		field(`"Content-Type":`).text(p.ContentType)
	}
	if len(p.ResponseTopic) > 0 {
		field(`"Response-Topic":`).text(p.ResponseTopic)
	}
	if len(p.CorrelationData) > 0 {
		field(`"Correlation-Data":`).binary(p.CorrelationData)
	}
	if len(p.User) > 0 {
		field(`"User-Property":{`)
		for i, u := range lastOfEachName(p.User) {
			e.literal(commaIf(i > 0)).text(u.Key)
			e.literal(":").text(u.Value)
		}
		e.literal(`},"User-Property-Pairs":[`)
		for i, u := range p.User {
			e.literal(commaIf(i > 0)).literal(`{"key":`).text(u.Key)
			e.literal(`,"value":`).text(u.Value)
			e.literal("}")
		}
		e.literal("]")
	}
	e.literal("}")
}

// lastOfEachName returns the last property with each name, sorted by name.
func lastOfEachName(all []mqtt.UserProperty) []*mqtt.UserProperty {
	reversed := make([]*mqtt.UserProperty, len(all))
	for i := range all {
		reversed[len(all)-1-i] = &all[i]
	}
	slices.SortStableFunc(reversed, func(a, b *mqtt.UserProperty) int { return bytes.Compare(a.Key, b.Key) })
	return slices.CompactFunc(reversed, func(a, b *mqtt.UserProperty) bool { return bytes.Equal(a.Key, b.Key) })
}

// describeBody sets the headers that depend on the format. The publisher's content type is not
// used, because a client must not choose how the server parses a request.
func (w *Config) describeBody(h http.Header, first *consumer.Message) {
	if w.Format != FormatRaw {
		h["Content-Type"] = []string{"application/json"}
		return
	}
	h.Set("Content-Type", "application/octet-stream")
	if w.BatchSize > 1 {
		return
	}
	setEscaped(h, "Mqtt-Topic", first.Topic)
	setEscaped(h, "Mqtt-Client-Id", first.Publisher.Client)
	setEscaped(h, "Mqtt-Username", first.Publisher.User)
	h.Set("Mqtt-Qos", strconv.Itoa(int(first.QoS)))
	h.Set("Mqtt-Retain", strconv.FormatBool(first.Retain))
}

// setEscaped sets a header to a client's text in percent-encoding. It omits a long text, because
// many servers refuse more than 8 KB of headers, and the message would then block the webhook.
func setEscaped(h http.Header, name, text string) {
	const maxBytes = 2048
	if text == "" || len(text) > maxBytes {
		return
	}
	text = strings.ReplaceAll(strings.ReplaceAll(url.QueryEscape(text), "+", "%20"), "%2F", "/")
	if len(text) <= maxBytes {
		h.Set(name, text)
	}
}
