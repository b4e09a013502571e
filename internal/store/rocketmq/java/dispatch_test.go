package java_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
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

// What a message has in RocketMQ, byte for byte, is what the Java proxy would have written, and ours beside it (section 2 of its contract).
func TestGoldenRecordForJavaProxies(t *testing.T) {
	f := testkit.StartFarm(t, 1, "t1")
	f.KV = map[string]string{"ALL_FIRST_TOPICS": "t1", "LMQ_CONNECT_NODES": "10.0.0.1", "t1": "t1/+,t1/#,t1/x/+"}
	s := storekit.Open(t, f, rocketmq.Options{Java: java.Settings{Dispatch: java.Always}})
	a := testkit.NewAnswers(t)
	for i, m := range []store.Message{
		{Topic: "t1/a", Payload: []byte("hello"), QoS: 0},
		{Topic: "t1/a", Payload: []byte("hello"), QoS: 1, Origin: 0xAB},
		{Topic: "t1/a", QoS: 2, Retain: true},
		{Topic: "t1/p2p/c1/x", Payload: []byte("hello"), QoS: 1},
	} {
		s.Append(&m, a, uint64(i))
		a.Wait(i + 1)
		testutil.Eventually(t, "it is appended", func() bool { return len(f.Brokers[0].Appended()) == i+1 })
	}
	ours := []string{"mqttNode", "mqttFrom", "mqttRetain"}
	for i, want := range []struct {
		body  string
		props map[string]string
	}{
		{"hello", map[string]string{"originMqttTopic": "t1/a", "qosLevel": "0", "IS_EMPTY_MSG": "false", "extData": `{"qosLevel":"0"}`, "INNER_MULTI_DISPATCH": "%LMQ%t1%a%,%LMQ%t1%+%,%LMQ%t1%#%"}},
		{"hello", map[string]string{"originMqttTopic": "t1/a", "qosLevel": "1", "IS_EMPTY_MSG": "false", "extData": `{"qosLevel":"1"}`, "INNER_MULTI_DISPATCH": "%LMQ%t1%a%,%LMQ%t1%+%,%LMQ%t1%#%"}},
		{"\u2605\r\n\t\u2600", map[string]string{"originMqttTopic": "t1/a", "qosLevel": "2", "IS_EMPTY_MSG": "true", "extData": `{"qosLevel":"2"}`, "INNER_MULTI_DISPATCH": "%LMQ%t1%a%,%LMQ%t1%+%,%LMQ%t1%#%"}},
		{"hello", map[string]string{"originMqttTopic": "t1/p2p/c1/x", "qosLevel": "1", "IS_EMPTY_MSG": "false", "extData": `{"qosLevel":"1"}`, "INNER_MULTI_DISPATCH": "%LMQ%%p2p%c1%"}},
	} {
		want.props["TAGS"], want.props["retryTimes"] = "MQTT_COMMON", "0"
		got := f.Brokers[0].Appended()[i]
		props := got.Properties()
		if len(props["UNIQ_KEY"]) != 32 {
			t.Errorf("message %d: UNIQ_KEY %q", i, props["UNIQ_KEY"])
		}
		maps.DeleteFunc(props, func(name, _ string) bool { return name == "UNIQ_KEY" || slices.Contains(ours, name) })
		if got.Payload != want.body || !maps.Equal(props, want.props) {
			t.Errorf("message %d: %q %q\nwant %q %q", i, got.Payload, props, want.body, want.props)
		}
	}
}

// A message goes to light queues as soon as a Java proxy is seen, and in batches while none is.
func TestJavaProxiesAreNoticed(t *testing.T) {
	f := testkit.StartFarm(t, 1, "t1")
	f.Version, f.KV = "V5_4_0", map[string]string{"t1": "t1/+"}
	s := storekit.Open(t, f, rocketmq.Options{})
	a := testkit.NewAnswers(t)
	s.Publish("t1/a", "before", a, 0)
	a.WaitAppended(1)
	f.Mu.Lock()
	f.JavaProxies = []string{"10.0.0.1@1#1"}
	f.Mu.Unlock()
	testutil.Eventually(t, "the Java proxy is noticed", func() bool { return s.Java().Wildcards() != nil })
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
}

