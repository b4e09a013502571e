package java_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/java"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/storekit"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A stored message has exactly the body and properties that the Java proxy would have written, plus
// the properties specific to rocketmqtt.
func TestGoldenRecordForJavaProxies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t1")
		f.KV = map[string]string{"ALL_FIRST_TOPICS": "t1", "LMQ_CONNECT_NODES": "10.0.0.1", "t1": "t1/+,t1/#,t1/x/+"}
		s := storekit.Open(t, f, rocketmq.Options{Java: java.Settings{Dispatch: java.Always}})
		a := testkit.NewResults(t)
		for i, m := range []store.Message{
			{Topic: "t1/a", Payload: []byte("hello"), QoS: 0},
			{Topic: "t1/a", Payload: []byte("hello"), QoS: 1, Origin: 0xAB},
			{Topic: "t1/a", QoS: 2, Retain: true},
			{Topic: "t1/p2p/c1/x", Payload: []byte("hello"), QoS: 1},
		} {
			s.Append(&m, a, uint64(i))
			a.Wait(i + 1)
			testutil.Eventually(t, "the message is stored", func() bool { return len(f.Brokers[0].Appended()) == i+1 })
		}
		nodeProps := []string{"mqttNode", "mqttFrom", "mqttRetain"}
		for i, want := range []struct {
			body  string
			props map[string]string
		}{
			{
				"hello", map[string]string{
					"originMqttTopic": "t1/a", "qosLevel": "0", "IS_EMPTY_MSG": "false", "extData": `{"qosLevel":"0"}`,
					"INNER_MULTI_DISPATCH": "%LMQ%t1%a%,%LMQ%t1%+%,%LMQ%t1%#%",
				},
			},
			{
				"hello", map[string]string{
					"originMqttTopic": "t1/a", "qosLevel": "1", "IS_EMPTY_MSG": "false", "extData": `{"qosLevel":"1"}`,
					"INNER_MULTI_DISPATCH": "%LMQ%t1%a%,%LMQ%t1%+%,%LMQ%t1%#%",
				},
			},
			{
				"\u2605\r\n\t\u2600", map[string]string{
					"originMqttTopic": "t1/a", "qosLevel": "2", "IS_EMPTY_MSG": "true", "extData": `{"qosLevel":"2"}`,
					"INNER_MULTI_DISPATCH": "%LMQ%t1%a%,%LMQ%t1%+%,%LMQ%t1%#%",
				},
			},
			{
				"hello", map[string]string{
					"originMqttTopic": "t1/p2p/c1/x", "qosLevel": "1", "IS_EMPTY_MSG": "false", "extData": `{"qosLevel":"1"}`,
					"INNER_MULTI_DISPATCH": "%LMQ%%p2p%c1%",
				},
			},
		} {
			want.props["TAGS"], want.props["retryTimes"] = "MQTT_COMMON", "0"
			got := f.Brokers[0].Appended()[i]
			props := got.Properties()
			if len(props["UNIQ_KEY"]) != 32 {
				t.Errorf("message %d: UNIQ_KEY %q", i, props["UNIQ_KEY"])
			}
			maps.DeleteFunc(props, func(name, _ string) bool { return name == "UNIQ_KEY" || slices.Contains(nodeProps, name) })
			if got.Payload != want.body || !maps.Equal(props, want.props) {
				t.Errorf("message %d: %q %q\nwant %q %q", i, got.Payload, props, want.body, want.props)
			}
		}
	})
}

// Messages are written to LMQs as soon as a Java proxy is detected, and not before.
func TestJavaProxiesAreDetected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t1")
		f.Version, f.KV = "V5_4_0", map[string]string{"t1": "t1/+"}
		s := storekit.Open(t, f, rocketmq.Options{})
		a := testkit.NewResults(t)
		s.Publish("t1/a", "before", a, 0)
		a.WaitAppended(1)
		f.Mu.Lock()
		f.JavaProxies = []string{"10.0.0.1@1#1"}
		f.Mu.Unlock()
		testutil.Eventually(t, "the Java proxy is detected", func() bool { return s.Java().Wildcards() != nil })
		s.Publish("t1/a", "after", a, 1)
		a.WaitAppended(2)
		f.Mu.Lock()
		f.KV["t1"] = "t1/+,t1/#"
		f.Mu.Unlock()
		testutil.Eventually(t, "the new filter is known", func() bool { return len(s.Java().Wildcards()["t1"]) == 2 })
		s.Publish("t1/a", "later", a, 2)
		a.WaitAppended(3)
		want := map[string]string{"before": "", "after": "%LMQ%t1%a%,%LMQ%t1%+%", "later": "%LMQ%t1%a%,%LMQ%t1%+%,%LMQ%t1%#%"}
		for _, m := range f.Brokers[0].Appended() {
			if got := m.Property(codec.PropDispatch); got != want[m.Payload] {
				t.Errorf("%s: %q, want %q", m.Payload, got, want[m.Payload])
			}
		}
	})
}

