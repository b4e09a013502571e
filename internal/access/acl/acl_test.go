package acl

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

const example = `
# clients without a user name
topic read $SYS/#
topic public/+
pattern read shared/#
user roger
topic foo/bar
topic read logs/#
topic deny logs/secret
topic write a b
user ann lee
topic readwrite x/#
user roger
topic more

pattern write $SYS/broker/connection/%c/state
pattern read dev/%c/#
pattern users/%u/+
pattern deny dev/%c/secret
pattern read p-%u/x

pattern deny foo/bar
`

func parse(t testing.TB, text string) *Rules {
	t.Helper()
	r, err := Parse("acl.conf", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// parseEachLine builds the rules of the user u without the checks that compare a line with the
// others, so that tests can combine any lines.
func parseEachLine(t testing.TB, text string) *Rules {
	t.Helper()
	p := parser{rules: &Rules{users: map[string]*section{}}}
	n := 0
	for line := range strings.Lines(text) {
		n++
		p.user = "u"
		if strings.HasPrefix(line, "pattern") {
			p.user = ""
		}
		if err := p.line(line, fmt.Sprint("acl.conf:", n)); err != nil {
			t.Fatal(err)
		}
	}
	p.finish()
	return p.rules
}

func TestDecisions(t *testing.T) {
	rules := parse(t, example)
	if rules.Len() != 15 {
		t.Errorf("%d rules, want 15", rules.Len())
	}
	for _, tt := range []struct {
		client, user, topic string
		// the line of the granting rule, or "no" followed by the line of the deny rule, if any
		publish, read string
	}{
		{"c", "", "public/x", "4", "4"},
		{"c", "", "$SYS/broker/version", "no", "3"},
		{"c", "", "foo/bar", "no 22", "no 22"},
		{"c", "", "users//x", "no", "no"},
		// rules before the first "user" line are for anonymous clients only
		{"c", "roger", "public/x", "no", "no"},
		{"c", "roger", "foo/bar", "7", "7"}, // a user's grant overrides a deny pattern
		{"c", "roger", "logs", "no", "8"},
		{"c", "roger", "logs/secret", "no 9", "no 9"},
		{"c", "roger", "a b", "10", "no"},
		{"c", "roger", "more", "14", "14"},
		{"c", "ann lee", "x/y/z", "12", "12"},
		{"c", "ann", "x/y/z", "no", "no"},
		{"c", "ann", "users/ann/1", "18", "18"},
		{"c", "ann", "users/ann", "no", "no"},
		{"c", "ann", "users/roger/1", "no", "no"},
		{"c", "ann", "p-ann/x", "no", "20"},
		{"c", "ann", "p-an/x", "no", "no"},
		{"c", "ann", "dev/c", "no", "17"},
		{"c", "ann", "dev/c/a/b", "no", "17"},
		{"c", "ann", "dev/c/secret", "no 19", "no 19"},
		{"c", "ann", "dev/c2", "no", "no"},
		{"c", "ann", "$SYS/broker/connection/c/state", "16", "no"},

		// Special characters in a client ID or user name never grant extra access.
		{"+", "ann", "dev/other/x", "no", "no"},
		{"+", "ann", "shared/x", "no", "no"},
		{"#", "ann", "dev/other/x", "no", "no"},
		{"c", "+", "users/roger/1", "no", "no"},
		{"c", "a/b", "users/a/b", "no", "no"},
		{"a/b", "ann", "dev/a/b/x", "no", "no"},
		{"a/secret", "ann", "dev/a/secret", "no", "no"},
		{"a/b", "ann", "dev/a/b/secret", "no 19", "no 19"},
		{"a/b", "ann", "shared/x", "no", "5"},
		{"%c", "%u", "users/%u/1", "18", "18"},
		{"%u", "ann", "dev/ann/1", "no", "no"},
		{".*", "ann", "dev/x/1", "no", "no"},
	} {
		p := rules.For(tt.client, tt.user, nil)
		for _, ask := range []struct {
			what string
			got  Decision
			want string
		}{{"publish", p.MayPublish(tt.topic), tt.publish}, {"read", p.MayRead(tt.topic), tt.read}} {
			want := Decision{Allowed: !strings.HasPrefix(ask.want, "no")}
			if line := strings.TrimPrefix(strings.TrimPrefix(ask.want, "no"), " "); line != "" {
				want.Source = "acl.conf:" + line
			}
			if ask.got != want {
				t.Errorf("client %q of user %q, %s %q: %+v, want %+v", tt.client, tt.user, ask.what, tt.topic, ask.got, want)
			}
		}
	}
}

func TestParseErrors(t *testing.T) {
	for text, want := range map[string]string{
		"topic":            "acl.conf:1: missing topic filter: want topic [read|write|readwrite|deny] FILTER",
		"\n\npattern read": "acl.conf:3: missing topic filter after read; if that is the topic name, write pattern readwrite read",
		"topic reed a/b": `acl.conf:1: "reed": want read, write, readwrite, consume, deny, denywrite or denyfilter ` +
			"(required if the filter contains spaces)",
		"topic a/#/b":            `acl.conf:1: "a/#/b": not a topic filter`,
		"pattern read dev/%u-%c": `acl.conf:1: "dev/%u-%c": a level may contain only one %c or %u, or the topic's owner would be ambiguous`,
		"user  ":                 "acl.conf:1: missing user name: want user NAME",
		"topic\tread a":          "acl.conf:1: words must be separated by spaces, not tabs",
		"grant a\ntopic a\nfoo": "acl.conf:1: \"grant\": a line must begin with topic, pattern, user or #\n" +
			"acl.conf:3: \"foo\": a line must begin with topic, pattern, user or #",
	} {
		if _, err := Parse("acl.conf", []byte(text)); err == nil || err.Error() != want {
			t.Errorf("%q: %v\nwant %s", text, err, want)
		}
	}
	if _, err := Parse("acl.conf", []byte(strings.Repeat("foo\n", 1000))); strings.Count(err.Error(), "\n") != maxErrors-1 {
		t.Errorf("wrong number of errors for 1,000 invalid lines: %v", err)
	}
	if p := parse(t, "").For("c", "u", nil); p.MayPublish("a").Allowed || p.MayRead("a").Allowed {
		t.Error("an empty ACL file grants access")
	}
}

// Rules from the authentication method take precedence over the ACL file.
func TestEntries(t *testing.T) {
	entries := []Entry{
		{Actions: Read, Filter: "a/secret", Source: "1"},
		{Allow: true, Actions: Read, Filter: "a/#", Source: "2"},
		{Allow: true, Actions: Publish, Filter: "dev/%c", Source: "3"},
		{Actions: Publish | Read, Filter: "b/#/c", Source: "4"}, // invalid filter
	}
	var none *Rules
	for _, rules := range []*Rules{none, parse(t, "user u\ntopic a/#\ntopic f")} {
		p := rules.For("c", "u", entries)
		for _, got := range []struct {
			Decision
			want string
		}{
			{p.MayRead("a/secret"), "1"},
			{p.MayRead("a/b"), "2"},
			{p.MayPublish("dev/c"), "3"},
			{p.MayRead("f"), "4"},
			{p.MayPublish("a/b"), "4"},
		} {
			if want := (Decision{Allowed: got.want == "2" || got.want == "3", Source: got.want, FromAuth: true}); got.Decision != want {
				t.Errorf("%+v, want %+v", got.Decision, want)
			}
		}
		if p := rules.For("c", "u", entries[:3]); p.MayPublish("f").Allowed != (rules != nil) {
			t.Errorf("ACL file present: %v; a topic that no entry matches got %+v", rules != nil, p.MayPublish("f"))
		}
	}
	if p := none.For("c", "u", []Entry{}); p.MayPublish("a").Allowed {
		t.Error("an empty list of entries grants access")
	}
	if p := none.For("c", "u", nil); p != nil || !p.MayPublish("a").Allowed || !p.MayRead("a").Allowed {
		t.Error("access is denied although there are no rules")
	}
	if p := none.For("c", "u", []Entry{{Allow: true, Actions: Publish | Read, All: true}}); !p.MayPublish("$x/a").Allowed ||
		!p.MayRead("$SYS/a").Allowed {
		t.Error("an entry with All set does not grant access to $ topics")
	}
}

func TestSubscribe(t *testing.T) {
	rules := parseEachLine(t, `user u
topic read a/#
topic read b/+
topic deny a/secret/+
topic write w/#
pattern read dev/%c/#
pattern read +/open
pattern deny closed/#
pattern read $SYS/#
`)
	// how much is readable, and the line of the deciding rule
	for filter, want := range map[string]string{
		"a/b/c":      "all 2",
		"a/b/#":      "all 2",
		"a/#":        "some 2",
		"a/+/b":      "some 2",
		"a/secret":   "all 2",
		"a/secret/b": "none 4",
		"a/secret/+": "none 4",
		"a/secret/#": "some 2", // the filter also matches a/secret, which is readable
		"b/+":        "all 3",
		"b/#":        "some 3",
		"w/#":        "some 7", // w/open is readable
		"w/x":        "none",
		"dev/c/#":    "all 6",
		"dev/d/#":    "none",
		"dev/+":      "some 6",
		"#":          "some 2",
		"+/open":     "some 2",
		"x/open":     "all 7",
		"closed/+":   "none 8",
		"closed/#":   "none 8",
		"$SYS/a":     "all 9",
		"$x/#":       "none",
	} {
		d, only := rules.For("c", "u", nil).MaySubscribe(filter)
		got := "none"
		switch {
		case d.Allowed && only == nil:
			got = "all"
		case d.Allowed:
			got = "some"
		}
		if where, ok := strings.CutPrefix(d.Source, "acl.conf:"); ok {
			got += " " + where
		}
		if got != want {
			t.Errorf("%s: %s, want %s", filter, got, want)
		}
	}

	exact := []Entry{
		{Actions: Read, Exact: true, Filter: "#"},
		{Allow: true, Actions: Read, Exact: true, Filter: "b/#"},
		{Actions: Read, Filter: "b/#"},
		{Allow: true, Actions: Read, Filter: "#"},
	}
	p := (*Rules)(nil).For("c", "u", exact)
	for filter, want := range map[string]bool{"#": false, "b/#": true, "b/+": false, "a/#": true, "a": true} {
		if d, only := p.MaySubscribe(filter); d.Allowed != want || only != nil {
			t.Errorf("%s: got %+v (checked per topic: %v), want %v", filter, d, only != nil, want)
		}
	}
}

// The decision for a filter must agree with the decision for each topic that it matches, and the
// index must agree with a linear search of the rules.
func TestSubscribeAgreesWithTopics(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	word := func(words ...string) string { return words[r.IntN(len(words))] }
	name := func(levels ...string) string {
		all := []string{word(append(levels, "$a")...)}
		for range r.IntN(3) {
			all = append(all, word(levels...))
		}
		return strings.Join(all, "/")
	}
	filter := func(names ...string) string {
		f := name(append(names, "a", "b", "+")...)
		if r.IntN(3) == 0 {
			f += "/#"
		}
		return f
	}
	allTopics := 0
	for range 3000 {
		var text strings.Builder
		text.WriteString("user u\n")
		for range 1 + r.IntN(2*indexAbove) {
			if r.IntN(3) == 0 {
				fmt.Fprintf(&text, "pattern %s %s\n", word("read", "deny", "write"), filter("%c", "%u"))
			} else {
				fmt.Fprintf(&text, "topic %s %s\n", word("read", "readwrite", "deny"), filter())
			}
		}
		p := parseEachLine(t, text.String()).For(word("a", "c", "a/b", "+"), "u", nil)
		f := filter("c", "u")
		d, only := p.MaySubscribe(f)
		if d.Allowed && only == nil {
			allTopics++
		}
		for range 30 {
			n := name("a", "b", "c", "u")
			decision := p.MayRead(n)
			if topic.Match(f, n) && ((!d.Allowed && decision.Allowed) || (d.Allowed && only == nil && !decision.Allowed) ||
				(only != nil && only(n) != decision.Allowed)) {
				t.Fatalf("%s\nclient %q: filter %s got %+v (checked per topic: %v), but topic %s got %+v",
					&text, p.client, f, d, only != nil, n, decision)
			}
			if s := p.section; s != nil && s.index != nil {
				i := slices.IndexFunc(s.rules, func(r rule) bool { return r.Actions&Read != 0 && topic.Match(r.Filter, n) })
				if found := s.find(Read, n); (found == nil) != (i < 0) || (found != nil && found.Allow != s.rules[i].Allow) {
					t.Fatalf("%s\n%s: the index found %+v, but a linear search found rule %d", &text, n, found, i)
				}
			}
		}
	}
	if allTopics < 100 {
		t.Errorf("only %d of 3,000 filters were fully readable", allTopics)
	}
}

func TestChecksDoNotAllocate(t *testing.T) {
	for _, n := range []int{3, 1000} {
		p := manyRules(t, 1, n).For("c", "user0", nil)
		if allocs := testing.AllocsPerRun(100, func() {
			p.MayPublish("user0/1/x")
			p.MayRead("dev/c/x")
			p.MayRead("other")
		}); allocs != 0 {
			t.Errorf("%d rules: %v allocations", n, allocs)
		}
	}
}

// manyRules returns an ACL file with three patterns and the given number of rules for each user.
func manyRules(t testing.TB, users, each int) *Rules {
	var text strings.Builder
	text.WriteString("pattern read public/#\npattern dev/%c/#\npattern users/%u/#\n")
	for u := range users {
		fmt.Fprintf(&text, "user user%d\n", u)
		for i := range each {
			fmt.Fprintf(&text, "topic readwrite user%d/%d/#\n", u, i)
		}
	}
	return parse(t, text.String())
}

func BenchmarkFor(b *testing.B) {
	for _, users := range []int{1, 10_000} {
		b.Run(fmt.Sprint(2*users, " rules"), func(b *testing.B) {
			rules := manyRules(b, users, 2)
			b.ReportAllocs()
			for b.Loop() {
				rules.For("c", "user0", nil)
			}
		})
	}
}

func BenchmarkMayPublish(b *testing.B) {
	for _, each := range []int{2, 1000} {
		b.Run(fmt.Sprint(each, " rules per user"), func(b *testing.B) {
			p := manyRules(b, 1, each).For("c", "user0", nil)
			b.ReportAllocs()
			for b.Loop() {
				p.MayPublish("user0/1/temperature")
			}
		})
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte(example), "c", "roger", "foo/bar")
	f.Add([]byte("pattern %c/%u/+"), "a/b", "", "a/b//c")
	f.Fuzz(func(t *testing.T, text []byte, client, user, name string) {
		rules, err := Parse("f", text)
		if err != nil {
			return
		}
		p := rules.For(client, user, nil)
		p.MayPublish(name)
		if d, only := p.MaySubscribe(name); !topic.HasWildcard(name) && only != nil && d.Allowed != only(name) {
			t.Errorf("%q: %+v, only %v", name, d, only(name))
		}
	})
}
