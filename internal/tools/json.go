package tools

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

const jsonTime = "2006-01-02T15:04:05.000000-0700"

// formatJSON expands %j, or %J if embed is set, which embeds the payload as JSON instead of as a
// string.
func (o *options) formatJSON(m *message, now time.Time, embed bool) []byte {
	valid := embed && json.Valid(m.Payload)
	if !o.Mosquitto {
		out := ourJSON(m, now, valid)
		if o.pretty {
			out = layOut(out, true, unchanged)
		}
		return out
	}
	out := fmt.Appendf(nil, `{"tst":"%s","topic":%s,"qos":%d,"retain":%d,"payloadlen":%d,`,
		now.Format(jsonTime), quote(m.Topic), m.QoS, bit(m.Retain), len(m.Payload))
	if m.QoS > 0 {
		out = fmt.Appendf(out, `"mid":%d,`, m.PacketID)
	}
	if len(m.properties) > 0 {
		out = fmt.Appendf(out, `"properties":{%s},`, mosquittoProperties(m.properties))
	}
	payload := m.Payload
	switch {
	case len(payload) == 0:
		payload = []byte("null")
	case !embed:
		payload = quote(payload)
	case valid:
		payload = layOut(payload, false, normalize)
	default:
		o.warn("Error: Message payload is not valid JSON on topic %s.\n", m.Topic)
		return nil
	}
	return layOut(fmt.Appendf(out, `"payload":%s}`, payload), o.pretty, unchanged)
}

// mosquittoProperties returns the members of the properties object. The user properties form one
// object, in the place of the first.
func mosquittoProperties(all propertyList) string {
	var members, users []string
	firstUser := 0
	for _, p := range all {
		switch p.dataType {
		case typePair:
			if users == nil {
				firstUser = len(members)
			}
			users = append(users, fmt.Sprintf("%s:%s", quote(p.key), quote(p.value)))
		case typeString, typeBinary:
			members = append(members, fmt.Sprintf("%q:%s", p.name, quote(p.value)))
		default:
			members = append(members, fmt.Sprintf("%q:%d", p.name, p.number))
		}
	}
	if users != nil {
		members = slices.Insert(members, firstUser, `"user-properties":{`+strings.Join(users, ",")+"}")
	}
	return strings.Join(members, ",")
}

// quote returns b as mosquitto writes a JSON string. It ends at the first zero byte, and keeps
// bytes that are not UTF-8.
func quote(b []byte) []byte {
	b, _, _ = bytes.Cut(b, []byte{0})
	out := []byte{'"'}
	for _, c := range b {
		if i := strings.IndexByte("\"\\\b\f\n\r\t", c); i >= 0 {
			out = append(out, '\\', `"\bfnrt`[i])
		} else if c < ' ' {
			out = fmt.Appendf(out, `\u%04x`, c)
		} else {
			out = append(out, c)
		}
	}
	return append(out, '"')
}

func unchanged(token []byte) []byte { return token }

// normalize rewrites a string or a number as mosquitto does when it parses and prints a payload.
func normalize(token []byte) []byte {
	if token[0] == '"' {
		var text string
		if bytes.Contains(token, []byte(`\u`)) || bytes.Contains(token, []byte(`\/`)) {
			if json.Unmarshal(token, &text) == nil {
				return quote([]byte(text))
			}
		}
		return token
	}
	n, err := strconv.ParseFloat(string(token), 64)
	switch {
	case math.IsInf(n, 0):
		return []byte("null")
	case err != nil:
		return token // true, false or null
	}
	const epsilon = 0x1p-52
	short := fmt.Sprintf("%.15g", n)
	if math.Abs(atof(short)-n) <= math.Abs(n)*epsilon {
		return []byte(short)
	}
	return fmt.Appendf(nil, "%.17g", n)
}

// layOut replaces the white space of valid JSON, and passes each scalar through rewrite. If pretty
// is set, it puts each member of an object on its own line, as mosquitto does.
func layOut(in []byte, pretty bool, rewrite func(token []byte) []byte) (out []byte) {
	var open []byte // the brackets that are not closed yet
	space := func(text string, tabs int) {
		if pretty {
			out = append(out, text+strings.Repeat("\t", tabs)...)
		}
	}
	for in = bytes.TrimLeft(in, " \t\r\n"); len(in) > 0; in = bytes.TrimLeft(in, " \t\r\n") {
		c := in[0]
		if n := scalarLength(in); n > 0 {
			out, in = append(out, rewrite(in[:n])...), in[n:]
			continue
		}
		in = in[1:]
		switch c {
		case '{', '[':
			open = append(open, c)
		case '}':
			space("\n", len(open)-1)
			fallthrough
		case ']':
			open = open[:len(open)-1]
		}
		out = append(out, c)
		switch {
		case c == ':':
			space("\t", 0)
		case c == ',' && open[len(open)-1] == '[':
			space(" ", 0)
		case c == ',', c == '{' && bytes.TrimLeft(in, " \t\r\n")[0] != '}':
			space("\n", len(open))
		}
	}
	return out
}

// scalarLength returns the length of the string, number or literal at the start of valid JSON, or 0
// if it starts with punctuation.
func scalarLength(in []byte) int {
	if in[0] != '"' {
		if n := bytes.IndexAny(in, "{}[],: \t\r\n"); n >= 0 {
			return n
		}
		return len(in)
	}
	n := 1
	for in[n] != '"' {
		n += 1 + bit(in[n] == '\\')
	}
	return n + 1
}

// ourJSON encodes m as the subcommand does. It has mosquitto's field names, but is always valid
// UTF-8, and keeps user properties with equal names apart.
func ourJSON(m *message, now time.Time, embed bool) []byte {
	out := struct {
		Time       string         `json:"tst"`
		Topic      string         `json:"topic"`
		QoS        byte           `json:"qos"`
		Retain     int            `json:"retain"`
		Length     int            `json:"payloadlen"`
		PacketID   uint16         `json:"mid,omitempty"`
		Properties map[string]any `json:"properties,omitempty"`
		Payload    any            `json:"payload"`
	}{now.Format(jsonTime), string(m.Topic), m.QoS, bit(m.Retain), len(m.Payload), m.PacketID, map[string]any{}, string(m.Payload)}
	var users []map[string]string
	for _, p := range m.properties {
		switch p.dataType {
		case typePair:
			users = append(users, map[string]string{string(p.key): string(p.value)})
			out.Properties["user-properties"] = users
		case typeString, typeBinary:
			out.Properties[p.name] = string(p.value)
		default:
			out.Properties[p.name] = p.number
		}
	}
	if embed {
		out.Payload = json.RawMessage(m.Payload)
	}
	b, _ := json.Marshal(&out) // cannot fail for these types and a valid payload
	return b
}
