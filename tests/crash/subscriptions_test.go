package crash

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// A subscription change survives a kill that comes immediately after its SUBACK or UNSUBACK.
func TestKillAfterSubackAndUnsuback(t *testing.T) { onStores(t, testKillAfterSubackAndUnsuback) }

func testKillAfterSubackAndUnsuback(t *testing.T, on broker.Options) {
	rounds := 4
	if on.Cluster != nil { // startup is slower on RocketMQ
		rounds = 2
	}
	tr := newTrial(t, on)
	for _, v := range []mqtt.Version{mqtt.V31, mqtt.V311, mqtt.V5} {
		t.Run(fmt.Sprintf("MQTT %d", v), func(t *testing.T) {
			w := &churner{peer: peer{tr: tr, id: fmt.Sprint("w", v), version: v, rand: rand.New(rand.NewPCG(0, 0))}}
			for round := range rounds {
				l := w.connectAndProbe(t)
				for slot := range home {
					change := w.subscribe
					if w.subs[slot] == yes && (round+slot)%2 == 1 {
						change = w.unsubscribe
					}
					if up, err := change(l, slot); !up || err != nil {
						t.Fatal(up, err)
					}
				}
				tr.kill()
				l.close()
			}
			w.connectAndProbe(t).close()
		})
	}
}

// connectAndProbe resumes the session and verifies which subscriptions exist.
func (w *churner) connectAndProbe(t *testing.T) *link {
	t.Helper()
	l, present, err := w.connect(persistent())
	if err != nil {
		t.Fatal(err)
	}
	w.updateBeliefs(present)
	w.answers = map[uint16][]byte{}
	for _, step := range []func(*link) (bool, error){w.subscribeHome, w.probe} {
		if up, err := step(l); !up || err != nil {
			t.Fatal(up, err)
		}
	}
	return l
}