// A node that starts shortly after the last Java proxy stopped writes even its first message to
// LMQs, because that proxy's clients have yet to reconnect. A node that starts much later does not
// write LMQs.
func TestRecentJavaProxiesAreDetected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			ago  time.Duration
			want string
		}{{time.Hour, "%LMQ%t1%a%"}, {java.Linger + time.Hour, ""}} {
			f := testkit.StartFakeCluster(t, 2, "t1")
			f.Version, f.KV, f.LastConsumed = "V5_4_0", map[string]string{"ALL_FIRST_TOPICS": "t1"}, time.Now().Add(-c.ago).UnixMilli()
			s := storekit.Open(t, f, rocketmq.Options{})
			a := testkit.NewResults(t)
			s.Publish("t1/a", "x", a, 0)
			a.WaitAppended(1)
			for _, m := range append(f.Brokers[0].Appended(), f.Brokers[1].Appended()...) {
				if got := m.Property(codec.PropDispatch); got != c.want {
					t.Errorf("Java proxies last ran %v ago: LMQs %q, want %q", c.ago, got, c.want)
				}
			}
		}
	})
}

// With lmqDispatch=never, no wildcards are loaded and no LMQs are written, even if Java proxies are
// running.
func TestDispatchNever(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t1")
		f.KV, f.JavaProxies = map[string]string{"t1": "t1/+"}, []string{"10.0.0.1@1#1"}
		s := storekit.Open(t, f, rocketmq.Options{Java: java.Settings{Dispatch: java.Never}})
		a := testkit.NewResults(t)
		s.Publish("t1/a", "x", a, 0)
		a.WaitAppended(1)
		if m := f.Brokers[0].Appended()[0]; m.Property(codec.PropDispatch) != "" || s.Java().Wildcards() != nil {
			t.Errorf("unexpected LMQs %q", m.Property(codec.PropDispatch))
		}
	})
}

// Only one queue per topic is used on 5.0 and 5.1 brokers, and all queues on other versions.
func TestOneQueueOnBrokersThatLoseEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for version, want := range map[string]int{"V5_1_4": 1, "V5_0_0": 1, "": 1, "V5_2_0": 4, "V5_4_0": 4, "V4_9_7": 4} {
			f := testkit.StartFakeCluster(t, 1, "t")
			f.Version = version
			s := storekit.Open(t, f, rocketmq.Options{Java: java.Settings{Dispatch: java.Always}})
			seen := map[int32]bool{}
			for i := range 100 {
				q, err := s.Java().SelectQueue(fmt.Sprint("t/", i))
				testutil.Must(t, err)
				seen[q.Name.ID] = true
			}
			if len(seen) != want || !seen[0] {
				t.Errorf("%s: %d queues, want %d", version, len(seen), want)
			}
		}
	})
}

// The number of LMQs with client-controlled names is bounded, and LMQs beyond the limit are counted
// as omitted.
func TestLMQsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t")
		f.KV = map[string]string{"t": "t/#"}
		s := storekit.Open(t, f, rocketmq.Options{Java: java.Settings{Dispatch: java.Always, MaxLMQs: 3}})
		a := testkit.NewResults(t)
		for i := range 8 {
			s.Publish(fmt.Sprint("t/", i%4), "x", a, uint64(i))
			a.WaitAppended(i + 1)
		}
		names := map[string]bool{}
		for _, m := range f.Brokers[0].Appended() {
			for _, name := range strings.Split(m.Property(codec.PropDispatch), ",") {
				names[name] = true
			}
		}
		if len(names) != 4 || !names["%LMQ%t%#%"] || s.Stats().LMQLeftOut.Load() != 2 {
			t.Errorf("LMQs %v, %d omitted", names, s.Stats().LMQLeftOut.Load())
		}
	})
}

// A message whose MQTT 5 properties leave no space for LMQ names is still accepted.
func TestNoSpaceForLMQNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t")
		s := storekit.Open(t, f, rocketmq.Options{Java: java.Settings{Dispatch: java.Always}})
		a := testkit.NewResults(t)
		user := mqtt.Properties{User: []mqtt.UserProperty{{Key: []byte("k"), Value: []byte(strings.Repeat("x", 31_750))}}}
		s.Append(&store.Message{Topic: "t/a", Payload: []byte("x"), QoS: 1, Forward: user.Append(nil)}, a, 0)
		a.WaitAppended(1)
		m := f.Brokers[0].Appended()[0]
		if n := len(m.Raw.Properties); n > codec.MaxProperties || m.Property(codec.PropDispatch) != "" {
			t.Errorf("%d bytes of properties, LMQs %q", n, m.Property(codec.PropDispatch))
		}
	})
}
