//go:build long

package rocketmq

import (
	"fmt"
	"strings"
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// legal publishes what MQTT allows and RocketMQ may choke on. Each passes through as it is, or is refused; the broker goes on dispatching, and has
// what was acknowledged after it was killed.
func (s *site) legal() {
	t := s.t
	var live, away mqtttest.Inbox
	testutil.Must(t, mqtttest.ConnectAsync(t, s.b.TCP, "legal-live", &live).Subscribe(1, "#"))
	absent := mqtttest.ConnectAsync(t, s.a.TCP, "legal-away", &away, mqtttest.Persistent)
	testutil.Must(t, absent.Subscribe(1, "#"))
	absent.Disconnect()

	taken := append(s.topics(&live), s.users(&live)...)
	taken = append(taken, s.devices()...)
	for _, w := range taken {
		s.came(&live, w)
	}
	testutil.Must(t, s.c.Broker(0).Kill())
	testutil.Must(t, s.c.Broker(0).Start())
	mqtttest.ResumeAsync(t, s.a.TCP, "legal-away", &away)
	for _, w := range taken {
		s.came(&away, w)
	}
	s.canary(&live, "after the kill")
}

// came waits for a message and compares it.
func (s *site) came(b *mqtttest.Inbox, want mqtttest.Delivery) {
	s.t.Helper()
	d, err := b.Await(want.Payload)
	testutil.Must(s.t, err)
	if d != want {
		s.t.Errorf("%.50q came as %.100q with %d bytes of user properties, not as %.100q with %d", d.Payload, d.Topic, d.UserBytes, want.Topic, want.UserBytes)
	}
}

// canary shows that the broker dispatches: a message on another topic arrives.
func (s *site) canary(b *mqtttest.Inbox, after string) {
	s.t.Helper()
	payload := "canary " + after
	testutil.Must(s.t, mqtttest.ConnectAsync(s.t, s.a.TCP, "canary", &mqtttest.Inbox{}).Publish("canary/x", payload, 1))
	_, err := b.Await(payload)
	testutil.Must(s.t, err)
}

// try publishes p on a connection of its own, and reports whether it was taken. A refusal has a reason code, or ends the connection.
func (s *site) try(p *mqtt.Publish, change ...func(*mqtt.Connect)) bool {
	s.t.Helper()
	c := mqtttest.ConnectAsync(s.t, s.a.TCP, "legal", &mqtttest.Inbox{}, change...)
	defer c.Close()
	p.QoS = 1
	switch a := <-c.Send(p); {
	case a.Check() == nil:
		return true
	case a.Err != nil && change == nil && c.DisconnectCode == mqtt.Success:
		s.t.Errorf("%.80q: the connection ended without a reason: %v", p.Topic, a.Err)
	}
	return false
}

func (s *site) topics(live *mqtttest.Inbox) (taken []mqtttest.Delivery) {
	long := func(n int) string { return "l/" + strings.Repeat("x", n-2) }
	// For the longest topic RocketMQ has no room. All others must pass, RocketMQ's own names among them.
	refusable := map[string]bool{long(65_535): true}
	for i, topic := range []string{
		"legal/a,b", "a,b/c", ",", "legal/%LMQ%", "%RETRY%legal/x", "%", "TBW102", "broker-a/x", "DefaultCluster", "MQTT_SYS_SESSION/x", "legal/\u0001/\u0002", "legal/\u001f\u007f", "/legal/x", "//", "/",
		"пример/中文/🚀", "legal/$SYS", "legal/$share/g", " spaces / x ", "legal|pipe", "legal\\x", "a\tb", `"quoted"/{json}`, "MQTT_DEFAULT/x",
		long(300), "legal/" + strings.Repeat("d/", 120) + "x", long(20_000), long(65_535),
	} {
		payload := fmt.Sprint("topic ", i)
		if s.try(&mqtt.Publish{Topic: []byte(topic), Payload: []byte(payload)}) {
			taken = append(taken, mqtttest.Delivery{Topic: topic, Payload: payload, QoS: 1})
		} else if !refusable[topic] {
			s.t.Errorf("a publish to %.80q is refused", topic)
		}
	}
	s.try(&mqtt.Publish{Topic: []byte(long(65_535)), Payload: []byte("3.1.1")}, mqtttest.V311)
	s.canary(live, "topics")
	return taken
}

// users publishes MQTT 5 user properties around and above what RocketMQ has room for.
func (s *site) users(live *mqtttest.Inbox) (taken []mqtttest.Delivery) {
	for _, size := range []int{31_000, 32_700, 32_764, 32_767, 32_768, 33_000, 40_000, 50_000, 65_000} {
		for _, pairs := range []int{1, 100} {
			payload := fmt.Sprintf("users %d in %d", size, pairs)
			p := &mqtt.Publish{Topic: []byte("legal/users"), Payload: []byte(payload)}
			for range pairs {
				p.User = append(p.User, mqtt.UserProperty{Key: []byte("DELAY"), Value: []byte(strings.Repeat("v", size/pairs-len("DELAY")))})
			}
			if s.try(p) {
				taken = append(taken, mqtttest.Delivery{Topic: "legal/users", Payload: payload, QoS: 1, UserBytes: size / pairs * pairs})
			}
			// A neighbour in the same batch is not harmed.
			s.canary(live, payload)
		}
	}
	return taken
}

// devices publishes to a thousand first levels, as fleets do whose topics begin with the device's id.
func (s *site) devices() (taken []mqtttest.Delivery) {
	const many, together = 1000, 8
	var wg sync.WaitGroup
	failed := make(chan error, together)
	for w := range together {
		wg.Go(func() {
			c, err := mqtttest.OpenAsync(s.a.TCP, fmt.Sprint("devices-", w), &mqtttest.Inbox{})
			if err != nil {
				failed <- err
				return
			}
			defer c.Close()
			for n := w; n < many && err == nil; n += together {
				err = c.Publish(fmt.Sprintf("device-%d/state", n), fmt.Sprint("device ", n), 1)
			}
			if err != nil {
				failed <- err
			}
		})
	}
	wg.Wait()
	select {
	case err := <-failed:
		s.t.Fatal(err)
	default:
	}
	for n := range many {
		taken = append(taken, mqtttest.Delivery{Topic: fmt.Sprintf("device-%d/state", n), Payload: fmt.Sprint("device ", n), QoS: 1})
	}
	s.counted()
	return taken
}

// counted counts the topics that were made.
func (s *site) counted() {
	all, err := admin(s.t, s.c).TopicConfigs(s.t.Context(), s.c.Broker(0).Addr)
	testutil.Must(s.t, err)
	made := 0
	for name := range all {
		if strings.HasPrefix(name, "device-") {
			made++
		}
	}
	if made == 0 || made > firstLevels {
		s.t.Errorf("%d topics were made for devices, maxFirstTopics is %d", made, firstLevels)
	}
}
