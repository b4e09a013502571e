package differential

import (
	"fmt"
	"slices"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

const (
	pairs = 2 // of brokers, which share the scripts
	most  = 3 // scripts that differ, of a pair; then it is enough
)

// TestSameAsMosquitto runs scripts with consecutive seeds.
func TestSameAsMosquitto(t *testing.T) {
	first, n := testutil.Seed(t), uint64(testutil.Size(t, 10, 60))
	for i := range pairs {
		t.Run(fmt.Sprintf("pair %d", i), func(t *testing.T) {
			t.Parallel()
			p := newPair(t)
			for seed, failed := first+uint64(i), 0; seed < first+n && failed < most; seed += pairs {
				if !p.same(t, generate(seed)) {
					failed++
				}
			}
			t.Logf("allowed: %v", p.used)
		})
	}
}

func newPair(t *testing.T) *pair {
	mosquitto := broker.Start(t, broker.Options{Kind: broker.Mosquitto, Conf: []string{
		"log_type error", "log_type warning",
		"set_tcp_nodelay true",
		"max_inflight_messages 0",       // no limit, where the client has none
		"allow_duplicate_messages true", // otherwise MQTT 3 clients get the QoS of any one subscription that matches
	}})
	ours := broker.Start(t, broker.Options{Kind: broker.Rocketmqtt, Set: []string{"maxInflightQoS2=1024"}}) // as mosquitto
	return &pair{mosquitto: newSide(mosquitto), ours: newSide(ours), used: map[string]int{}}
}

// same fails the test when the brokers differ.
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
		r, err := p.run(s, shrinkPatience)
		if err != nil {
			t.Fatalf("%s\n\n%v", s, err)
		}
		return slices.ContainsFunc(r.differences, func(d difference) bool { return d.kind == kind })
	})
	again, err := p.run(&small, testutil.Timeout)
	if err != nil {
		t.Fatalf("%s\n\n%v", small, err)
	}
	if len(again.differences) == 0 { // not every time
		t.Logf("%s\n\n%s", sc, r.transcript)
		return false
	}
	t.Logf("what is left of it, %d of %d steps:\n%s\n\n%s\n%s", len(small.steps), len(sc.steps), small, texts(again.differences), again.transcript)
	return false
}
