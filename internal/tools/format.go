package tools

import (
	"bytes"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// directive is a part of a -F format: literal text, a % conversion, or an @ conversion.
type directive struct {
	literal    string
	mark, verb byte // such as '%' and 't'; 0 for literal text
	left, zero bool
	width      int
	precision  int // unset if there is none
}

const (
	conversions = "%ACDEFIJlmpPqrRStUxXj"
	maxWidth    = 1 << 20
)

var conversion = regexp.MustCompile(`^%([-0]?)([0-9]*)(\.[0-9]*)?`)

// setFormat parses -F, so that a mistake is reported before the first message arrives.
func (o *options) setFormat(format string) error {
	o.format = nil
	if o.Mosquitto {
		o.format = []directive{} // an empty format prints empty lines
	}
	for format != "" {
		d, n, err := o.parseDirective(format)
		if err != nil {
			return err
		}
		o.format, format = append(o.format, d), format[n:]
	}
	return nil
}

// parseDirective returns the directive at the start of format, and its length. The subcommand
// prints an @ or a backslash that starts no directive as it is.
func (o *options) parseDirective(format string) (d directive, n int, err error) {
	if i := strings.IndexAny(format+"%", `%@\`); i > 0 {
		return directive{literal: format[:i]}, i, nil
	}
	if format[0] == '%' {
		return parseConversion(format)
	}
	next := format[1:min(2, len(format))]
	escapes := map[string]string{
		`\\`: `\`, `\0`: "\x00", `\a`: "\a", `\e`: "\x1b", `\n`: "\n", `\r`: "\r", `\t`: "\t", `\v`: "\v", "@@": "@",
	}
	if text, ok := escapes[format[:1]+next]; ok {
		return directive{literal: text}, 2, nil
	}
	if format[0] == '@' && next != "" {
		if _, known := strftime(next[0], time.Time{}); o.Mosquitto || (known && next != "%") {
			return directive{mark: '@', verb: next[0]}, 2, nil
		}
	}
	switch {
	case !o.Mosquitto:
		return directive{literal: format[:1]}, 1, nil
	case format[0] == '@':
		return d, 0, badArgument("Incomplete format specifier.\n")
	case next == "":
		return d, 0, badArgument("Incomplete escape specifier.\n")
	}
	return d, 0, badArgument("Invalid escape specifier '%s'.\n", next)
}

func parseConversion(format string) (d directive, n int, err error) {
	parts := conversion.FindStringSubmatch(format)
	n = len(parts[0])
	switch {
	case n == len(format):
		return d, 0, badArgument("Incomplete format specifier.\n")
	case strings.IndexByte(conversions, format[n]) < 0:
		return d, 0, badArgument("Invalid format specifier '%s'.\n", format[n:n+1])
	}
	d = directive{
		mark: '%', verb: format[n], left: parts[1] == "-", zero: strings.HasPrefix(strings.TrimPrefix(parts[1], "-")+parts[2], "0"),
		width: int(min(atoi(parts[2]), maxWidth)), precision: unset,
	}
	if parts[3] != "" {
		d.precision = int(min(atoi(parts[3][1:]), maxWidth))
	}
	return d, n + 1, nil
}

// line returns the output for a message.
func (o *options) line(m *message, now time.Time) (out []byte) {
	switch {
	case o.format != nil:
		for _, d := range o.format {
			out = append(out, o.expand(d, m, now)...)
		}
	case o.Mosquitto && len(m.Payload) == 0:
		if !o.verbose || o.noNewline {
			return nil
		}
		out = fmt.Appendf(nil, "%s (null)", o.escape(m.Topic))
	case o.verbose:
		out = fmt.Appendf(nil, "%s %s", o.escape(m.Topic), o.escape(m.Payload))
	default:
		out = o.escape(m.Payload)
	}
	if o.noNewline {
		return out
	}
	return append(out[:len(out):len(out)], '\n')
}

func (o *options) expand(d directive, m *message, now time.Time) []byte {
	switch d.mark {
	case '@':
		text, _ := strftime(d.verb, now)
		return []byte(text)
	case '%':
		return o.escape(o.convert(d, m, now))
	}
	return []byte(d.literal)
}

// convert expands a % conversion. Widths count bytes, and apply only where mosquitto applies them.
func (o *options) convert(d directive, m *message, now time.Time) []byte {
	switch d.verb {
	case 't':
		return d.formatText(m.Topic)
	case 'p', 'x', 'X':
		return d.formatPayload(m.Payload)
	case 'l':
		return d.formatNumber(uint32(len(m.Payload)))
	case 'm':
		return d.formatNumber(uint32(m.PacketID))
	case 'q':
		return []byte{'0' + m.QoS}
	case 'r':
		return []byte(strconv.Itoa(bit(m.Retain)))
	case 'I':
		return d.formatText(now.AppendFormat(nil, "2006-01-02T15:04:05-0700"))
	case 'U':
		return fmt.Appendf(nil, "%d.%09d", now.Unix(), now.Nanosecond())
	case 'j', 'J':
		return o.formatJSON(m, now, d.verb == 'J')
	case 'C':
		return d.formatText(m.ContentType)
	case 'R':
		if m.ResponseTopic == nil {
			return nil
		}
		return d.formatText(m.ResponseTopic)
	case 'D':
		return m.CorrelationData
	case 'P':
		var all [][]byte
		for _, u := range m.User {
			all = append(all, fmt.Appendf(nil, "%s:%s", u.Key, u.Value))
		}
		return bytes.Join(all, []byte(" "))
	case '%':
		return []byte("%")
	}
	name := map[byte]string{
		'A': "topic-alias", 'E': "message-expiry-interval", 'F': "payload-format-indicator", 'S': "subscription-identifier",
	}[d.verb]
	for _, p := range m.properties {
		if p.name == name {
			return d.formatNumber(p.number)
		}
	}
	if o.Mosquitto {
		return bytes.Repeat(d.filler(), d.width)
	}
	return d.formatNumber(0)
}

func (d directive) filler() []byte {
	if d.zero {
		return []byte("0")
	}
	return []byte(" ")
}

// pad extends b to the field width. Padding on the right always consists of spaces.
func (d directive) pad(b, filler []byte) []byte {
	missing := d.width - len(b)
	switch {
	case missing <= 0:
		return b
	case d.left:
		return append(b[:len(b):len(b)], bytes.Repeat([]byte(" "), missing)...)
	}
	return append(bytes.Repeat(filler, missing), b...)
}

func (d directive) formatNumber(n uint32) []byte {
	return d.pad(strconv.AppendUint(nil, uint64(n), 10), d.filler())
}

func (d directive) formatText(b []byte) []byte {
	if d.precision != unset {
		b = b[:min(len(b), d.precision)]
	}
	return d.pad(b, []byte(" "))
}

// formatPayload cuts a payload to the field width. Like mosquitto, it prints at most half of a
// payload in hexadecimal if there is a width.
func (d directive) formatPayload(b []byte) []byte {
	if d.width > 0 {
		b = b[:min(len(b), d.width)/(1+bit(d.verb != 'p'))]
	}
	if d.verb != 'p' {
		b = fmt.Appendf(nil, "%"+string(d.verb), b)
	}
	return d.pad(b, d.filler())
}

// escape returns b with control characters escaped if the output is a terminal, so that messages
// cannot control the terminal. Otherwise it returns b unchanged.
func (e *Env) escape(b []byte) []byte {
	if !e.Terminal {
		return b
	}
	return EscapeControls(b)
}

// EscapeControls replaces the characters that could control a terminal with codes such as \x1b. It
// keeps newlines and tabs.
func EscapeControls(b []byte) []byte {
	if !bytes.ContainsFunc(b, isTerminalControl) {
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
	return r == utf8.RuneError || (unicode.IsControl(r) && r != '\n' && r != '\t') || unicode.Is(unicode.Bidi_Control, r)
}
