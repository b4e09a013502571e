//go:build long

package rocketmq

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// Java proxies and nodes share one RocketMQ cluster. The test runs on each RocketMQ version that
// supports light message queues (LMQs).
func TestJavaProxies(t *testing.T) {
	versions := []string{rocketmqtest.Default, rocketmqtest.V514, rocketmqtest.V497}
	for _, v := range versions {
		t.Run(v, func(t *testing.T) {
			s := newLMQSite(t, v)
			s.checkNeverDispatch()
			s.checkPoison()
			s.checkJavaFormats()
			s.checkGolden()
			s.checkMixed(s.checkJavaReaders())
		})
	}
}

// lmqSite is a cluster with LMQs enabled.
type lmqSite struct {
	t    *testing.T
	c    *rocketmqtest.Cluster
	rmq  *remoting.Client
	addr string
}

func newLMQSite(t *testing.T, version string) *lmqSite {
	t.Helper()
	c := rocketmqtest.Start(t, rocketmqtest.Options{
		Version: version, BrokerConf: map[string]string{"enableLmq": "true", "enableMultiDispatch": "true"},
	})
	return &lmqSite{t: t, c: c, rmq: admin(t, c), addr: c.Broker(0).Addr}
}

// node starts a node whose queueFailover is as long as the test's timeout. Messages for LMQs are
// sent one at a time, so on a slow machine the broker can report that it is busy for longer than
// the default queueFailover.
func (s *lmqSite) node(set ...string) *broker.Broker {
	s.t.Helper()
	return node(s.t, s.c, append(set, "queueFailover=60s")...)
}

// maxOffset returns the end offset of an LMQ, or 0 if the LMQ does not exist.
func (s *lmqSite) maxOffset(lmq string) int64 {
	s.t.Helper()
	n, err := s.rmq.MaxOffset(s.t.Context(), s.addr, lmq, 0)
	testutil.Must(s.t, err)
	return n
}

// checkNeverDispatch checks that lmqDispatch=never writes nothing to LMQs.
func (s *lmqSite) checkNeverDispatch() {
	t := s.t
	testutil.Must(t, s.c.PutKV(t.Context(), "LMQ", "never", "never/+"))
	n := s.node("lmqDispatch=never")
	var box mqtttest.Inbox
	client := mqtttest.ConnectAsync(t, n.TCP, "never", &box)
	testutil.Must(t, client.Subscribe(1, "never/#"))
	for i := range 20 {
		testutil.Must(t, client.Publish(fmt.Sprint("never/", i%3), fmt.Sprint("never ", i), 1))
	}
	_, err := box.Await("never 19")
	testutil.Must(t, err)
	for _, lmq := range []string{"%LMQ%never%0%", "%LMQ%never%+%"} {
		if n := s.maxOffset(lmq); n != 0 {
			t.Errorf("lmqDispatch=never: %s has %d entries", lmq, n)
		}
	}
	n.Stop()
}

