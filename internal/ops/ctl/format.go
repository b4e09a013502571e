package ctl

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

func number[N int | int64](n N) string { return termtext.Thousands(n) }

// perSecond formats a rate so that a low one does not look like none.
func perSecond(rate float64) string {
	switch {
	case rate > 0 && rate < 0.05:
		return "<0.1"
	case rate > 0 && rate < 10:
		return fmt.Sprintf("%.1f", rate)
	}
	return number(int64(math.Round(rate)))
}

func byteSize[N int | int64](n N) string {
	if n < 1024 {
		return fmt.Sprintf("%d B", n)
	}
	size, unit := float64(n)/1024, 0
	for ; size >= 1024; size /= 1024 {
		unit++
	}
	return fmt.Sprintf("%.1f %ciB", size, "KMGTPE"[unit])
}

// timestamp formats a time in the local zone, as one word. It returns "" for an unknown time.
func timestamp(t *time.Time) string {
	if t == nil || t.IsZero() {
		return ""
	}
	return t.Local().Format(time.RFC3339)
}

// expiry formats the time at which something expires, which is nil if it never does.
func expiry(t *time.Time) string {
	if t == nil {
		return "never"
	}
	return timestamp(t)
}

// span formats a duration with its two largest units, such as 3d4h or 5m0s.
func span(d time.Duration) string {
	s := int64(max(d, 0) / time.Second)
	switch {
	case s >= 86400:
		return fmt.Sprintf("%dd%dh", s/86400, s%86400/3600)
	case s >= 3600:
		return fmt.Sprintf("%dh%dm", s/3600, s%3600/60)
	case s >= 60:
		return fmt.Sprintf("%dm%ds", s/60, s%60)
	}
	return fmt.Sprintf("%ds", s)
}

// age formats the time since t. It returns "" for an unknown time.
func age(t *time.Time) string {
	if t == nil || t.IsZero() {
		return ""
	}
	return span(time.Since(*t))
}

func yesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

// when returns text if the condition holds, and otherwise "".
func when(condition bool, text string) string {
	if condition {
		return text
	}
	return ""
}

// join joins the parts that are not empty.
func join(separator string, parts ...string) string {
	return strings.Join(slices.DeleteFunc(parts, func(s string) bool { return s == "" }), separator)
}

// payload formats as much of a payload as the node has sent.
func payload(m *admin.Seen) string {
	if m.Payload == nil {
		return when(m.Size > 0, "(hidden)") // the caller is not an operator
	}
	return when(m.Encoding == "hex", "hex:") + *m.Payload + when(m.Truncated, "…")
}

// preview formats the beginning of a payload for a table.
func preview(m *admin.Seen) string { return termtext.Truncate(termtext.Escape(payload(m)), 60) }

// sender formats the client ID of a message's publisher for a table, and marks a will.
func sender(m *admin.Seen) string { return join(" ", m.Client, when(m.Will, "(will)")) }

func qos(level byte) string { return strconv.Itoa(int(level)) }

// addMessage appends the lines that describe a message.
func (d *details) addMessage(m *admin.Seen) {
	d.add("Time", timestamp(m.Time))
	d.add("QoS", qos(m.QoS))
	d.add("Publisher", m.Client+when(m.User != "", " (user "+m.User+")"))
	d.add("Will", when(m.Will, "yes"))
	d.add("Expires", timestamp(m.Expires))
	if p := m.Properties; p != nil {
		d.add("Payload format", p.PayloadFormat)
		d.add("Content type", p.ContentType)
		d.add("Response topic", p.ResponseTopic)
		d.add("Correlation data", when(p.CorrelationEncoding == "hex", "hex:")+p.CorrelationData)
		for _, u := range p.User {
			d.add("User property", u.Name+"="+u.Value)
		}
		d.add("Properties", when(p.Omitted, "too large or malformed to show"))
	}
	d.add("Size", byteSize(m.Size))
	d.add("Payload", payload(m))
}
