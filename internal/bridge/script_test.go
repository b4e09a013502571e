package bridge_test

import (
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestRemoteLimits(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScript(t)
		edge := s.edge(".topics=t both 2", ".protocolVersion=5", ".maxPacketSize=100")
		p := s.accept(&mqtt.Connack{
			ReceiveMaximum: new(uint16(1)), MaximumQoS: new(byte(1)), MaximumPacketSize: new(uint32(100)), RetainAvailable: new(false),
		})
		p.grantSubscription(mqtt.GrantedQoS1)
		edge.awaitState("connected")
		device := edge.client("device")
		device.Publish("t", strings.Repeat("x", 100), 2)
		device.PublishRetained("t", "first", 2)
		device.Publish("t", "second", 2)
		m := p.expectPublish("first")
		if m.QoS != 1 || m.Retain {
			t.Errorf("the message was sent as %+v", m)
		}
		edge.await("the second message waits", func(s *admin.Bridge) bool { return s.Lag == 2 && s.Dropped == 1 })
		p.send(message("t", "marker", 1, 9))
		p.expectAck(mqtt.PUBACK, 9) // the second message would have come first
		p.send(&mqtt.Ack{Type: mqtt.PUBACK, PacketID: m.PacketID, Code: mqtt.NotAuthorized})
		p.ack(mqtt.PUBACK, p.expectPublish("second").PacketID)
		status := edge.await("the refusal is counted",
			func(s *admin.Bridge) bool { return s.Lag == 0 && s.Dropped == 2 && s.Connects == 1 })
		if overview := edge.get("/overview"); !strings.Contains(overview, "BridgeDroppedMessages") {
			t.Errorf("the overview does not report the drops: %s", overview)
		}
		why := edge.get("/explain?topic=t&client=$bridge/" + status.Name)
		if !strings.Contains(why, "the remote broker refused the message") {
			t.Errorf("explain does not report the drop: %s", why)
		}
	})
}

func TestFallbackToPlainMQTT311(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScript(t)
		s.edge(".topics=t", ".protocolVersion=5")
		for _, want := range []mqtt.Connect{{Version: mqtt.V5}, {Version: mqtt.V311, Bridge: true}, {Version: mqtt.V311}} {
			p := s.accept(nil)
			if got := p.connect; got.Version != want.Version || got.Bridge != want.Bridge {
				t.Fatalf("got %+v, want %+v", got, want)
			}
			p.connect.Version = mqtt.V311
			p.send(&mqtt.Connack{Code: mqtt.UnsupportedProtocolVersion})
		}
	})
}

// QoS 2 exchanges continue in both directions after a restart.
func TestExactlyOnceAcrossRestart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScript(t)
		settings := s.settings(".topics=out out 2; in in 2")
		edge := newBroker(t).start(settings...)
		p := s.accept(&mqtt.Connack{})
		p.grantSubscription(mqtt.GrantedQoS2)
		device := edge.client("device")
		device.Publish("out", "released", 2)
		released := p.expectPublish("released").PacketID
		p.ack(mqtt.PUBREC, released)
		p.expectAck(mqtt.PUBREL, released)
		device.Publish("out", "unanswered", 2)
		unanswered := p.expectPublish("unanswered").PacketID
		p.send(message("in", "first", 2, 7))
		p.expectAck(mqtt.PUBREC, 7)
		edge.stop() // waits in vain for the acknowledgments

		sub := edge.start(settings...).subscriber("sub", "in")
		edge.await("the exchanges are resumed", func(s *admin.Bridge) bool { return s.Lag >= 2 })
		p = s.accept(&mqtt.Connack{SessionPresent: true})
		p.expectAck(mqtt.PUBREL, released)
		if m := p.expectPublish("unanswered"); m.PacketID != unanswered || !m.Dup {
			t.Errorf("packet ID %d was resent as %+v", unanswered, m)
		}
		p.ack(mqtt.PUBCOMP, released)
		p.ack(mqtt.PUBREC, unanswered)
		p.expectAck(mqtt.PUBREL, unanswered)
		p.ack(mqtt.PUBCOMP, unanswered)
		p.send(message("in", "first", 2, 7))
		p.expectAck(mqtt.PUBREC, 7)
		p.close()

		p = s.accept(&mqtt.Connack{}) // a new session reuses the packet ID
		p.grantSubscription(mqtt.GrantedQoS2)
		p.send(message("in", "second", 2, 7))
		p.expectAck(mqtt.PUBREC, 7)
		sub.ReceiveMessage("in", "second", 2)
	})
}