// checkPoison sets lmqDispatch=always and publishes every kind of message that could stall the
// broker's dispatch to its queues. It then kills the broker. After each step, newly published
// messages must still be delivered.
func (s *lmqSite) checkPoison() {
	t := s.t
	filters := manyFilters()
	testutil.Must(t,
		s.c.PutKV(t.Context(), "LMQ", "poison", "poison/ok/+,poison/ok/+/,poison/a,b/#,poison/#,"+strings.Join(filters, ",")))
	n := s.node("lmqDispatch=always")
	var box mqtttest.Inbox
	client := mqtttest.ConnectAsync(t, n.TCP, "poison", &box)
	testutil.Must(t, client.Subscribe(1, "poison/#"))
	at, rounds := int64(0), 0
	alive := func(after string) {
		t.Helper()
		rounds++
		payload := fmt.Sprint("alive ", rounds)
		testutil.Must(t, client.Publish("poison/ok/x", payload, 1))
		_, err := box.Await(payload)
		testutil.Must(t, err)
		for _, lmq := range []string{"%LMQ%poison%ok%x%", "%LMQ%poison%ok%+%"} {
			testutil.Eventually(t, lmq+" has the message published after "+after, func() bool { return s.maxOffset(lmq) > at })
		}
		at = s.maxOffset("%LMQ%poison%ok%x%")
	}
	alive("startup")
	long := strings.Repeat("x", 300)
	for _, topic := range []string{
		"poison/a,b", "poison/a,b,%LMQ%poison%ok%x%", "poison/,", "poison/" + long, "poison/" + strings.Repeat("é", 150),
		"poison/a\x01b\x02c", "poison/\x0a\x1b\x7f\u0085",
		"poison/p2p/a,b", "poison/p2p/" + long, "/p2p/x", "/retry/x", "poison/p2p//", "poison/p2p", "/poison//",
		"poison/ok/x/", "poison/.", "poison/..", "poison/%",
		"poison/größe/\u4e2d\u6587/\U0001F680", "poison/中", "poison/文",
		"poison" + strings.Repeat("/a", 10), // matches the LMQs of 600 filters
	} {
		testutil.Must(t, client.Publish(topic, "poison", 1))
		alive(fmt.Sprintf("%.40q", topic))
	}
	s.publishLargeProperties(client)
	alive("32 KB of user properties")
	b := s.c.Broker(0)
	testutil.Must(t, b.Kill())
	testutil.Must(t, b.Start())
	testutil.Eventually(t, "publishes are accepted again", func() bool { return client.Publish("poison/ok/y", "again", 1) == nil })
	alive("kill -9")
	if n := s.maxOffset("%LMQ%poison%#%"); n == 0 {
		t.Error("the LMQ of poison/# is empty")
	}
	n.Stop()
}

// publishLargeProperties publishes many messages at once, with user properties close to the size
// limit.
func (s *lmqSite) publishLargeProperties(client *mqtttest.Async) {
	s.t.Helper()
	var waits []<-chan mqtttest.Result
	for i := range 40 {
		p := &mqtt.Publish{QoS: 1, Topic: []byte(fmt.Sprint("poison/large/", i%2)), Payload: []byte("large")}
		p.User = []mqtt.UserProperty{{Key: []byte("k"), Value: bytes.Repeat([]byte("x"), 31_700-i)}}
		waits = append(waits, client.Send(p))
	}
	for _, wait := range waits {
		testutil.Must(s.t, mqtttest.Wait(wait, "publish 32 KB of user properties"))
	}
}

// manyFilters returns 600 filters that match poison/a/a/a/a/a/a/a/a/a/a.
func manyFilters() []string {
	var filters []string
	for i := 1; len(filters) < 600; i++ {
		f := "poison"
		for bit := range 10 {
			f += []string{"/a", "/+"}[i>>bit&1]
		}
		filters = append(filters, f)
	}
	return filters
}

// checkJavaFormats checks that a node's clients receive messages in two formats: the one that
// RocketMQ applications use to reach clients of Java proxies, and the one that Java proxies write.
func (s *lmqSite) checkJavaFormats() {
	t := s.t
	createApplicationTopic(t, s.c, "rmq", 4)
	n := s.node("staticFirstTopics=rmq")
	var box mqtttest.Inbox
	client := mqtttest.ConnectAsync(t, n.TCP, "rmq", &box)
	testutil.Must(t, client.Subscribe(2, "rmq/#"))
	const java = "TAGS\x01MQTT_COMMON\x02UNIQ_KEY\x017F00000100002A139A1674F6C9E20001\x02retryTimes\x010\x02"
	for i, p := range []produced{
		{body: "light queue alone", props: "INNER_MULTI_DISPATCH\x01%LMQ%rmq%r1%\x02", want: "rmq/r1"},
		{body: "light queues", props: "INNER_MULTI_DISPATCH\x01%LMQ%rmq%+%,%LMQ%rmq%r1%,%LMQ%rmq%#%\x02", want: "rmq/r1"},
		{body: "and a topic", props: "INNER_MULTI_DISPATCH\x01%LMQ%rmq%r1%\x02originMqttTopic\x01rmq/r2\x02", want: "rmq/r2"},
		{
			body: "of a Java proxy", props: java +
				"INNER_MULTI_DISPATCH\x01%LMQ%rmq%r1%\x02originMqttTopic\x01rmq/r1\x02IS_EMPTY_MSG\x01false\x02qosLevel\x010\x02" +
				"extData\x01{\"qosLevel\":\"0\"}\x02", want: "rmq/r1",
		},
	} {
		p.send(t, s.rmq, s.addr, "rmq", int32(i%4))
		d, err := box.Await(p.body)
		testutil.Must(t, err)
		if d.Topic != p.want {
			t.Errorf("the message produced as %q arrived on %q, want %q", p.body, d.Topic, p.want)
		}
		if want := byte(1); (p.body == "of a Java proxy" && d.QoS != 0) || (p.body != "of a Java proxy" && d.QoS != want) {
			t.Errorf("%q arrived at QoS %d", p.body, d.QoS)
		}
	}
	n.Stop()
}

