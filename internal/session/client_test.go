package session

import (
	"math/rand/v2"
	"strconv"
	"testing"
	"testing/synctest"
	"unsafe"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// A Client and its 8-byte allocation header fit the allocator's size class of 1,152 bytes. State
// that only some clients need belongs in a field of type rare.
func TestClientSize(t *testing.T) {
	if size := unsafe.Sizeof(Client{}); size > 1152-8 {
		t.Errorf("a Client takes %d bytes", size)
	}
}

func TestSubscriptionSetAgainstMap(t *testing.T) {
	for names := 1; names < 4*fewSubscriptions; names++ {
		rnd := rand.New(rand.NewPCG(uint64(names), 0))
		var set subscriptionSet
		model := map[string]*subscription{}
		for range 200 {
			s := &subscription{}
			s.Filter = strconv.Itoa(rnd.IntN(names))
			if old := model[s.Filter]; old != nil && rnd.IntN(2) == 0 {
				set.remove(old)
				delete(model, s.Filter)
			} else {
				set.put(s)
				model[s.Filter] = s
			}
			for i := range names {
				if name := strconv.Itoa(i); set.find(name) != model[name] || len(set.all) != len(model) {
					t.Fatalf("%d names: the set differs from the map at %s", names, name)
				}
			}
		}
	}
}

func TestExpectsMore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		sub, _ := b.connect(mqtt.V5, "sub")
		pub, _ := b.connect(mqtt.V5, "pub")
		sub.subscribe("t", 1)
		pub.publish("t", "a", 1, 1)
		pub.publish("t", "b", 1, 2)
		first, second := sub.wantPublish("t", "a", 1), sub.wantPublish("t", "b", 1)
		sub.ack(mqtt.PUBACK, first.PacketID)
		if !sub.c.ExpectsMore() {
			t.Error("nothing is expected of a subscriber with an unacknowledged message")
		}
		sub.ack(mqtt.PUBACK, second.PacketID)
		if sub.c.ExpectsMore() {
			t.Error("more is expected of a subscriber that has acknowledged everything")
		}
		if !pub.c.ExpectsMore() {
			t.Error("nothing is expected of a publisher")
		}
	})
}
