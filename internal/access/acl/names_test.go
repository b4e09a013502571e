package acl

import (
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// joinLevels returns every sequence of one to three of the levels.
func joinLevels(levels ...string) (all []string) {
	for _, a := range levels {
		all = append(all, a)
		for _, b := range levels {
			all = append(all, a+"/"+b)
			for _, c := range levels {
				all = append(all, a+"/"+b+"/"+c)
			}
		}
	}
	return all
}

func TestPatternMatchesLikeAFilterWithTheNames(t *testing.T) {
	names := joinLevels("c", "cc", "<u>", "$s", "")
	substitute := strings.NewReplacer("%c", "c", "%u", "u")
	for _, stem := range joinLevels("%c", "<%u>", "+", "$s", "") {
		for _, pattern := range []string{stem + "/#", stem + "/%c", "%c/" + stem} {
			p, filter := parse(t, "pattern "+pattern).For("c", "u", nil), substitute.Replace(pattern)
			for _, name := range names {
				if got := p.MayPublish(name).Allowed; got != topic.Match(filter, name) {
					t.Fatalf("pattern %s allows %q: %t", pattern, name, got)
				}
			}
		}
	}
}

// See "Special characters in names" in docs/reference/acl-file.md.
func TestSpecialCharactersInNames(t *testing.T) {
	for _, tt := range []struct {
		file, client, user, topic string
		want                      bool
	}{
		{"pattern a", "c", "u+", "a", false},
		{"pattern a", "c", "#u", "a", false},
		{"pattern a", "c#", "u", "a", false},
		{"pattern %c/#", "$SYS", "", "$SYS/a", false},
		{"pattern %u/#", "c", "$SYS", "$SYS/a", false},
		{"pattern $SYS/#; pattern deny %c/a", "$SYS", "", "$SYS/a", false},
		// A $ is harmless unless the topic begins with it.
		{"pattern a/%c", "$c", "", "a/$c", true},
		{"pattern a%c/b", "$c", "", "a$c/b", true},
	} {
		p := parseLines(t, tt.file).For(tt.client, tt.user, nil)
		subscribes, _ := p.MaySubscribe(tt.topic)
		publishes, reads := p.MayPublish(tt.topic), p.MayRead(tt.topic)
		if publishes.Allowed != tt.want || reads.Allowed != tt.want || subscribes.Allowed != tt.want {
			t.Errorf("%+v: publish %+v, read %+v, subscribe %+v", tt, publishes, reads, subscribes)
		}
	}
}

func TestUsesClientID(t *testing.T) {
	const state = "$SYS/broker/connection/%c/state"
	for file, want := range map[string]bool{
		"pattern a/%u; topic a/%c":                 false,
		"pattern write a/%c":                       true,
		"pattern #; pattern deny a/%c":             true,
		"pattern write " + state:                   false,
		"pattern readwrite " + state:               true,
		"pattern denywrite " + state:               true,
		"pattern write " + state + "; pattern %c/": true,
	} {
		if got := parseLines(t, file).UsesClientID(); got != want {
			t.Errorf("%q: got %t", file, got)
		}
	}
	if (*Rules)(nil).UsesClientID() {
		t.Error("the client ID matters without an ACL file")
	}
}