// checkGolden compares stored messages byte for byte with those that a Java proxy would store,
// apart from rocketmqtt's additional properties. It also checks the fields that Java proxies rely
// on: the offset in each LMQ, and the topic that they use to notify each other.
func (s *lmqSite) checkGolden() {
	t := s.t
	testutil.Must(t, s.c.PutKV(t.Context(), "LMQ", "golden", "golden/+,golden/#"))
	n := s.node("lmqDispatch=always")
	client := mqtttest.ConnectAsync(t, n.TCP, "golden", &mqtttest.Inbox{}, mqtttest.V311)
	const lmqs = "%LMQ%golden%a%,%LMQ%golden%+%,%LMQ%golden%#%"
	for i, want := range []struct{ topic, payload, body, empty, lmqs, offsets string }{
		{"golden/a", "hello", "hello", "false", lmqs, "0,0,0"},
		{"golden/a", "hello", "hello", "false", lmqs, "1,1,1"},
		{"golden/a", "", "\u2605\r\n\t\u2600", "true", lmqs, "2,2,2"},
		{"golden/p2p/c1", "hello", "hello", "false", "%LMQ%%p2p%c1%", "0"},
	} {
		qos := min(i, 2)
		testutil.Must(t, client.Publish(want.topic, want.payload, byte(qos)))
		for j, lmq := range strings.Split(want.lmqs, ",") {
			at, err := strconv.ParseInt(strings.Split(want.offsets, ",")[j], 10, 64)
			testutil.Must(t, err)
			m := s.message(lmq, at)
			props := properties(m)
			id := props["UNIQ_KEY"]
			// the message ID, rocketmqtt's own properties, and those that the broker adds
			for _, name := range []string{"UNIQ_KEY", "mqttNode", "mqttFrom", "CLUSTER", "MSG_REGION", "TRACE_ON", "WAIT"} {
				delete(props, name)
			}
			golden := map[string]string{
				"TAGS": "MQTT_COMMON", "INNER_MULTI_DISPATCH": want.lmqs, "INNER_MULTI_QUEUE_OFFSET": want.offsets,
				"originMqttTopic": want.topic, "qosLevel": strconv.Itoa(qos),
				"IS_EMPTY_MSG": want.empty, "retryTimes": "0", "extData": fmt.Sprintf(`{"qosLevel":"%d"}`, qos),
				"clientId": "golden", // the name that the Java proxy uses for the publisher
			}
			if string(m.Topic) != "golden" || string(m.Body) != want.body || len(id) != 32 || m.Flag != 0 ||
				m.SysFlag&^message.BornHostV6&^message.StoreHostV6 != 0 || !maps.Equal(props, golden) {
				t.Errorf("%s of %s: topic %s, flags %d %d, id %s, body %q, %q\nwant %q",
					want.topic, lmq, m.Topic, m.Flag, m.SysFlag, id, m.Body, props, golden)
			}
		}
	}
	n.Stop()
}

