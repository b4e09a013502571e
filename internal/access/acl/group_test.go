package acl

import (
	"slices"
	"strings"
	"testing"
)

func TestJoiningAGroup(t *testing.T) {
	const closed = "pattern deny $share/#;"
	for _, tt := range []struct {
		file, client string
		token        []Entry
		filter, want string // want lists which of the topics j/a and j/b are received
	}{
		{file: "topic read j/#", filter: "$share/w/j/#", want: "ab"},
		{file: "topic read j/#;topic read $share/other/#", filter: "$share/w/j/#"},
		{file: "topic read #;user app;topic read $share/#", filter: "$share/w/j/#"},
		{file: "topic read #;user app;topic consume $share/other/k", filter: "$share/w/j/#"},
		{file: "topic read #;user app;topic read $share/#", filter: "j/#", want: "ab"},
		{file: "topic read #;user app;topic deny $share/#", filter: "$share/w/j/#", want: "ab"},
		{file: "topic read #;pattern read $share/#", filter: "$share/w/j/#", want: "ab"},
		{file: "topic read #;pattern read $share/#", client: "a+", filter: "$share/w/j/#"},
		{file: "user app;topic read $share/#", token: []Entry{grantRead("#")}, filter: "$share/w/j/#"},
		{file: "user app;topic read $share/#", token: []Entry{grantRead("#"), grantRead("$share/w/#")}, filter: "$share/w/j/#", want: "ab"},
		{file: "topic read #", token: []Entry{grantRead("$share/other/#")}, filter: "$share/w/j/#"},
		{file: "topic readwrite $share/#", filter: "$share/w/j/#"},
		{file: closed + "topic read #", filter: "$share/w/j/#"},
		{file: closed + "topic read #", client: "a+", filter: "$share/w/j/#"},
		{file: closed + "topic read #", filter: "j/#", want: "ab"},
		{file: closed + "topic read j/a;topic read $share/w/#", filter: "$share/w/j/#", want: "a"},
		{file: closed + "topic consume $share/w/j/#", filter: "$share/w/j/#", want: "ab"},
		{file: closed + "topic consume $share/w/j/#;topic deny j/a", filter: "$share/w/j/#", want: "b"},
		{file: "topic consume $share/w/j/#;pattern deny j/a", filter: "$share/w/j/#", want: "b"},
		{file: "topic consume $share/w/j/#;pattern deny j/a", client: "a+", filter: "$share/w/j/#", want: "b"},
		{file: "topic consume $share/w/j/#;pattern deny j/#", client: "#", filter: "$share/w/j/#"},
		// This member would take j/b.
		{file: "topic consume $share/w/j/a;pattern read j/b", filter: "$share/w/j/#"},
		{file: "topic consume $share/w/j/a;topic read $share/w/#;pattern read j/b", client: "a+", filter: "$share/w/j/#", want: "a"},
		{file: "topic consume $share/w/j/#", filter: "$share/x/j/#"},
		{file: "topic consume $share/w/j/#", filter: "j/#"},
		{file: closed + "topic read #;topic write $share/#", filter: "$share/w/j/#"},
		{file: closed, token: []Entry{{Allow: true, Actions: Read, Filter: "j/#"}, {Actions: Read, All: true}}, filter: "$share/w/j/#"},
		{file: "pattern consume $share/%c/j/a", client: "w", filter: "$share/w/j/a", want: "a"},
		{file: "pattern consume $share/%c/j/a", client: "$queue", filter: "$share/$queue/j/a", want: "a"},
		{file: "topic read #", token: []Entry{{Actions: Read, Filter: "$share/w/#"}}, filter: "$share/w/j/#"},
		{file: closed, token: []Entry{{Allow: true, Actions: Read, All: true}}, filter: "$share/w/j/#", want: "ab"},
		{token: []Entry{{Allow: true, Actions: Read, Filter: "j/#"}, {Actions: Read, All: true}}, filter: "$share/w/j/#", want: "ab"},
	} {
		rules, err := Parse("acl", []byte(strings.ReplaceAll(tt.file, ";", "\n")))
		if err != nil {
			t.Fatal(err)
		}
		d, only := rules.For(tt.client, "", tt.token).MaySubscribe(tt.filter)
		got := slices.DeleteFunc([]string{"a", "b"}, func(last string) bool {
			return !d.Allowed || (only != nil && !only("j/"+last)) || (last == "b" && strings.HasSuffix(tt.filter, "/a"))
		})
		if strings.Join(got, "") != tt.want {
			t.Errorf("%+v: receives %v", tt, got)
		}
	}
}

func TestRefusedGroups(t *testing.T) {
	for _, tt := range []struct{ file, client, filter string }{
		{file: "topic consume $share/w", filter: "$share/w/+"}, // the line names no topics
		{file: "pattern consume $share/w/%c/#", client: "$SYS", filter: "$share/w/$SYS/#"},
	} {
		if d, _ := parseLines(t, tt.file).For(tt.client, "", nil).MaySubscribe(tt.filter); d.Allowed {
			t.Errorf("%+v: got %+v", tt, d)
		}
	}
}

func TestTokenDecidesAboutGroupsWithoutAFile(t *testing.T) {
	p := (*Rules)(nil).For("a+", "", []Entry{denyRead("$share/closed/#"), grantRead("j/#")})
	for filter, want := range map[string]bool{"$share/open/j/#": true, "$share/closed/j/#": false, "$share/open/k/#": false} {
		if d, _ := p.MaySubscribe(filter); d.Allowed != want {
			t.Errorf("%s: got %+v", filter, d)
		}
	}
}

func TestRemedyForGroup(t *testing.T) {
	const group = "$share/w/j/#"
	for _, tt := range []struct{ file, user, want string }{
		{"user app; topic read $share/#; user u; topic read j/a", "u", `add "topic read $share/w/j/#" to the ACL file, below "user u"`},
		{"pattern deny $share/#", "u", `add "topic consume $share/w/j/#" to the ACL file, below "user u"`},
		{"pattern #; user app; topic read $share/#", "", `add "topic read $share/w/j/#" to the ACL file, before the first user line`},
		{"user u; topic #; topic deny $share/w/#", "u", `remove the rule that denies "$share/w/#" (acl:3)`},
	} {
		p := parseLines(t, tt.file).For("c", tt.user, nil)
		if got := p.RemedyForGroup(group); p.MayJoin(group).Allowed || got != tt.want {
			t.Errorf("%q: got %q, want %q", tt.file, got, tt.want)
		}
		if line, adds := strings.CutPrefix(tt.want, `add "`); adds {
			line, _, _ = strings.Cut(line, `"`)
			file := line + "; " + tt.file
			if tt.user != "" {
				file = tt.file + "; user u; " + line
			}
			if d, _ := parseLines(t, file).For("c", tt.user, nil).MaySubscribe(group); !d.Allowed {
				t.Errorf("%q does not admit the client", file)
			}
		}
	}
}
