package acl

import (
	"strings"
	"testing"
)

func TestMayReplay(t *testing.T) {
	const own = "pattern d/%u/#; "
	for _, tt := range []struct {
		file, client string
		token        []Entry
		want         bool // for d/u/#
	}{
		{file: own},
		{file: own + "user app; topic #"},
		{file: own + "user u; topic write #"},
		{file: own + "user u; topic read d/#"},
		{file: "user u; topic read #", want: true},
		{file: "user u; topic read #; topic deny secret/#", want: true},
		{file: "pattern #; pattern denyfilter #", want: true},
		{file: "pattern read #; user u; topic deny #"},
		{file: own + "pattern read $replay/d/%u/#", want: true},
		{file: own + "pattern read $replay/d/%u/a"},
		{file: own + "pattern write $replay/#"},
		{file: own + "user u; topic read $replay/#", want: true},
		{file: "user u; topic read #; topic deny $replay/d/+/key"},
		{file: "pattern deny $replay/#; user u; topic read #"},
		{file: "pattern deny $replay/#; user u; topic read #", client: "a+"},
		{file: "pattern deny $replay/#; user u; topic read #; topic read $replay/#", want: true},
		{file: own, token: []Entry{grantRead("d/#")}},
		{file: own, token: []Entry{grantRead("#")}, want: true},
		{file: own, token: []Entry{{Allow: true, Actions: Read, All: true}}, want: true},
		{file: own, token: []Entry{grantRead("$replay/d/%u/#")}, want: true},
		{file: "pattern #", token: []Entry{grantRead("d/#"), {Actions: Read, All: true}}},
		{file: "pattern read $replay/#", token: []Entry{grantRead("d/#"), {Actions: Read, All: true}}, want: true},
	} {
		if d, _ := parseLines(t, tt.file).For(tt.client, "u", tt.token).MayReplay("d/u/#"); d.Allowed != tt.want {
			t.Errorf("%+v: got %+v", tt, d)
		}
	}
	if d, _ := (*Permissions)(nil).MayReplay("#"); !d.Allowed {
		t.Error("a replay is refused although there are no rules")
	}
}

func TestRemedyForReplay(t *testing.T) {
	for want, p := range map[string]*Permissions{
		`add "topic read $replay/d/#" to the ACL file, below "user u"`: parseLines(t, "pattern d/#").For("c", "u", nil),
		`allow subscribe for "$replay/d/#" in the client's token`:      (*Rules)(nil).For("c", "u", []Entry{}),
	} {
		if got := p.RemedyForReplay("d/#"); !strings.HasPrefix(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
