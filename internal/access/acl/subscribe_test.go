package acl

import (
	"slices"
	"strings"
	"testing"
)

func grantRead(filter string) Entry {
	return Entry{Allow: true, Actions: Read, Filter: filter, Source: "token"}
}

func denyRead(filter string) Entry { return Entry{Actions: Read, Filter: filter, Source: "token"} }

// A decision with FromAuth is final, so the authorization server is not asked.
func TestSubscribeWithTokenAndFile(t *testing.T) {
	denyExact := Entry{Actions: Read, Exact: true, Filter: "#", Source: "token"}
	byToken := Decision{Allowed: true, Source: "token", FromAuth: true}
	for _, tt := range []struct {
		token                []Entry
		file, client, filter string
		want                 Decision
		partial              bool
	}{
		{token: []Entry{grantRead("a/#")}, file: "topic deny #", filter: "a/+", want: byToken},
		{token: []Entry{grantRead("a/#")}, file: "topic #", filter: "b/+", want: Decision{Allowed: true, Source: "acl:1"}},
		{token: []Entry{grantRead("a/#")}, file: "topic #", filter: "#", want: Decision{Allowed: true, Source: "token"}},
		{token: []Entry{denyRead("a/#")}, file: "topic #", filter: "a/+", want: Decision{Source: "token", FromAuth: true}},
		{token: []Entry{grantRead("a/#"), denyRead("#")}, file: "topic #", filter: "#", want: byToken, partial: true},
		// The order of a token's rules always counts, but a denyfilter line refuses the filter.
		{token: []Entry{grantRead("a/#"), denyExact}, filter: "#", want: byToken, partial: true},
		{token: []Entry{grantRead("a/#")}, file: "topic denyfilter #", filter: "#", want: Decision{Source: "acl:1", ByFilter: true}},
		// The deny leaves nothing of the grant, so the subscription would never get a message.
		{token: []Entry{denyRead("a/#")}, file: "topic a/b", filter: "#"},
		// The client ID is not a wildcard, even if the result looks like the filter.
		{token: []Entry{denyRead("a/%c"), grantRead("a/#")}, client: "+", filter: "a/+", want: byToken},
	} {
		d, only := parseLines(t, tt.file).For(tt.client, "", tt.token).MaySubscribe(tt.filter)
		if d != tt.want || (only != nil) != tt.partial {
			t.Errorf("%+v: got %+v (checked per topic: %t)", tt, d, only != nil)
		}
	}
}

func TestInvalidGrantAllowsNothing(t *testing.T) {
	for filter, name := range map[string]string{"a/#/b": "a/x/b", "%c-%u": "%c-%u"} {
		p := (*Rules)(nil).For("c", "u", []Entry{grantRead(filter)})
		subscribes, _ := p.MaySubscribe(name)
		_, described, _ := p.Describe(1)
		if CheckFilter(filter) == nil || p.MayRead(name).Allowed || subscribes.Allowed || described != 0 {
			t.Errorf("%s is accepted, allows %s, or is listed as a rule", filter, name)
		}
	}
}

// The store keeps only the messages that the narrowed filters match.
func TestNarrow(t *testing.T) {
	for _, tt := range []struct{ file, filter, want string }{
		{"topic read #", "a/+", "a/+"},
		{"topic read a/#; topic b/+/c; pattern d/%c/#", "+/+/#", "a/+/# b/+/c d/c/#"},
		{"topic read a/#; topic write b/#; topic deny c/#", "#", "a/#"},
		{"topic a/b/c; topic b/#", "a/+", ""},
		{"topic #; topic $SYS/a", "$SYS/#", "$SYS/a"},
		{"topic /#", "+", ""}, // both match only the empty name, which is not a topic
	} {
		got := parseLines(t, tt.file).For("c", "", nil).Narrow(tt.filter)
		if !slices.Equal(got, strings.Fields(tt.want)) {
			t.Errorf("%+v: got %q", tt, got)
		}
	}
}

func TestDeniedFiltersLeaveOtherPermissionsAlone(t *testing.T) {
	for _, rules := range []*Rules{nil, parseLines(t, "topic a/#; topic b/#")} {
		before := rules.For("c", "", nil)
		denied := before.WithDeniedFilters([]string{"a/#"}, "hook")
		refusal := Decision{Source: "hook"}
		if d, _ := denied.MaySubscribe("a/#"); d != refusal || denied.MayRead("a/x") != refusal {
			t.Errorf("the denied filter gets %+v, and its topic %+v", d, denied.MayRead("a/x"))
		}

		lifted := denied.WithDeniedFilters(nil, "")
		if !before.MayRead("a/x").Allowed || !lifted.MayRead("a/x").Allowed || (lifted == nil) != (rules == nil) {
			t.Errorf("the denial also applies before or after it: %+v, %+v", before, lifted)
		}

		for _, p := range []*Permissions{before, denied, lifted} {
			subscribes, only := p.MaySubscribe("b/#")
			keepsAccess := subscribes.Allowed && only == nil && p.MayRead("b/x").Allowed && p.MayPublish("a/x").Allowed
			if !keepsAccess || !slices.Equal(p.Narrow("b/+"), []string{"b/+"}) {
				t.Errorf("%+v has lost other access", p)
			}
			if p.MayPublish("other").Allowed != (rules == nil) || !p.BuiltFrom(rules) {
				t.Errorf("%+v has lost its ACL file", p)
			}
		}
	}
}