// Messages that this broker cannot accept are acknowledged in order, and do not block the others.
func TestUnacceptableIncomingMessages(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		testutil.AllowRaces(t)
		s := newScript(t)
		edge := s.edge(".topics=# in 1; $SYS/# in 1", "maxPacketSizeInByte=1024")
		sub := edge.subscriber("sub", "#")
		p := s.accept(&mqtt.Connack{})
		p.grantSubscription(mqtt.GrantedQoS1)
		p.grantSubscription(mqtt.UnspecifiedError)
		all := []*mqtt.Publish{message("t", "first", 1, 1), message("t", strings.Repeat("x", 99_999), 1, 2), message("$SYS/x", "", 1, 3)}
		for i := range 20 {
			all = append(all, message("t", strconv.Itoa(i), 1, uint16(4+i)))
		}
		for _, m := range all {
			p.send(m)
		}
		for i, m := range all {
			p.expectAck(mqtt.PUBACK, m.PacketID)
			if i != 1 && i != 2 {
				sub.ReceiveMessage("t", string(m.Payload), 1)
			}
		}
		edge.await("two messages are dropped", func(s *admin.Bridge) bool { return s.Dropped == 2 })
		if overview := edge.get("/overview"); !strings.Contains(overview, "BridgeSubscriptionRefused") {
			t.Errorf("the overview does not report the subscription: %s", overview)
		}
	})
}

// A QoS 0 message cannot be refused with a reason code, so the session would end the connection.
func TestUnacceptableDelayedMessages(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScript(t)
		edge := s.edge(".topics=$delayed/# in 1", "delayedPublish=true")
		sub := edge.subscriber("sub", "#")
		p := s.accept(&mqtt.Connack{})
		p.grantSubscription(mqtt.GrantedQoS1)
		p.send(message("$delayed/soon/t", "", 0, 0))
		p.send(message("$delayed/0/$SYS/x", "", 0, 0))
		p.send(message("$delayed/0/t", "due", 1, 1))
		p.expectAck(mqtt.PUBACK, 1)
		sub.ReceiveMessage("t", "due", 1)
		edge.await("two messages are dropped", func(s *admin.Bridge) bool { return s.Dropped == 2 })
	})
}

// The remote broker's old retained message does not replace a newer one that waits in the backlog.
func TestRetainedConflict(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScript(t)
		edge := s.edge(".topics=t both 1")
		edge.client("device").PublishRetained("t", "new", 1)
		edge.await("the message waits", func(s *admin.Bridge) bool { return s.Lag == 1 })
		p := s.accept(&mqtt.Connack{})
		p.grantSubscription(mqtt.GrantedQoS1)
		old := message("t", "old", 1, 1)
		old.Retain = true
		p.send(old)
		p.expectAck(mqtt.PUBACK, 1)
		p.ack(mqtt.PUBACK, p.expectPublish("new").PacketID)
		edge.subscriber("sub", "t").ReceiveMessage("t", "new", 1)
	})
}

func TestCleanSessionKeepsNoBacklog(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cloud := newBroker(t)
		edge := newBroker(t).start(".address="+cloud.addr, ".topics=t out 1", ".cleanSession=true")
		edge.awaitState("disconnected")
		edge.client("device").Publish("t", "x", 1)
		edge.await("the message is dropped", func(s *admin.Bridge) bool { return s.Dropped == 1 && s.Lag == 0 })
	})
}

func TestConnectAndRequests(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScript(t)
		edge := s.edge(".topics=a out 1 L/ R/; b in 1", ".protocolVersion=5", ".username=site", ".password=hush", ".keepAlive=2m",
			".sessionExpiry=1h", ".notifications=true", ".notificationTopic=state", ".attemptUnsubscribe=true", ".outgoingRetain=false")
		s.accept(&mqtt.Connack{Code: mqtt.BadUserNameOrPassword})
		edge.await("the cause is reported", func(s *admin.Bridge) bool { return strings.Contains(s.Error, "0x86") })
		p := s.accept(&mqtt.Connack{SessionPresent: true})
		if c := p.connect; string(c.Username) != "site" || string(c.Password) != "hush" || c.KeepAlive != 120 || c.SessionExpiry != 3600 ||
			c.CleanStart || string(c.Will.Topic) != "state" || string(c.Will.Payload) != "0" || c.Will.Retain {
			t.Errorf("got %+v", c)
		}
		p.ack(mqtt.PUBACK, p.expectPublish("1").PacketID)
		p.grantSubscription(mqtt.GrantedQoS1)
		var u mqtt.Unsubscribe
		p.expect(mqtt.UNSUBSCRIBE, &u)
		if string(u.Filters[0]) != "R/a" {
			t.Errorf("unsubscribed from %q", u.Filters)
		}
		p.send(&mqtt.Suback{Type: mqtt.UNSUBACK, PacketID: u.PacketID, Codes: []mqtt.ReasonCode{mqtt.NoSubscriptionExisted}})
		edge.awaitState("connected")
	})
}
