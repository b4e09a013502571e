package config

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/ban"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/listen"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
)

// kind describes a type of value: which values are allowed, and how they are parsed and formatted.
type kind[T any] struct {
	allowed  string // describes the allowed values; printed after the word "want" in error messages
	parse    func(string) (T, error)
	format   func(T) string
	freeText bool // every value is accepted
	isPath   bool // see Options.expandPath
	// suspect, if set, says why a valid value is probably a mistake, or returns "". The text is
	// printed after the key's name. For free text, it replaces likelyMistake.
	suspect func(T) string
}

// returned by parsers; the user sees kind.allowed instead
var errNotAllowed = errors.New("not allowed")

func ports() kind[Port] {
	return kind[Port]{
		allowed: "a port from 1 to 65535, 0 for any free one, or off",
		parse: func(s string) (Port, error) {
			if strings.EqualFold(s, "off") {
				return Off, nil
			}
			n, err := strconv.ParseUint(s, 10, 16)
			return Port(n), err
		},
		format: Port.String,
	}
}

func ints(low, high int) kind[int] {
	return kind[int]{
		allowed: fmt.Sprintf("a whole number from %d to %d", low, high),
		parse: func(s string) (int, error) {
			n, err := strconv.Atoi(s)
			if err == nil && (n < low || n > high) {
				err = errNotAllowed
			}
			return n, err
		},
		format: strconv.Itoa,
	}
}

func bools() kind[bool] {
	return kind[bool]{
		allowed: "true or false",
		parse: func(s string) (bool, error) {
			switch strings.ToLower(s) {
			case "true", "yes", "on", "1":
				return true, nil
			case "false", "no", "off", "0":
				return false, nil
			}
			return false, errNotAllowed
		},
		format: strconv.FormatBool,
	}
}

// texts accepts any text. The loader trims surrounding whitespace first, unless the key has
// KeepSpaces set.
func texts() kind[string] {
	return kind[string]{
		allowed: "text", freeText: true,
		parse:  func(s string) (string, error) { return s, nil },
		format: func(s string) string { return s },
	}
}

func oneOf(values ...string) kind[string] {
	return kind[string]{
		allowed: strings.Join(values, " or "),
		parse: func(s string) (string, error) {
			for _, v := range values {
				if strings.EqualFold(s, v) {
					return v, nil
				}
			}
			return "", errNotAllowed
		},
		format: func(s string) string { return s },
	}
}

// flushTypes parses RocketMQ's names for the flush modes. The result is true if messages are
// acknowledged after fsync, and false if they are acknowledged before it.
func flushTypes() kind[bool] {
	words := oneOf("SYNC_FLUSH", "ASYNC_FLUSH")
	return kind[bool]{
		allowed: words.allowed,
		parse: func(s string) (bool, error) {
			w, err := words.parse(s)
			return w == "SYNC_FLUSH", err
		},
		format: func(sync bool) string {
			if sync {
				return "SYNC_FLUSH"
			}
			return "ASYNC_FLUSH"
		},
	}
}

func levels() kind[slog.Level] {
	words := oneOf("debug", "info", "warn", "error")
	return kind[slog.Level]{
		allowed: "debug, info, warn or error",
		parse: func(s string) (l slog.Level, err error) {
			if strings.EqualFold(s, "warning") {
				s = "warn"
			}
			s, err = words.parse(s)
			if err == nil {
				err = l.UnmarshalText([]byte(s))
			}
			return l, err
		},
		format: func(l slog.Level) string { return strings.ToLower(l.String()) },
	}
}

// hosts parses a list of addresses and host names to listen on. See package listen.
func hosts() kind[[]string] {
	k := list(", ;", "comma-separated IP addresses or host names, or * for all interfaces (0.0.0.0 is IPv4 only)", func(s string) error {
		if _, _, isInterface := listen.CutInterface(s); isInterface || s == allInterfaces || isAddress(plainHost(s)) || isHostName(s) {
			return nil
		}
		return errNotAllowed
	})
	split := k.parse
	k.parse = func(s string) ([]string, error) {
		v, err := split(s)
		for i := range v {
			v[i] = plainHost(v[i])
		}
		switch {
		case err == nil && len(v) == 0:
			return nil, errNotAllowed
		// use one listener for all interfaces, because separate listeners would conflict
		case slices.Contains(v, allInterfaces), slices.Contains(v, "0.0.0.0") && slices.Contains(v, "::"):
			return []string{allInterfaces}, err
		}
		return v, err
	}
	return k
}

