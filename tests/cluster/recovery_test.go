//go:build rocketmq || long

package cluster

import (
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// A node is paused until the others have taken over its work, and then one of two brokers is down
// for longer than queueFailover. The cluster must return to full service by itself.
func TestRecovery(t *testing.T) {
	const queueFailover = 2 * time.Second
	s := startSite(t, testutil.Scale(t, 12), "queueFailover="+queueFailover.String())
	s.survive("a node is paused", func() {
		s.nodes[0].Pause()
		testutil.WaitUntil(time.Now().Add(2 * broker.NodeTimeout()))
		s.nodes[0].Resume()
	})
	s.survive("a broker restarts", func() {
		b, refusals := s.cluster.Broker(1), s.countRefusals()
		s.setOutage(true)
		testutil.Must(t, b.Kill())
		killed := time.Now()
		testutil.Eventually(t, "clients are refused", func() bool { return s.countRefusals() > refusals })
		s.awaitDiagnosis(b, true)
		t.Logf("every node had named the broker after %.1f s", time.Since(killed).Seconds())
		testutil.WaitUntil(killed.Add(2 * queueFailover))
		testutil.Must(t, b.Start())
	})
	s.requireFullService()
}
