package acl

import (
	"fmt"
	"strings"
	"testing"
)

// These lines give no client more access than their author meant.
func TestHarmlessLinesAreWarnings(t *testing.T) {
	for text, want := range map[string]string{
		"pattern read write %u/#":                         "write is part of the topic filter",
		"user ann # note":                                 `acl:1: "ann # note": the comment is part of the user name`,
		"topic read a/b // note":                          "the comment is part of the topic filter",
		`user "ann"; topic #; user bob; topic deny a`:     `the quotes are part of the user name: write "user ann"`,
		"# note\rtopic readwrite #\r":                     `acl:1: "# note\rtopic readwrite #\r": a lone carriage return`,
		"# note\ruser ann\rtopic #\r":                     "a lone carriage return",
		"user K\xf6ln":                                    "legacy encoding",
		"topic read a\u200b/b":                            "invisible or typographic",
		"user #":                                          "only this exact name",
		"user +":                                          "only this exact name",
		"user %u":                                         "only this exact name",
		"user *; topic read a; pattern deny b":            "only this exact name",
		"\ntopic read dev/%c":                             `acl:2: "dev/%c": %c and %u are replaced only in pattern lines`,
		"pattern read dev/${clientid}/#":                  `write "pattern read dev/%c/#"`,
		"topic read a/*":                                  "not a wildcard",
		"topic read $share/g/a":                           "without its prefix",
		"topic #; topic deny a/#; topic read a/b":         `acl:3: "a/b": the line has no effect, because acl:2 takes precedence`,
		"pattern d/%c/#; user pump; topic write d/pump/#": `add "pattern deny d/pump/#"`,

		"user CN=Ann Lee,O=Plant\ntopic read living room/#\npattern read $SYS/#\npattern write %u/read\ntopic a/%C3%A4": "",
		"user '\nuser 't Hart\ntopic read read\ntopic denywrite $share/#\ntopic consume $share/g/a":                     "",
		"user Pump #7; topic deny Bob’s room/#; topic deny 门锁/#; topic readwrite deny; # topic deny a/*":                "",
	} {
		if got := strings.Join(parseLines(t, text).Warnings(), "\n"); !strings.Contains(got, want) || (want == "" && got != "") {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

// The line that the error suggests must keep ann from writing vault/ann.
func TestFailedDenyIsRejected(t *testing.T) {
	const start = "user ann; topic readwrite #; "
	for line, meant := range map[string]string{
		"topic deny write vault/#":             "topic denywrite vault/#",
		"topic deny publish vault/#":           "topic denywrite vault/#",
		"topic deny read vault/#":              "topic deny vault/#",
		"topic deny readwrite vault/#":         "topic deny vault/#",
		"topic write deny vault/#":             "topic denywrite vault/#",
		"topic read Deny vault/#":              "topic deny vault/#",
		"topic deny\tvault/#":                  "topic deny vault/#",
		"topic deny\u00a0vault/#":              "topic deny vault/#",
		"topic deny\u3000vault/#":              "topic deny vault/#",
		"topic deny \tvault/#":                 "topic deny vault/#",
		"topic deny vault/ann # keep out":      "topic deny vault/ann",
		"topic deny vault/# // keep out":       "topic deny vault/#",
		"topic denywrite vault/ann\t;keep out": "topic denywrite vault/ann",
		"topic deny vault/*":                   "topic deny vault/#",
		"topic deny vault/**":                  "topic deny vault/#",
		"topic deny vault/.*":                  "topic deny vault/#",
		"topic deny vault/＃":                   "topic deny vault/#",
		"topic deny */a*":                      "topic deny +/+",
		`topic deny "vault/ann"`:               "topic deny vault/ann",
		"topic deny `vault/*`":                 "topic deny vault/#",
		"topic deny ‘vault/ann’":               "topic deny vault/ann",
		"topic deny vault/ann\u200e":           "topic deny vault/ann",
		"topic deny vault/ann\u3000":           "topic deny vault/ann",
		"topic readwrite !vault/ann":           "topic deny vault/ann",
		"topic write !vault/ann":               "topic denywrite vault/ann",
		`topic "!vault/ann"`:                   "topic deny vault/ann",
		"topic deny vault/%u":                  "topic deny vault/ann",
		"topic deny vault/%c":                  "topic deny vault/+",
		"topic deny vault/${username}":         "topic deny vault/ann",
		"topic read othertopic deny vault/#":   "topic deny vault/#",
		"pattern deny vault/#":                 "topic deny vault/#",
	} {
		if got := errorOf(start + line); !strings.HasPrefix(got, "acl:3: ") || !strings.HasSuffix(got, fmt.Sprintf("write %q", meant)) {
			t.Errorf("%q: got %q, want the line %q", line, got, meant)
		}
		if d := parseLines(t, start+meant).For("c", "ann", nil).MayPublish("vault/ann"); d.Allowed {
			t.Errorf("%q denies nothing", meant)
		}
	}
}

func TestOtherLinesThatAllowTooMuchAreRejected(t *testing.T) {
	for text, want := range map[string]string{
		"topic deny K\xf6ln/#":                              "legacy encoding",
		"topic denywrite":                                   "missing topic filter",
		"pattern denyfilter *":                              `write "pattern denyfilter #"`,
		"pattern deny dev/%C/#":                             `write "pattern deny dev/%c/#"`,
		"pattern deny $share/workers":                       `write "pattern deny $share/workers/#"`,
		"pattern deny $share":                               `write "pattern deny $share/#"`,
		"pattern deny $replay":                              `write "pattern deny $replay/#"`,
		"user ann # note; topic read a; topic deny b":       `acl:3: "b": the line applies to nobody, because of acl:1: "ann # note"`,
		`user "ann"; topic denywrite b`:                     `write "user ann"`,
		"user *; topic deny b":                              "use pattern lines",
		"user K\xf6ln; topic deny b":                        "legacy encoding",
		"user ann; pattern write a":                         `write "topic write a"`,
		"user ann; pattern consume $share/g/a":              `write "topic consume $share/g/a"`,
		"user ann; pattern read $replay/#":                  `write "topic read $replay/#"`,
		"topic #; # note\rtopic deny a":                     "acl:2: a lone carriage return",
		"topic #; topic read b\rpattern denywrite a":        "acl:2: a lone carriage return",
		"topic #; # note\u2028topic deny a":                 "acl:2: a line break other than LF",
		"user ann; # the administrator\ruser root; topic #": "acl:2: a lone carriage return",
	} {
		if got := errorOf(text); !strings.Contains(got, want) {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func TestCheckEntries(t *testing.T) {
	for _, tt := range []struct {
		entries []Entry
		want    string
	}{
		{[]Entry{denyRead("vault/*"), grantRead("#")}, `deny "vault/#"`},
		{[]Entry{denyRead(`"vault"`)}, `deny "vault"`},
		{[]Entry{denyRead("$share/g")}, `deny "$share/g/#"`},
		{[]Entry{grantRead("!vault/%c")}, `deny "vault/%c"`},
		{[]Entry{grantRead("d/%u/#"), denyRead("d/%u/key")}, "swap the two"},
		{[]Entry{denyRead("vault/#"), grantRead("#"), denyRead("vault/key"), denyRead("#")}, ""},
		{[]Entry{grantRead("d/%u/#"), denyRead("d/+/key"), grantRead("a*")}, ""},
		{[]Entry{grantRead("#"), {Actions: Publish, Filter: "a"}, {Actions: Read, Filter: "a/*", Exact: true}}, ""},
	} {
		if err := CheckEntries(tt.entries); (err == nil) != (tt.want == "") || (err != nil && !strings.Contains(err.Error(), tt.want)) {
			t.Errorf("%+v: got %v, want %q", tt.entries, err, tt.want)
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