// A node that starts when the last Java proxy has just gone writes light queues from its first message on, since clients of theirs are yet to come; one that starts
// when they have been gone for long does not.
func TestJavaProxiesWereHereLately(t *testing.T) {
	for _, c := range []struct {
		ago  time.Duration
		want string
	}{{time.Hour, "%LMQ%t1%a%"}, {java.Linger + time.Hour, ""}} {
		f := testkit.StartFarm(t, 2, "t1")
		f.Version, f.KV, f.LastConsumed = "V5_4_0", map[string]string{"ALL_FIRST_TOPICS": "t1"}, time.Now().Add(-c.ago).UnixMilli()
		s := storekit.Open(t, f, rocketmq.Options{})
		a := testkit.NewAnswers(t)
		s.Publish("t1/a", "x", a, 0)
		a.WaitAppended(1)
		for _, m := range append(f.Brokers[0].Appended(), f.Brokers[1].Appended()...) {
			if got := m.Property(codec.PropDispatch); got != c.want {
				t.Errorf("Java proxies were here %v ago: light queues %q, want %q", c.ago, got, c.want)
			}
		}
	}
}

// With never nothing is asked for and nothing written, whoever is there.
func TestNeverIsNever(t *testing.T) {
	f := testkit.StartFarm(t, 1, "t1")
	f.KV, f.JavaProxies = map[string]string{"t1": "t1/+"}, []string{"10.0.0.1@1#1"}
	s := storekit.Open(t, f, rocketmq.Options{Java: java.Settings{Dispatch: java.Never}})
	a := testkit.NewAnswers(t)
	s.Publish("t1/a", "x", a, 0)
	a.WaitAppended(1)
	if m := f.Brokers[0].Appended()[0]; m.Property(codec.PropDispatch) != "" || s.Java().Wildcards() != nil {
		t.Errorf("light queues %q", m.Property(codec.PropDispatch))
	}
}

// Brokers of 5.0 and 5.1 get one queue of each topic, others all.
func TestOneQueueOnBrokersThatLoseEntries(t *testing.T) {
	for version, want := range map[string]int{"V5_1_4": 1, "V5_0_0": 1, "": 1, "V5_2_0": 4, "V5_4_0": 4, "V4_9_7": 4} {
		f := testkit.StartFarm(t, 1, "t")
		f.Version = version
		s := storekit.Open(t, f, rocketmq.Options{Java: java.Settings{Dispatch: java.Always}})
		seen := map[int32]bool{}
		for i := range 100 {
			q, err := s.Java().FindPlace(fmt.Sprint("t/", i))
			testutil.Must(t, err)
			seen[q.Name.ID] = true
		}
		if len(seen) != want || !seen[0] {
			t.Errorf("%s: %d queues, want %d", version, len(seen), want)
		}
	}
}

// The names that clients may have made are bounded, and so are those that did not fit.
func TestLightQueuesAreBounded(t *testing.T) {
	f := testkit.StartFarm(t, 1, "t")
	f.KV = map[string]string{"t": "t/#"}
	s := storekit.Open(t, f, rocketmq.Options{Java: java.Settings{Dispatch: java.Always, MaxLightQueues: 3}})
	a := testkit.NewAnswers(t)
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
		t.Errorf("light queues %v, %d left out", names, s.Stats().LMQLeftOut.Load())
	}
}

// MQTT 5 properties up to the limit leave no room for light queues: the message is taken nevertheless.
func TestNoRoomForLightQueues(t *testing.T) {
	f := testkit.StartFarm(t, 1, "t")
	s := storekit.Open(t, f, rocketmq.Options{Java: java.Settings{Dispatch: java.Always}})
	a := testkit.NewAnswers(t)
	user := mqtt.Properties{User: []mqtt.UserProperty{{Key: []byte("k"), Value: []byte(strings.Repeat("x", 31_750))}}}
	s.Append(&store.Message{Topic: "t/a", Payload: []byte("x"), QoS: 1, Forward: user.Append(nil)}, a, 0)
	a.WaitAppended(1)
	m := f.Brokers[0].Appended()[0]
	if n := len(m.Raw.Properties); n > codec.MaxProperties || m.Property(codec.PropDispatch) != "" {
		t.Errorf("%d bytes of properties, light queues %q", n, m.Property(codec.PropDispatch))
	}
}