// plainHost returns an IP address in canonical form, without the brackets used in URLs. Any other
// string is returned unchanged.
func plainHost(s string) string {
	a, err := netip.ParseAddr(strings.TrimSuffix(strings.TrimPrefix(s, "["), "]"))
	if err != nil {
		return s
	}
	return a.String()
}

func isAddress(s string) bool { _, err := netip.ParseAddr(s); return err == nil }

// isHostName reports whether s looks like a host name. It rejects mistyped IP addresses such as
// "192.168.1".
func isHostName(s string) bool {
	const letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
	last := s[strings.LastIndexByte(strings.TrimSuffix(s, "."), '.')+1:]
	return strings.Trim(s, letters+"0123456789.-_") == "" && strings.ContainsAny(last, letters)
}

// prefixes parses a list of IP addresses and networks.
func prefixes() kind[[]netip.Prefix] {
	texts := list(", ;", "comma-separated IP addresses or networks such as 10.0.0.0/8", func(s string) error {
		_, err := ban.ParseNetwork(s)
		return err
	})
	return kind[[]netip.Prefix]{
		allowed: texts.allowed,
		parse: func(s string) (all []netip.Prefix, err error) {
			v, err := texts.parse(s)
			for _, s := range v {
				p, _ := ban.ParseNetwork(s) // already validated
				all = append(all, p)
			}
			return all, err
		},
		format: func(all []netip.Prefix) string {
			var v []string
			for _, p := range all {
				if p.IsSingleIP() {
					v = append(v, p.Addr().String())
				} else {
					v = append(v, p.String())
				}
			}
			return strings.Join(v, ",")
		},
	}
}

// origins parses a list in the format of server.Listener.Origins.
func origins() kind[[]string] {
	return list(", ",
		"* for all, or a comma-separated list of origins such as https://example.com, host names such as *.example.com, "+
			"and null for local files", func(s string) error {
			_, host, isURL := strings.Cut(s, "://")
			if !isURL {
				host = s
			}
			if strings.Contains(strings.TrimSuffix(host, "/"), "/") { // an origin has no path
				return errNotAllowed
			}
			return nil
		})
}

// entryError identifies the invalid entry in a list.
type entryError struct{ value string }

func (e *entryError) Error() string { return e.value + " is not allowed" }

// list parses values separated by any character in seps. Empty values are skipped.
func list(seps, allowed string, check func(string) error) kind[[]string] {
	return kind[[]string]{
		allowed: allowed,
		parse: func(s string) ([]string, error) {
			var out []string
			for _, v := range strings.FieldsFunc(s, func(r rune) bool { return strings.ContainsRune(seps, r) }) {
				v = strings.TrimSpace(v)
				if v == "" {
					continue
				}
				if err := check(v); err != nil {
					return nil, &entryError{v}
				}
				out = append(out, v)
			}
			if out == nil { // as from "$A,$B" with both variables unset
				return nil, errNotAllowed
			}
			return out, nil
		},
		format: func(v []string) string { return strings.Join(v, seps[:1]) },
	}
}

func hostPorts() kind[[]string] {
	return list(";,", "host:port addresses separated by semicolons", func(s string) error {
		_, err := remoting.HostPort(s)
		return err
	})
}

// replacements parses old:new pairs of broker names. Each old name may appear only once, and must
// not also appear as a new name.
func replacements() kind[map[string]string] {
	pairs := list(";,", "old:new pairs separated by semicolons", func(s string) error {
		old, by, ok := strings.Cut(s, ":")
		if !ok || old == "" || by == "" || strings.Contains(by, ":") {
			return errNotAllowed
		}
		return nil
	})
	return kind[map[string]string]{
		allowed: pairs.allowed,
		parse: func(s string) (map[string]string, error) {
			list, err := pairs.parse(s)
			if err != nil || len(list) == 0 {
				return nil, err
			}
			out := map[string]string{}
			for _, pair := range list {
				old, by, _ := strings.Cut(pair, ":")
				if out[old] != "" {
					return nil, &entryError{pair}
				}
				out[old] = by
			}
			for old, by := range out {
				if out[by] != "" {
					return nil, &entryError{old + ":" + by}
				}
			}
			return out, nil
		},
		format: func(m map[string]string) string {
			var list []string
			for _, old := range slices.Sorted(maps.Keys(m)) {
				list = append(list, old+":"+m[old])
			}
			return pairs.format(list)
		},
	}
}

// unit is a unit of size or time.
type unit struct {
	name    string
	n       int64
	aliases string // alternative names, each surrounded by spaces
}

func sizeUnits() []unit {
	return []unit{{"GB", 1 << 30, " g gib "}, {"MB", 1 << 20, " m mib "}, {"KB", 1 << 10, " k kib "}}
}

