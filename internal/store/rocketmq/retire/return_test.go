package retire_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/retire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestReturningNodeSkipsOverASeal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a", "b")
		n, stopped := w.start(), w.start()
		w.fill(stopped, "before")
		testutil.Must(t, stopped.Close())
		pass(2 * time.Minute)
		w.fill(n, "missed")
		w.reach(n, "b", "a", retire.Writable)
		pass(5 * time.Second)
		w.fill(n, "moved")

		returned := w.start(stopped.sameDir)
		w.fill(returned, "after")
		pass(time.Second)
		w.requireCalm(n, returned)
		if skips := returned.SessionLogStats().Skips.Load(); skips != 1 {
			t.Errorf("%d skips, want one in the queue that has moved", skips)
		}
	})
}
