package console

import (
	"fmt"
	"math"
	"net/netip"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
)

// showText replaces invisible and bidirectional control characters with escape codes. All text on a
// page goes through it, so that one name cannot pass for another.
func showText(s string) string {
	hidden := func(r rune) bool {
		return r == utf8.RuneError || (!unicode.IsPrint(r) && r != ' ') || unicode.Is(unicode.Bidi_Control, r) ||
			unicode.Is(unicode.Variation_Selector, r)
	}
	if !strings.ContainsFunc(s, hidden) {
		return s
	}
	var b strings.Builder
	for _, r := range s {
		switch {
		case !hidden(r):
			b.WriteRune(r)
		case r > math.MaxUint16:
			fmt.Fprintf(&b, `\U%08X`, r)
		default:
			fmt.Fprintf(&b, `\u%04X`, r)
		}
	}
	return b.String()
}

// showSpaces is like showText for a topic, but also marks the spaces at the start and end of each
// level. They are a common reason why a subscription does not match.
func showSpaces(name string) string {
	levels := strings.Split(showText(name), "/")
	for i, level := range levels {
		rest := strings.TrimLeft(level, " ")
		inner := strings.TrimRight(rest, " ")
		levels[i] = strings.Repeat("␣", len(level)-len(rest)) + inner + strings.Repeat("␣", len(rest)-len(inner))
	}
	return strings.Join(levels, "/")
}

// payload applies showText to each line of a payload.
func payload(s *string) string {
	if s == nil {
		return ""
	}
	lines := strings.Split(strings.ReplaceAll(*s, "\r\n", "\n"), "\n")
	for i, l := range lines {
		lines[i] = showText(strings.ReplaceAll(l, "\t", "    "))
	}
	return strings.Join(lines, "\n")
}

type integer interface{ int | int64 }

// count formats an integer with thousands separators.
func count[T integer](n T) string { return termtext.Thousands(n) }

// rate formats a per-second rate. Values below 10 get one decimal place, and those below 0.1 get
// two, so that a topic with one message per minute does not look idle.
func rate(v float64) string {
	if v > 0 && v < 0.1 {
		return fmt.Sprintf("%.2f", v)
	}
	if v > 0 && v < 10 {
		return strings.TrimSuffix(fmt.Sprintf("%.1f", v), ".0")
	}
	return count(int64(math.Round(v)))
}

// size formats a number of bytes in the binary units that the settings and the commands use.
func size[T integer | float64](bytes T) string {
	n := float64(bytes)
	units := []string{"B", "KiB", "MiB", "GiB", "TiB"}
	i := 0
	for ; n >= 1000 && i < len(units)-1; i++ {
		n /= 1024
	}
	if i > 0 && n < 10 {
		return fmt.Sprintf("%.1f %s", n, units[i])
	}
	return fmt.Sprintf("%.0f %s", n, units[i])
}

// ago formats the time since t.
func ago(t time.Time) string { return span(time.Since(t).Truncate(time.Second)) }

// seconds is like span for a number of seconds.
func seconds(n float64) string { return span(time.Duration(n * float64(time.Second))) }

// span formats a duration in a single unit.
func span(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d < time.Millisecond && d > 0:
		return fmt.Sprintf("%d µs", d.Microseconds())
	case d < time.Second && d > 0:
		return fmt.Sprintf("%.1f ms", float64(d)/float64(time.Millisecond))
	case d < 2*time.Minute:
		return fmt.Sprintf("%d s", int(d.Seconds()))
	case d < 2*time.Hour:
		return fmt.Sprintf("%d min", int(d.Minutes()))
	case d < 2*day:
		return fmt.Sprintf("%d h", int(d.Hours()))
	}
	return fmt.Sprintf("%d days", int(d/day))
}

// age is like ago, but for times that are not accurate to the millisecond.
func age(t time.Time) string {
	if time.Since(t) < time.Second {
		return "just now"
	}
	return ago(t) + " ago"
}

// moment formats a timestamp in the node's time zone, and omits the date if it is today.
func moment(t time.Time) string { return withDate(t, "15:04:05 MST") }

// instant is like moment, but includes milliseconds.
func instant(t time.Time) string { return withDate(t, "15:04:05.000 MST") }

func withDate(t time.Time, layout string) string {
	t = t.Local()
	switch now := time.Now(); {
	case t.Year() != now.Year():
		layout = "Jan 2 2006 " + layout
	case t.YearDay() != now.YearDay():
		layout = "Jan 2 " + layout
	}
	return t.Format(layout)
}

// oneLine returns the beginning of a payload as a single line.
func oneLine(m *admin.Seen) string {
	const maxRunes = 200
	whole := strings.Join(strings.Fields(*m.Payload), " ")
	short := fmt.Sprintf("%.*s", maxRunes, whole)
	if m.Truncated || len(short) < len(whole) {
		short += "…"
	}
	return short
}

// unshared strips the $share/name/ prefix from a filter, if it has one.
func unshared(filter string) string {
	if rest, shared := strings.CutPrefix(filter, "$share/"); shared {
		_, filter, _ = strings.Cut(rest, "/")
	}
	return filter
}

func capital(s string) string {
	r, n := utf8.DecodeRuneInString(s)
	if r == utf8.RuneError { // also if s is empty
		return s
	}
	return string(unicode.ToUpper(r)) + s[n:]
}

// hasPort reports whether an address belongs to a network connection. Bridges and the test client
// connect within the process.
func hasPort(address string) bool {
	peer, err := netip.ParseAddrPort(address)
	return err == nil && peer.Port() != 0
}
