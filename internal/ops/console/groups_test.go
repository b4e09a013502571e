package console_test

import (
	"fmt"
	"html"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

var markup = regexp.MustCompile(`(<[^>]*>|\s)+`)

// expectWords checks the text of a page, in which a space stands for any markup. A text that begins
// with ! must be absent.
func (b *browser) expectWords(path string, wants ...string) {
	b.t.Helper()
	_, _, page := b.get(path)
	text := html.UnescapeString(markup.ReplaceAllString(page, " "))
	for _, want := range wants {
		if words, isAbsent := strings.CutPrefix(want, "!"); strings.Contains(text, words) == isAbsent {
			b.t.Errorf("%s: want %q in: %s", path, want, text)
		}
	}
}

func TestGroupsShowWhoHoldsMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := open(t, false)
		b.expectWords("/groups", "There are no groups")
		stuck, away := b.node.Connect("z-stuck"), b.node.Connect("away")
		stuck.Subscribe("$share/g/jobs", 1)
		for range 3 {
			away.Publish("jobs", "x", 1)
			stuck.ExpectMessage("jobs", "x", 1)
		}
		away.Subscribe("$share/g/jobs", 1)
		away.Disconnect()
		b.node.AwaitEnd("away")
		b.expectWords("/groups", "2 members, 1 connected, 3 unacknowledged, a lag of 3 messages.", "z-stuck online 3 away offline")
		b.expectWords("/clients", "Out Unacknowledged Lag", " 0 3 3 0 ")

		for i := range 100 {
			b.node.Connect(fmt.Sprint("idle-", i)).TrySubscribe(1, "$share/g/jobs", fmt.Sprintf("$share/h%02d/x", i))
		}
		b.expectWords("/groups", "102 members", "z-stuck online 3 idle-0 online 0", "Show more", "Next page")
		b.expectWords("/groups?after=$share/h98/x", "groups $share/h99/x")
		b.expectWords("/groups?name=$share/g/jobs", "These are the 100 members")
		b.expectWords("/clients?subscription=$share/g/jobs", "102 matching clients")
		all, _, err := b.node.Cluster().Groups(t.Context(), admin.AllNodes)
		testutil.Must(t, err)
		if g := all[0]; len(g.Members) != 100 || len(g.Unacknowledged) != 100 || g.Members[99] != "z-stuck" {
			t.Errorf("got %+v", g)
		}
	})
}
