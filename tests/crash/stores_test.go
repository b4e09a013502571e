package crash

import (
	"os"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

func TestMain(m *testing.M) { os.Exit(rocketmqtest.Main(m)) }

// onStores runs f with the options for a standalone broker and, in the long tests, again with the
// options for a node on RocketMQ.
func onStores(t *testing.T, f func(t *testing.T, on broker.Options)) {
	t.Helper()
	t.Run("embedded", func(t *testing.T) { f(t, broker.Options{}) })
	if testutil.Long {
		t.Run("rocketmq", func(t *testing.T) { f(t, broker.Options{Cluster: rocketmqtest.Shared(t)}) })
	}
}
