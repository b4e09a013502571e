//go:build rocketmq || long

// Package store runs the store conformance suite (storetest) against a real RocketMQ cluster.
package store

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/registry"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/retain"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/store/sessionlog"
	"github.com/rocketmqtt/rocketmqtt/internal/store/storetest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// queues is the number of queues in each topic that the store creates.
const queues = 8

func TestMain(m *testing.M) {
	status := rocketmqtest.Main(m)
	if err := goleak.Find(); err != nil && status == 0 {
		fmt.Fprintln(os.Stderr, err)
		status = 1
	}
	os.Exit(status)
}

func TestConformance(t *testing.T) {
	storetest.Run(t, func(t *testing.T, clock *storetest.Clock) storetest.Backend {
		c := rocketmqtest.Shared(t)
		return newBackend(t, clock, remoting.Options{Namesrv: []string{c.Namesrv()}}, c.SystemTopicPrefix(), "", c.Broker(0).Addr)
	})
}

// newBackend describes a store with its own system topics. An application sends to the broker at
// addr.
func newBackend(t *testing.T, clock *storetest.Clock, o remoting.Options, prefix, group, addr string) storetest.Backend {
	dir := t.TempDir()
	client, err := remoting.New(o)
	testutil.Must(t, err)
	t.Cleanup(client.Close)
	return storetest.Backend{
		Open: func() (store.Store, error) {
			return rocketmq.Open(rocketmq.Options{
				Client: client, Dir: dir, Logger: testkit.Logger(), Clock: clock.Now, Group: group,
				Prefix: registry.Prefix(prefix), Timers: sessionlog.Timers{FenceAfter: 5 * time.Minute},
				Retained: &retain.Limits{}, DefaultTopic: "MQTT_DEFAULT", TopicQueues: queues,
			})
		},
		Spread:       func(t *testing.T, topic string, payloads []string) { spread(t, client, addr, topic, payloads) },
		Prefix:       "conformance" + strings.TrimPrefix(prefix, "MQTT_SYS"),
		TooLarge:     4 << 20,
		LongestTopic: 20_000,
		ManyQueues:   true,
		QoS0ViaLog:   true,
		Shared:       true,
	}
}

// spread sends each message to the next queue, as RocketMQ's producers do.
func spread(t *testing.T, client *remoting.Client, broker, topic string, payloads []string) {
	t.Helper()
	first, _, _ := strings.Cut(topic, "/")
	for i, payload := range payloads {
		props, err := message.AppendProperty(nil, codec.PropUniqKey, []byte(payload))
		testutil.Must(t, err)
		props, err = message.AppendProperty(props, "mqttTopic", []byte(topic))
		testutil.Must(t, err)
		_, err = remotingtest.SendSync(client.Send, broker, &remoting.SendRequest{
			Topic: first, QueueID: int32(i % queues), Properties: string(props), Body: []byte(payload),
		})
		testutil.Must(t, err)
	}
}