// message waits for the message at an offset of an LMQ and returns it.
func (s *lmqSite) message(lmq string, at int64) *message.Message {
	s.t.Helper()
	testutil.Eventually(s.t, fmt.Sprint(lmq, " has ", at+1), func() bool { return s.maxOffset(lmq) > at })
	res, err := s.rmq.PullSync(s.t.Context(), s.addr, &remoting.PullRequest{Topic: lmq, Offset: at, MaxMsgs: 1})
	testutil.Must(s.t, err)
	m, _, err := message.Decode(res.Body)
	testutil.Must(s.t, err)
	return &m
}

func properties(m *message.Message) map[string]string {
	all := map[string]string{}
	for name, value, rest, ok := message.Next(m.Properties); ok; name, value, rest, ok = message.Next(rest) {
		all[string(name)] = string(value)
	}
	return all
}

// checkJavaReaders uses RocketMQ's Java client to read the LMQs while many MQTT clients publish
// through the nodes. The Java client must receive every message in order. The nodes start writing
// to LMQs when they detect it, as they would for a Java proxy.
func (s *lmqSite) checkJavaReaders() *javaNode {
	const publishers, messages = 64, 64 * 32
	t := s.t
	testutil.Must(t, s.c.PutKV(t.Context(), "LMQ", "ALL_FIRST_TOPICS", "java"))
	testutil.Must(t, s.c.PutKV(t.Context(), "LMQ", "java", "java/+,java/#"))
	nodes := []*broker.Broker{s.node(), s.node()}
	testutil.Must(t, mqtttest.ConnectAsync(t, nodes[0].TCP, "before", &mqtttest.Inbox{}).Publish("java/before", "before", 1))
	reader := startJava(t, s.c, "java")
	for _, lmq := range []string{"%LMQ%java%+%", "%LMQ%java%#%", "%LMQ%java%p0%", "%LMQ%%p2p%device%"} {
		reader.do("read", lmq)
	}
	for _, n := range nodes {
		testutil.Eventually(t, "the node detects the Java proxy", func() bool {
			return strings.Contains(n.Log(), "Java proxies share this RocketMQ")
		},
			func() string { return n.Log() })
	}
	began := time.Now()
	testutil.Must(t, publishAll(nodes, publishers, messages))
	t.Logf("%s: %d messages from %d publishers, sent one at a time, in %v",
		s.c.Version(), messages, publishers, time.Since(began).Round(time.Millisecond))
	testutil.Must(t, mqtttest.ConnectAsync(t, nodes[1].TCP, "to-device", &mqtttest.Inbox{}).Publish("java/p2p/device", "p2p", 1))
	first := make([]string, messages/publishers)
	for i := range first {
		first[i] = "p0 " + strconv.Itoa(i)
	}
	reader.await("%LMQ%%p2p%device%", []string{"p2p"})
	reader.await("%LMQ%java%p0%", first)
	for _, lmq := range []string{"%LMQ%java%+%", "%LMQ%java%#%"} {
		reader.awaitAll(lmq, publishers, messages/publishers)
	}
	for _, n := range nodes {
		n.Stop()
	}
	return reader
}

// publishAll publishes the given total number of messages, divided among the publishers, without
// waiting for acknowledgments in between. Each publisher has its own topic, and the publishers are
// spread over the nodes.
func publishAll(nodes []*broker.Broker, publishers, messages int) error {
	var wg sync.WaitGroup
	errs := make([]error, publishers)
	for p := range publishers {
		wg.Go(func() {
			c, err := mqtttest.OpenAsync(nodes[p%len(nodes)].TCP, fmt.Sprint("java-", p), &mqtttest.Inbox{})
			if err != nil {
				errs[p] = err
				return
			}
			defer c.Close()
			var waits []<-chan mqtttest.Result
			for i := range messages / publishers {
				waits = append(waits,
					c.Send(&mqtt.Publish{QoS: 1, Topic: []byte(fmt.Sprint("java/p", p)), Payload: []byte(fmt.Sprintf("p%d %d", p, i))}))
			}
			for _, wait := range waits {
				errs[p] = errors.Join(errs[p], mqtttest.Wait(wait, "publish"))
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}
