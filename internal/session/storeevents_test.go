package session

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// The Readers callback reports the readers that have no stored session. Here, those are a slow
// client with a clean session, and a shared subscription group of such clients, along with the
// group's unacknowledged messages.
func TestReaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		few := func(p *mqtt.Connect) { p.ReceiveMaximum = 1 }
		slow, _ := b.connect(mqtt.V5, "slow", few)
		slow.subscribe("t", 1)
		slow.subscribe("live", 0)
		member, _ := b.connect(mqtt.V5, "member", few)
		member.subscribe("$share/g/t", 1)
		pub, _ := b.connect(mqtt.V5, "pub")
		for range 3 {
			pub.send("t", "x", 1)
		}
		testutil.WhenIdle(t, "both are behind", func() bool { return b.m.Snapshot().Behind == 2 })
		var client, group *store.Reader
		for _, r := range b.m.readers() {
			switch end := b.store.Next(r.From.Queue); {
			case r.From.Offset == end: // the reader has no backlog in this queue
				continue
			case !slices.Equal(r.Filters, []string{"t"}) || r.From.Offset > end:
				t.Errorf("unexpected reader %+v; the queue ends at %d", r, end)
			}
			if r.Client == "slow" {
				client = &r
			} else {
				group = &r
			}
		}
		if client == nil || group == nil || len(client.Pending) != 0 || len(group.Pending) != 1 ||
			group.Pending[0].Offset >= group.From.Offset {
			t.Errorf("client %+v, group %+v", client, group)
		}
	})
}
