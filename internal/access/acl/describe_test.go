package acl

import (
	"fmt"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestDescribe(t *testing.T) {
	rules, err := Parse("acl", []byte("pattern readwrite d/%c/#\npattern deny d/%c/x\npattern read u/%u\nuser a\ntopic write t/%c\n"))
	testutil.Must(t, err)
	describe := func(p *Permissions, limit int) string {
		first, total, restricted := p.Describe(limit)
		var text strings.Builder
		for _, e := range first {
			fmt.Fprintf(&text, "%t %s, ", e.Allow, e.Filter)
		}
		return fmt.Sprint(text.String(), total, restricted)
	}

	token := []Entry{{Allow: true, Actions: Read, Filter: "own/%u"}}
	for want, got := range map[string]string{
		"true t/%c, false d/1/x, true d/1/#, true u/a, 4 true": describe(rules.For("1", "a", nil), 9),
		"true own/a, true t/%c, 5 true":                        describe(rules.For("1", "a", token), 2),
		// no grant applies to these names
		"false d/1/2/x, 1 true":  describe(rules.For("1/2", "", nil), 9),
		"0 true":                 describe(rules.For("#", "b", nil), 9),
		"0 false":                describe(nil, 9),
		"false f, true , 2 true": describe((*Permissions)(nil).WithDeniedFilters([]string{"f"}, "hook"), 9),
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
