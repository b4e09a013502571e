//go:build mosquitto || long

package differential

import (
	"fmt"
	"slices"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

const (
	pairs       = 3 // number of broker pairs that share the scripts; the last one queues QoS 0
	maxFailures = 3 // a pair stops once this many of its scripts have shown differences
)

// TestSameAsMosquitto runs scripts with consecutive seeds.
func TestSameAsMosquitto(t *testing.T) {
	first, n := testutil.Seed(t), uint64(testutil.Size(t, 15, 90))
	for i := range pairs {
		t.Run(fmt.Sprintf("pair %d", i), func(t *testing.T) {
			t.Parallel()
			queuesQoS0 := i == pairs-1
			p := newPair(t, queuesQoS0)
			for seed, failed := first+uint64(i), 0; seed < first+n && failed < maxFailures; seed += pairs {
				sc := generate(seed)
				if queuesQoS0 {
					sc.removeReceiveMaximum() // see rules_test.go
				}
				if !p.same(t, sc) {
					failed++
				}
			}
			t.Logf("allowed differences: %v", p.used)
		})
	}
}

// TestSeedsThatDiffered runs the scripts of seeds beyond the first few that reach rare cases.
func TestSeedsThatDiffered(t *testing.T) {
	p := newPair(t, false)
	p.same(t, generate(321))  // the order of PUBREL after resuming with an expiry of 0
	p.same(t, generate(2795)) // two groups redeliver one message after an UNSUBSCRIBE
}

func newPair(t *testing.T, queuesQoS0 bool) *pair {
	queued := "none"
	if queuesQoS0 {
		queued = "#"
	}
	mosquitto := broker.Start(t, broker.Options{Kind: broker.Mosquitto, Conf: []string{
		"log_type error", "log_type warning",
		"set_tcp_nodelay true", fmt.Sprint("queue_qos0_messages ", queuesQoS0),
		"max_inflight_messages 0", // no limit unless the client sets one
		// otherwise MQTT 3 clients get the QoS of an arbitrary matching subscription
		"allow_duplicate_messages true",
	}})
	// to match mosquitto
	ours := broker.Start(t, broker.Options{Kind: broker.Rocketmqtt, Set: []string{"maxInflightQoS2=1024", "queueQos0=" + queued}})
	return &pair{mosquitto: newSide(mosquitto), ours: newSide(ours), queuesQoS0: queuesQoS0, used: map[string]int{}}
}

// same runs a script and reports whether both brokers behave the same. If they differ, it fails the
// test and logs a minimized script.
func (p *pair) same(t *testing.T, sc script) bool {
	r, err := p.run(&sc, testutil.Timeout)
	if err != nil {
		t.Fatalf("%s\n\n%v\n\n%s", sc, err, r.transcript)
	}
	if len(r.differences) == 0 {
		return true
	}
	t.Errorf("seed %d differs:\n%s", sc.seed, texts(r.differences))
	kind := r.differences[0].kind
	small := shrink(sc, func(s *script) bool {
		r, err := p.run(s, shrinkTimeout)
		if err != nil {
			t.Fatalf("%s\n\n%v", s, err)
		}
		return slices.ContainsFunc(r.differences, func(d difference) bool { return d.kind == kind })
	})
	again, err := p.run(&small, testutil.Timeout)
	if err != nil {
		t.Fatalf("%s\n\n%v", small, err)
	}
	if len(again.differences) == 0 { // the difference is not reproducible
		t.Logf("%s\n\n%s", sc, r.transcript)
		return false
	}
	t.Logf("minimized to %d of %d steps:\n%s\n\n%s\n%s", len(small.steps), len(sc.steps), small, texts(again.differences), again.transcript)
	return false
}
