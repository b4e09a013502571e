package main

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// printer prints messages in the format that the flags of the sub command select.
type printer struct {
	command *subCommand
	to      io.Writer
	// escape control characters, so that messages cannot control the terminal
	terminal bool
	arrived  chan struct{} // signaled when a message arrives
	printed  int

	mu   sync.Mutex
	done bool // no more messages are wanted
	err  error
}

// result reports whether the printer has finished, and returns the write error if one stopped it.
func (p *printer) result() (done bool, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.done, p.err
}

// message implements client.Options.Message.
func (p *printer) message(m *mqtt.Publish) (more bool) {
	more, err := p.print(m)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.done, p.err = !more, err
	return more
}

func (p *printer) print(m *mqtt.Publish) (more bool, err error) {
	s := p.command
	select {
	case p.arrived <- struct{}{}:
	default:
	}
	switch {
	case s.RetainedOnly && !m.Retain:
		return false, nil
	case s.NotRetained && m.Retain, matchesAny(s.Without, string(m.Topic)):
		return true, nil
	}
	if _, err := p.to.Write(p.line(m)); err != nil {
		return false, err
	}
	p.printed++
	return p.printed != s.Count, nil
}

func matchesAny(filters []string, name string) bool {
	return slices.ContainsFunc(filters, func(f string) bool { return topic.Match(f, name) })
}

func (p *printer) line(m *mqtt.Publish) []byte {
	s := p.command
	var line []byte
	switch {
	case s.Format != "":
		line = p.format(s.Format, m, time.Now())
	case s.Verbose:
		line = fmt.Appendf(nil, "%s %s", p.text(m.Topic), p.text(m.Payload))
	default:
		line = p.text(m.Payload)
	}
	if !s.NoNewline {
		line = append(line[:len(line):len(line)], '\n')
	}
	return line
}

// text returns b with control characters escaped if the output is a terminal, and unchanged
// otherwise.
func (p *printer) text(b []byte) []byte {
	if !p.terminal || !bytes.ContainsFunc(b, isTerminalControl) {
		return b
	}
	var out []byte
	for len(b) > 0 {
		r, n := utf8.DecodeRune(b)
		if isTerminalControl(r) {
			out = fmt.Appendf(out, `\x%02x`, b[:n])
		} else {
			out = append(out, b[:n]...)
		}
		b = b[n:]
	}
	return out
}

func isTerminalControl(r rune) bool {
	return r == utf8.RuneError || unicode.IsControl(r) && r != '\n' && r != '\t' || unicode.Is(unicode.Bidi_Control, r)
}

const conversions = "%ACDEFIJlmpPqrRStUxXj"

// checkFormat validates the -F format, so that a mistake is reported before the first message
// arrives.
func checkFormat(format string) error {
	for i := 0; i < len(format); i++ {
		if format[i] != '%' {
			continue
		}
		i++
		if i == len(format) || !strings.Contains(conversions, format[i:i+1]) {
			return usageError("-F: unknown conversion %%%s; the supported ones are: %s", format[i:min(i+1, len(format))], conversions)
		}
	}
	return nil
}

var escapes = strings.NewReplacer(`\\`, `\`, `\n`, "\n", `\t`, "\t", `\r`, "\r", `\0`, "\x00", `\e`, "\x1b", `\a`, "\a")

// format expands the format specifiers of mosquitto_sub's -F option.
func (p *printer) format(format string, m *mqtt.Publish, now time.Time) []byte {
	format = escapes.Replace(format)
	var out []byte
	for i := 0; i < len(format); i++ {
		if format[i] != '%' {
			out = append(out, format[i])
			continue
		}
		i++
		out = append(out, p.convert(format[i], m, now)...)
	}
	return out
}

func (p *printer) convert(what byte, m *mqtt.Publish, now time.Time) []byte {
	switch what {
	case 'C':
		return p.text(m.ContentType)
	case 'D':
		return p.text(m.CorrelationData)
	case 'I':
		return now.AppendFormat(nil, "2006-01-02T15:04:05-0700")
	case 'U':
		return fmt.Appendf(nil, "%d.%09d", now.Unix(), now.Nanosecond())
	case 'J', 'j':
		return formatJSON(m, now, what == 'J')
	case 'P':
		var all [][]byte
		for _, u := range m.User {
			all = append(all, fmt.Appendf(nil, "%s:%s", p.text(u.Key), p.text(u.Value)))
		}
		return bytes.Join(all, []byte(" "))
	case 'p':
		return p.text(m.Payload)
	case 'R':
		return p.text(m.ResponseTopic)
	case 't':
		return p.text(m.Topic)
	case 'x':
		return []byte(hex.EncodeToString(m.Payload))
	case 'X':
		return []byte(strings.ToUpper(hex.EncodeToString(m.Payload)))
	case '%':
		return []byte("%")
	}
	return strconv.AppendUint(nil, numberOf(what, m), 10)
}

func numberOf(what byte, m *mqtt.Publish) uint64 {
	switch what {
	case 'A':
		return uint64(m.TopicAlias)
	case 'E':
		return uint64(m.MessageExpiry)
	case 'F':
		return uint64(m.PayloadFormat)
	case 'l':
		return uint64(len(m.Payload))
	case 'm':
		return uint64(m.PacketID)
	case 'q':
		return uint64(m.QoS)
	case 'r':
		if m.Retain {
			return 1
		}
	case 'S':
		if len(m.SubscriptionIDs) > 0 {
			return uint64(m.SubscriptionIDs[0])
		}
	}
	return 0
}

// formatJSON encodes m with the same field names as mosquitto_sub. If embed is set and the payload
// is valid JSON, the payload is embedded as JSON instead of as a string.
func formatJSON(m *mqtt.Publish, now time.Time, embed bool) []byte {
	type message struct {
		Time       string         `json:"tst"`
		Topic      string         `json:"topic"`
		QoS        byte           `json:"qos"`
		Retain     uint64         `json:"retain"`
		Length     int            `json:"payloadlen"`
		PacketID   uint16         `json:"mid,omitempty"`
		Properties map[string]any `json:"properties,omitempty"`
		Payload    any            `json:"payload"`
	}
	out := message{
		Time: now.Format("2006-01-02T15:04:05.000000-0700"), Topic: string(m.Topic), QoS: m.QoS, Retain: numberOf('r', m),
		Length: len(m.Payload), PacketID: m.PacketID, Properties: propertiesOf(m), Payload: string(m.Payload),
	}
	if embed && json.Valid(m.Payload) {
		out.Payload = json.RawMessage(m.Payload)
	}
	b, err := json.Marshal(&out)
	if err != nil { // cannot happen for these types
		return []byte(err.Error())
	}
	return b
}

func propertiesOf(m *mqtt.Publish) map[string]any {
	all := map[string]any{}
	for name, value := range map[string][]byte{
		"content-type": m.ContentType, "response-topic": m.ResponseTopic, "correlation-data": m.CorrelationData,
	} {
		if value != nil {
			all[name] = string(value)
		}
	}
	if m.HasPayloadFormat {
		all["payload-format-indicator"] = m.PayloadFormat
	}
	if m.HasMessageExpiry {
		all["message-expiry-interval"] = m.MessageExpiry
	}
	if len(m.User) > 0 {
		user := make([]map[string]string, len(m.User))
		for i, u := range m.User {
			user[i] = map[string]string{string(u.Key): string(u.Value)}
		}
		all["user-properties"] = user
	}
	return all
}