func timeUnits() []unit {
	return []unit{
		{"d", int64(24 * time.Hour), " day days "},
		{"h", int64(time.Hour), " hr hour hours "},
		{"m", int64(time.Minute), " min mins minute minutes "},
		{"s", int64(time.Second), " sec secs second seconds "},
		{"ms", int64(time.Millisecond), " msec millis millisecond milliseconds "},
	}
}

// parseWithUnit parses a whole number followed by the name or alias of one of the given units. The
// result bare reports whether the unit was omitted.
func parseWithUnit(s string, units []unit) (n int64, bare bool, err error) {
	digits := strings.TrimRight(s, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ ")
	word := strings.TrimSpace(s[len(digits):])
	u, err := strconv.ParseUint(digits, 10, 63)
	if err != nil {
		return 0, false, errNotAllowed
	}
	n = int64(u)
	if word == "" {
		return n, true, nil
	}
	for _, u := range units {
		if !strings.EqualFold(word, u.name) && !strings.Contains(u.aliases, " "+strings.ToLower(word)+" ") {
			continue
		}
		if n > (1<<63-1)/u.n {
			return 0, false, errNotAllowed
		}
		return n * u.n, false, nil
	}
	return 0, false, errNotAllowed
}

// formatWithUnit formats n using the largest unit that divides it evenly.
func formatWithUnit(n int64, units []unit) string {
	for _, u := range units {
		if n != 0 && n%u.n == 0 {
			return strconv.FormatInt(n/u.n, 10) + u.name
		}
	}
	return strconv.FormatInt(n, 10)
}

// sizes parses a number of bytes between low and high.
func sizes(low, high int64) kind[int64] {
	show := func(n int64) string { return formatWithUnit(n, sizeUnits()) }
	return kind[int64]{
		allowed: fmt.Sprintf("bytes from %s to %s, as a number or with KB, MB or GB (1KB = 1024)", show(low), show(high)),
		parse: func(s string) (int64, error) {
			n, _, err := parseWithUnit(s, sizeUnits())
			if err == nil && (n < low || n > high) {
				err = errNotAllowed
			}
			return n, err
		},
		format: show,
	}
}

// Auto represents the value "auto" of a size key, which means that the size is derived from other
// keys.
const Auto = -1

// sizesOrAuto is like sizes, but also accepts "auto".
func sizesOrAuto(low, high int64) kind[int64] {
	k := sizes(low, high)
	return kind[int64]{
		allowed: k.allowed + ", or auto",
		parse: func(s string) (int64, error) {
			if strings.EqualFold(s, "auto") {
				return Auto, nil
			}
			return k.parse(s)
		},
		format: func(n int64) string {
			if n == Auto {
				return "auto"
			}
			return k.format(n)
		},
	}
}

// sizeInts is like sizes, for Config fields of type int.
func sizeInts(low, high int) kind[int] {
	k := sizes(int64(low), int64(high))
	return kind[int]{
		allowed: k.allowed,
		parse:   func(s string) (int, error) { n, err := k.parse(s); return int(n), err },
		// format as a plain number, which is how the Java proxy writes these keys
		format: strconv.Itoa,
	}
}

// durations parses a duration between low and high. If allowNever is set, it also accepts "never".
func durations(low, high time.Duration, allowNever bool) kind[time.Duration] {
	show := func(d time.Duration) string { return formatWithUnit(int64(d), timeUnits()) }
	allowed := fmt.Sprintf("a duration from %s to %s, with unit ms, s, m, h or d", show(low), show(high))
	if allowNever {
		allowed += ", or never"
	}
	return kind[time.Duration]{
		allowed: allowed,
		parse: func(s string) (time.Duration, error) {
			if allowNever && strings.EqualFold(s, "never") {
				return Never, nil
			}
			n, bare, err := parseWithUnit(s, timeUnits())
			d := time.Duration(n)
			if err == nil && ((bare && n != 0) || d < low || d > high) {
				err = errNotAllowed
			}
			return d, err
		},
		format: func(d time.Duration) string {
			if d == Never {
				return "never"
			}
			return show(d)
		},
	}
}

// milliseconds is like durations, but treats a number without a unit as milliseconds, as the Java
// proxy does.
func milliseconds(low, high time.Duration, allowNever bool) kind[time.Duration] {
	k := durations(low, high, allowNever)
	k.allowed += "; a plain number means milliseconds"
	withUnit := k.parse
	k.parse = func(s string) (time.Duration, error) {
		if s != "" && strings.Trim(s, "0123456789") == "" {
			s += "ms"
		}
		return withUnit(s)
	}
	return k
}
