package codec

import (
	"slices"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"
)

// wildcardsOf parses filters and returns those that are valid wildcard filters.
func wildcardsOf(filters ...string) []Wildcard {
	var list []Wildcard
	for _, f := range filters {
		if w, ok := ParseWildcard(f); ok {
			list = append(list, w)
		}
	}
	return list
}

func allowAll(string) bool { return true }

// dispatchOf returns the LMQ names for a publish, and the number of omitted LMQs.
func dispatchOf(name string, wildcards []Wildcard) (names []string, omitted int) {
	value, n, omitted := appendDispatch([]byte("before"), name, wildcards, MaxProperties, allowAll)
	names = strings.Split(strings.TrimPrefix(string(value), "before"), ",")
	if n == 0 {
		names = nil
	}
	return names, omitted
}

// The expected names were observed from the Java proxy on RocketMQ 5.1.4 and 5.4.0.
func TestLMQNamesMatchJavaProxy(t *testing.T) {
	registered := wildcardsOf("t1/+", "t1/#", "t1/a/+", "wc/+/", "wc/#", "/t1/+", "t1/+//", "t1/a", "t1/a#", "+/a", "")
	for name, want := range map[string]string{
		"t1/a":         "%LMQ%t1%a% %LMQ%t1%+% %LMQ%t1%#%",
		"t1/a/":        "%LMQ%t1%a% %LMQ%t1%+% %LMQ%t1%#%",
		"t1":           "%LMQ%t1 %LMQ%t1%#%",
		"t1/":          "%LMQ%t1% %LMQ%t1%#%",
		"/t1/a":        "%LMQ%%t1%a% %LMQ%%t1%+%",
		"t1/a/b":       "%LMQ%t1%a%b% %LMQ%t1%#% %LMQ%t1%a%+%",
		"t1//b":        "%LMQ%t1%%b% %LMQ%t1%#%",
		"wc":           "%LMQ%wc %LMQ%wc%#%",
		"t1/a%b/c":     "%LMQ%t1%a%b%c% %LMQ%t1%#%", // the same LMQ as t1/a/b/c, as in Java
		"t1/p2p/c":     "%LMQ%%p2p%c%",
		"t1/p2p/c/":    "%LMQ%%p2p%c%",
		"t1/p2p/c/x/y": "%LMQ%%p2p%c%",
		"/t1/p2p/c/x":  "%LMQ%%p2p%c%",
		"t1/p2p":       "",
		"t1/p2p/":      "",
		"t1/p2p//x":    "",
		"t1/p2pc/x":    "%LMQ%t1%p2pc%x% %LMQ%t1%#%",
		"other/größe":  "%LMQ%other%größe%",
	} {
		var w []Wildcard
		for _, one := range registered { // Wildcards are looked up by first-level topic.
			if FirstLevel(one.Filter) == FirstLevel(name) {
				w = append(w, one)
			}
		}
		got, omitted := dispatchOf(name, dedupe(w))
		if strings.Join(got, " ") != want || omitted != 0 {
			t.Errorf("%q: %q, %d omitted; want %q", name, got, omitted, want)
		}
	}
}

func dedupe(w []Wildcard) []Wildcard {
	var out []Wildcard
	for _, one := range w {
		if !slices.ContainsFunc(out, func(o Wildcard) bool { return o.Queue == one.Queue }) {
			out = append(out, one)
		}
	}
	return out
}

