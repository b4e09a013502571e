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
		"# note\rtopic readwrite #\r":    `acl:1: "# note\rtopic readwrite #\r": a lone carriage return`,
		"user K\xf6ln":                   "legacy encoding",
		"topic deny\u00a0a/b":            "invisible or typographic",
		"user #":                         "only this exact name",
		"user +":                         "only this exact name",
		"user %u":                        "only this exact name",
		"user *":                         "only this exact name",
		"\ntopic read dev/%c":            `acl:2: "dev/%c": %c and %u are replaced only in pattern lines`,
		"pattern read dev/${clientid}/#": "the only placeholders",
		"topic deny a/*":                 "not a wildcard",
		"topic read !a/#":                "excludes nothing",
		"topic read $share/g/a":          "without its prefix",
		"user ann\npattern write a":      "applies to all clients",

		"user CN=Ann Lee,O=Plant\ntopic read living room/#\npattern read $SYS/#\npattern write %u/read\ntopic a/%C3%A4": "",
		"user '\nuser 't Hart\ntopic read read\ntopic denywrite $share/#\ntopic consume $share/g/a":                     "",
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

func TestWarningsAreLimited(t *testing.T) {
	if got := parse(t, strings.Repeat("user *\n", 1000)).Warnings(); len(got) != maxErrors {
		t.Errorf("got %d warnings", len(got))
	}
}

func TestErrorsNameTheEditorsMistake(t *testing.T) {
	for text, want := range map[string]string{
		"topic read a/#\rtopic read b/#\r": "acl:1: a lone carriage return",
		"topic a\n\ufefftopic b":           "acl:2: the line begins with an invisible byte order mark",
		"\t# note":                         "first column",
		"topic read a/# # note":            "put comments on their own line",
		"topic read K\xf6ln/#/a":           "legacy encoding",
	} {
		if _, err := Parse("acl", []byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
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
