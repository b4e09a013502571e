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
//
// Tests of retained messages and wills do not use it, because its RocketMQ node has the meta module
// off. TestMetaOff and TestMosquittoMeta cover how those features are refused in that case.
// TestReadme does not use it either, because the README's command selects the store.
func onStores(t *testing.T, f func(t *testing.T, start starter)) {
	t.Helper()
	t.Run("embedded", func(t *testing.T) { f(t, broker.Start) })
	if !testutil.Long || os.Getenv(broker.KindEnv) != "" { // other brokers cannot run on RocketMQ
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
