package acl

import (
	"strings"
	"testing"
)

// withAndWithoutIndex returns the permissions of the anonymous client c from two equivalent files.
func withAndWithoutIndex(t *testing.T, file string) []*Permissions {
	padded := file + strings.Repeat("; topic other", indexAbove+1)
	return []*Permissions{parseLines(t, file).For("c", "", nil), parseLines(t, padded).For("c", "", nil)}
}

func TestDenywrite(t *testing.T) {
	for file, want := range map[string]struct{ publish, read bool }{
		"topic #; topic denywrite a/#":                 {false, true},
		"topic a/c; topic denywrite a/c":               {false, true},
		"topic #; topic denywrite a/b":                 {true, true},
		"topic denywrite a/#":                          {false, false},
		"topic #; topic denywrite a/#; topic deny a/#": {false, false},
		"pattern #; topic denywrite a/+":               {false, true},
		"pattern #; pattern denywrite a/%c":            {false, true},
		"topic a/c; pattern denywrite #":               {true, true},
		"pattern #; pattern denywrite $share/#":        {true, true},
	} {
		for _, p := range withAndWithoutIndex(t, file) {
			joins, only := p.MaySubscribe("$share/g/a/c")
			publishes, reads := p.MayPublish("a/c").Allowed, p.MayRead("a/c").Allowed
			if publishes != want.publish || reads != want.read || joins.Allowed != want.read || only != nil {
				t.Errorf("%q: publishes %t, reads %t, joins %t; want %+v", file, publishes, reads, joins.Allowed, want)
			}
		}
	}
}

func TestDenyfilter(t *testing.T) {
	for _, tt := range []struct{ file, refused, granted string }{
		{"pattern #; pattern denyfilter #", "# $share/g/#", "+/# a/# $share/g/a/#"},
		{"topic a/#; topic denyfilter #", "# $share/g/#", "+/# a/#"},
		{"topic #; topic denyfilter a/c", "a/c", "# a/+"},
		{"pattern a/#; pattern denyfilter +/%c", "+/c", "# +/c/# a/c"},
		{"pattern #; pattern denyfilter a%u/#", "", "a/#"},
		{"topic #; topic denyfilter $share/g/#", "$share/g/#", "# $share/h/# $share/g/a/#"},
		{"pattern #; pattern denyfilter #; topic read #", "", "#"},
		{"pattern #; pattern denyfilter #; topic b", "#", "+/#"},
	} {
		for _, p := range withAndWithoutIndex(t, tt.file) {
			for filter := range strings.FieldsSeq(tt.refused) {
				if d, _ := p.MaySubscribe(filter); d != (Decision{Source: "acl:2", ByFilter: true}) {
					t.Errorf("%q: %s gets %+v", tt.file, filter, d)
				}
			}
			for filter := range strings.FieldsSeq(tt.granted) {
				if d, only := p.MaySubscribe(filter); !d.Allowed || (only != nil && !only("a/c")) {
					t.Errorf("%q: %s does not receive a/c", tt.file, filter)
				}
			}
			if !p.MayRead("a/c").Allowed || !p.MayPublish("a/c").Allowed {
				t.Errorf("%q restricts a topic", tt.file)
			}
		}
	}
}
