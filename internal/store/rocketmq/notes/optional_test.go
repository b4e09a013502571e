package notes

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Neither the successes nor the failures of an optional topic say anything about its broker.
func TestOptionalTopicIsNotJudged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Options{SkipHistory: true})
		requireNoEvidence := func() {
			t.Helper()
			pass(10 * time.Second)
			for _, h := range w.cluster.Health() {
				if h != (cluster.Health{Broker: h.Broker}) || !h.Broker.MayRead() {
					t.Errorf("the judge of %s has heard of a request: %+v", h.Broker.Name, h)
				}
			}
		}

		testutil.Must(t, w.Follow(w.a).CatchUp(t.Context()))
		w.write("works")
		requireNoEvidence()

		w.brokers.Broker("a").Server.Stop()
		if _, err := w.Write(t.Context(), w.a, testTag, nil); err == nil {
			t.Error("a stopped broker has stored a note")
		}
		requireNoEvidence()
	})
}
