package e2e

import (
	"os"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

func TestMain(m *testing.M) { os.Exit(rocketmqtest.Main(m)) }

// starter starts a broker on one of the stores.
type starter func(t testing.TB, o broker.Options) *broker.Broker

// onStores runs f on the embedded log and, in the long tests, on RocketMQ.
// Tests of retained messages and wills do not call it:
// its node in front of RocketMQ has the meta module off, and TestMetaOff and TestMosquittoMeta say how they are refused. Nor does TestReadme, whose command says the store.
func onStores(t *testing.T, f func(t *testing.T, start starter)) {
	t.Helper()
	t.Run("embedded", func(t *testing.T) { f(t, broker.Start) })
	if !testutil.Long || os.Getenv(broker.KindEnv) != "" { // another broker has no RocketMQ store
		return
	}
	t.Run("rocketmq", func(t *testing.T) {
		c := rocketmqtest.Shared(t)
		f(t, func(t testing.TB, o broker.Options) *broker.Broker {
			o.Cluster = c
			return broker.Start(t, o)
		})
	})
}
