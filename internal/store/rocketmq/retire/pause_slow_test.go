//go:build bulk || ((slow || long) && !race)

package retire_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/retire"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestFrozenCompactionRevivesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a")
		n := w.startFreezable()
		for range 20 {
			w.update(n.node, "hot", "changes")
		}
		n.freezeAtNextRecord()
		n.pause()

		pass(settleTime)
		w.requireQuickJoin()
	})
}

// Only the frozen node has the values that must stay, so it has to write them after all.
func TestFrozenRenewalRevivesNothing(t *testing.T) {
	for name, lose := range map[string]func(*broker){
		"trimmed":   func(b *broker) { b.Expire(time.Now().Add(-time.Second)) },
		"truncated": func(b *broker) { truncate(b, func(testkit.Sent) bool { return true }) },
	} {
		testutil.Simulate(t, name, func(t *testing.T) {
			w := newWorld(t, "a")
			n := w.startFreezable()
			pass(10 * time.Second)
			testutil.Must(t, w.retain(n.node, "t/last", "is not trimmed"))
			testutil.Must(t, w.verify(n.node))

			n.freezeAtNextRecord()
			lose(w.Broker("a"))
			n.pause()
			w.join()
		})
	}
}

func TestFrozenMoveRevivesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b")
		n := w.startFreezable()
		n.freezeAtNextRecord()
		w.reach(n.node, "b", "a", retire.Moving)
		n.pause()

		w.retire(n.node, "b", "a")
		w.join()
	})
}