// An LMQ name that could stop a broker is omitted, but the message still goes to the LMQs of
// matching wildcards.
func TestUnsafeLMQNamesAreOmitted(t *testing.T) {
	long := strings.Repeat("x", MaxLMQName-len("%LMQ%t1%%"))
	for name, want := range map[string]string{
		"t1/a,b":     "%LMQ%t1%#%",
		"t1/a,":      "%LMQ%t1%#%",
		"t1/,%LMQ%x": "%LMQ%t1%#%",
		"t1/a\x01b":  "%LMQ%t1%#%",
		"t1/a\x02b":  "%LMQ%t1%#%",
		"t1/a\nb":    "%LMQ%t1%#%",
		"t1/a\x7F":   "%LMQ%t1%#%",
		"t1/a\u0085": "%LMQ%t1%#%",
		"t1/\xFF":    "%LMQ%t1%#%",
		// Exactly the maximum length.
		"t1/" + long:                        "%LMQ%t1%" + long + "% %LMQ%t1%#%",
		"t1/" + long + "x":                  "%LMQ%t1%#%",
		"t1/" + strings.Repeat("é", 124):    "%LMQ%t1%#%", // the limit is in bytes, not characters
		"t1/" + strings.Repeat("x", 20_000): "%LMQ%t1%#%",
		"t1/p2p/a,b":                        "",
		"t1/p2p/" + long + long:             "",
		"/p2p/c":                            "", // would alias client c's private LMQ
		"/retry/c":                          "",
	} {
		got, omitted := dispatchOf(name, wildcardsOf("t1/#"))
		wantOmitted := 1
		if strings.HasSuffix(want, long+"% %LMQ%t1%#%") {
			wantOmitted = 0
		}
		if strings.Join(got, " ") != want || omitted != wantOmitted {
			t.Errorf("%.50q: %q, %d omitted; want %q, %d", name, got, omitted, want, wantOmitted)
		}
	}
	if w := wildcardsOf("t1/a,b/+", "t1/\x01/+", "t1/"+long+"/+", "t1/\xFF/+"); w != nil {
		t.Errorf("unsafe wildcards %q were accepted", w)
	}
}

// With 600 registered wildcards, only as many LMQ names are listed as fit into the available space.
func TestDispatchHasALimit(t *testing.T) {
	var filters []string
	for i := range 600 {
		filters = append(filters, "t1/+/"+strings.Repeat("+/", i%7)+"#"[:i%2]+strings.Repeat("+/", i/7)+"#")
	}
	w := dedupe(wildcardsOf(filters...))
	name := "t1" + strings.Repeat("/x", 120)
	const room = 2000
	value, n, omitted := appendDispatch(nil, name, w, room, allowAll)
	names := strings.Split(string(value), ",")
	if len(names) != n || omitted == 0 || len(value)+n*offsetOverhead > room {
		t.Errorf("%d names in %d bytes, %d omitted", n, len(value), omitted)
	}
	if value, n, omitted := appendDispatch(nil, name, w, 0, allowAll); n != 0 || len(value) != 0 || omitted != 1+len(w) {
		t.Errorf("with no space: %q, %d omitted", value, omitted)
	}
}

// For any topic and any registered filters, every LMQ name is safe for a broker and appears only
// once.
func FuzzDispatch(f *testing.F) {
	for _, seed := range []string{
		"t1/a", "t1/a,b", "t1/\x00", "t1/p2p/c", "t1/p2p/,", "/p2p/c", "t1/\xE2\x82", "t1/" + strings.Repeat("é", 300), "t1//",
	} {
		f.Add(seed, "t1/+", "t1/+/", 1000)
		f.Add(seed, seed+"/#", "t1/,/#", 100)
	}
	f.Fuzz(func(t *testing.T, name, one, two string, room int) {
		value, n, _ := appendDispatch(nil, name, dedupe(wildcardsOf(one, two)), room, allowAll)
		names := strings.Split(string(value), ",")
		if n == 0 {
			names = nil
		}
		if len(names) != n || (n > 0 && len(value)+n*offsetOverhead > room) {
			t.Fatalf("%d names in %q, limit %d bytes", n, value, room)
		}
		seen := map[string]bool{}
		for _, one := range names {
			switch {
			case len(one) > 255, !strings.HasPrefix(one, "%LMQ%"), strings.ContainsAny(one, ",/"), !utf8.ValidString(one),
				strings.ContainsFunc(one, unicode.IsControl), seen[one], strings.HasPrefix(one, retryQueuePrefix):
				t.Fatalf("unsafe or repeated name %q in %q", one, names)
			}
			seen[one] = true
		}
	})
}
