//go:build slow || long

package limits

import (
	"fmt"
	"slices"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Each quota setting is enforced, and the client gets the reason code that the specification
// defines for it.
func TestQuotas(t *testing.T) {
	b := start(t, "maxSessions=1", "maxSubscriptions=2", "topicAliasMaximum=3", "serverReceiveMaximum=2", "maxPacketSizeInByte=2048")
	first := mqtttest.Connect(t, b.TCP, makePersistent(hello(mqtt.V5, "first")))

	t.Run("maxConn", func(t *testing.T) {
		// This case needs its own broker, because a connection slot is freed only some time after
		// the client closes.
		b := start(t, "maxConn=4")
		var conns []*mqtttest.Client
		for i := range 4 {
			conns = append(conns, mqtttest.Connect(t, b.TCP, hello(mqtt.V311, fmt.Sprint("conn", i))))
		}
		for _, v := range []mqtt.Version{mqtt.V31, mqtt.V311, mqtt.V5} {
			c := mqtttest.Dial(t, b.TCP, v)
			c.MustSend(hello(v, "more"))
			c.ExpectClose()
		}
		for _, c := range conns {
			if err := ping(c.Conn); err != nil {
				t.Errorf("ping from an existing client failed: %v", err)
			}
			_ = c.Close()
		}
		testutil.Eventually(t, "a new connection is accepted", func() bool {
			c, _, err := mqtttest.Open(b.TCP, hello(mqtt.V5, "more"))
			if err == nil {
				_ = c.Close()
			}
			return err == nil
		})
	})
	t.Run("maxSessions", func(t *testing.T) {
		c := mqtttest.Dial(t, b.TCP, mqtt.V5)
		c.MustSend(makePersistent(hello(mqtt.V5, "second")))
		c.ExpectClose()
		// the quota applies only to persistent sessions
		mqtttest.Connect(t, b.TCP, hello(mqtt.V5, "second"))
	})
	t.Run("maxSubscriptions", func(t *testing.T) {
		first.MustSend(&mqtt.Subscribe{
			PacketID: 1, Filters: []mqtt.SubscribeFilter{{Filter: []byte("a")}, {Filter: []byte("b")}, {Filter: []byte("c")}},
		})
		if a := mqtttest.Expect[mqtt.Suback](first); len(a.Codes) != 3 || a.Codes[1] != mqtt.Success || a.Codes[2] != mqtt.QuotaExceeded {
			t.Errorf("SUBSCRIBE was answered with %v", a.Codes)
		}
	})
	message := func(id uint16, change func(*mqtt.Publish)) *mqtt.Publish {
		p := &mqtt.Publish{QoS: 2, PacketID: id, Topic: []byte("t")}
		change(p)
		return p
	}
	for _, c := range []struct {
		name   string
		within int // number of messages that are accepted
		change func(*mqtt.Publish)
		after  func(*mqtt.Publish)
		want   mqtt.ReasonCode
	}{
		{
			"topicAliasMaximum", 1, func(p *mqtt.Publish) { p.TopicAlias = 3 }, func(p *mqtt.Publish) { p.TopicAlias = 4 },
			mqtt.TopicAliasInvalid,
		},
		{"serverReceiveMaximum", 2, func(*mqtt.Publish) {}, func(*mqtt.Publish) {}, mqtt.ReceiveMaximumExceeded},
	} {
		t.Run(c.name, func(t *testing.T) {
			conn := mqtttest.Connect(t, b.TCP, hello(mqtt.V5, c.name))
			defer conn.Close()
			for i := range c.within {
				conn.MustSend(message(uint16(i+1), c.change))
				if a := mqtttest.Expect[mqtt.Ack](conn); a.Type != mqtt.PUBREC || a.Code >= mqtt.UnspecifiedError {
					t.Fatalf("a message within the limit was answered with %s %s", a.Type, a.Code)
				}
			}
			conn.MustSend(message(100, c.after))
			if d := mqtttest.Expect[mqtt.Disconnect](conn); d.Code != c.want {
				t.Errorf("DISCONNECT with %s (%s), want %s", d.Code, d.Reason, c.want)
			}
			readEnd(t, conn.Net())
		})
	}
	t.Run("maxPacketSizeInByte", func(t *testing.T) {
		for size, want := range map[int]mqtt.ReasonCode{2000: mqtt.Success, 2048: mqtt.QuotaExceeded} {
			first.MustSend(&mqtt.Publish{QoS: 1, PacketID: 1, Topic: []byte("t"), Payload: make([]byte, size)})
			first.ExpectCode(mqtt.PUBACK, want)
		}
	})
	if err := ping(first.Conn); err != nil {
		t.Errorf("ping from a well-behaved client failed: %v", err)
	}
}

// Retained messages are limited by count per first-level topic, and by total size. A message over
// the limit is delivered to current subscribers but is not retained.
func TestRetainedQuotas(t *testing.T) {
	b := start(t, "maxRetainedTopicNum=2", "maxRetainedBytes=1MB")
	live := mqtttest.Connect(t, b.TCP, hello(mqtt.V5, "live"))
	live.Subscribe("#", 0)
	three, five := mqtttest.Connect(t, b.TCP, hello(mqtt.V311, "three")), mqtttest.Connect(t, b.TCP, hello(mqtt.V5, "five"))
	publish := func(topic string, size int) {
		t.Helper()
		for _, c := range []*mqtttest.Client{three, five} {
			c.MustSend(&mqtt.Publish{QoS: 1, PacketID: 1, Retain: true, Topic: []byte(topic), Payload: make([]byte, size)})
			if a := mqtttest.Expect[mqtt.Ack](c); a.Code != mqtt.Success {
				t.Errorf("publishing %d bytes to %s returned %s", size, topic, a.Code)
			}
			if p := mqtttest.Expect[mqtt.Publish](live); string(p.Topic) != topic || len(p.Payload) != size {
				t.Errorf("the subscriber received %d bytes on %s, want %d on %s", len(p.Payload), p.Topic, size, topic)
			}
		}
	}
	retained := func(want ...string) {
		t.Helper()
		late := mqtttest.Connect(t, b.TCP, hello(mqtt.V5, "late"))
		defer func() { _ = late.Close() }()
		late.Subscribe("#", 0)
		var got []string
		for range want {
			p := mqtttest.Expect[mqtt.Publish](late)
			got = append(got, fmt.Sprintf("%s %d", p.Topic, len(p.Payload)))
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("%q are retained, want %q", got, want)
		}
		five.MustSend(&mqtt.Publish{Topic: []byte("end")})
		if p := mqtttest.Expect[mqtt.Publish](late); string(p.Topic) != "end" {
			t.Errorf("%s is unexpectedly retained", p.Topic)
		}
		mqtttest.Expect[mqtt.Publish](live)
	}
	publish("r/1", 10)
	publish("r/2", 10)
	publish("r/3", 10)
	publish("other", 10)
	publish("r/1", 20) // replaces the earlier message
	retained("other 10", "r/1 20", "r/2 10")
	publish("r/1", 0) // removes the retained message
	publish("r/3", 10)
	publish("r/4", 10)
	publish("large/1", 600*kib)
	publish("large/2", 600*kib)
	retained("large/1 614400", "other 10", "r/2 10", "r/3 10")
}

// topicAliasMaximum=0 disables topic aliases rather than selecting the default.
func TestNoTopicAliases(t *testing.T) {
	b := start(t, "topicAliasMaximum=0")
	c := mqtttest.Connect(t, b.TCP, hello(mqtt.V5, "none"))
	defer c.Close()
	c.MustSend(&mqtt.Publish{Topic: []byte("t"), TopicAlias: 1})
	if d := mqtttest.Expect[mqtt.Disconnect](c); d.Code != mqtt.TopicAliasInvalid {
		t.Errorf("an alias was answered with %s", d.Code)
	}
}
