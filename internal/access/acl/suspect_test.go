package acl

import (
	"strings"
	"testing"
)

func TestSuspectLines(t *testing.T) {
	for text, want := range map[string]string{
		"topic deny write a/b":           `acl:1: "write a/b": write is part of the topic filter`,
		"pattern read write %u/#":        "write is part of the topic filter",
		"user ann # note":                `acl:1: "ann # note": the comment is part of the user name`,
		"topic read a/b // note":         "the comment is part of the topic filter",
		`user "ann"`:                     "the quotes are part of the user name",
		`topic deny "a/b"`:               "the quotes are part of the topic filter",
		"user *":                         "only this exact name",
		"\ntopic read dev/%c":            `acl:2: "dev/%c": %c and %u are replaced only in pattern lines`,
		"pattern read dev/${clientid}/#": "the only placeholders",
		"topic deny a/*":                 "not a wildcard",
		"topic read $share/g/a":          "without its prefix",
		"user ann\npattern write a":      "applies to all clients",

		"user CN=Ann Lee,O=Plant\ntopic read living room/#\npattern read $SYS/#\npattern write %u/read\ntopic a/%C3%A4": "",
	} {
		r, err := Parse("acl", []byte(text))
		if err != nil {
			t.Fatalf("%q: %v", text, err)
		}
		if got := strings.Join(r.Warnings(), "\n"); !strings.Contains(got, want) || (want == "" && got != "") {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

// As in mosquitto, a topic line does not replace %c, however many rules the user has.
func TestPlaceholderInTopicLineIsLiteral(t *testing.T) {
	for _, others := range []int{0, indexAbove} {
		r, err := Parse("acl", []byte(strings.Repeat("topic x\n", others)+"topic dev/%c\n"))
		if err != nil {
			t.Fatal(err)
		}
		p := r.For("pump", "", nil)
		if d, _ := p.MaySubscribe("dev/pump"); d.Allowed || p.MayPublish("dev/pump").Allowed || !p.MayPublish("dev/%c").Allowed {
			t.Errorf("%%c was replaced with %d other rules", others)
		}
	}
}
