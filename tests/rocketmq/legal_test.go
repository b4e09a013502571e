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

// checkLegalMessages publishes messages that are valid in MQTT but may cause problems for RocketMQ.
// Each must be either delivered unchanged or refused. The broker must keep dispatching, and must
// still have every acknowledged message after it is killed.
func (s *site) checkLegalMessages() {
	t := s.t
	var live, offline mqtttest.Inbox
	testutil.Must(t, mqtttest.ConnectAsync(t, s.b.TCP, "legal-live", &live).Subscribe(1, "#"))
	absent := mqtttest.ConnectAsync(t, s.a.TCP, "legal-away", &offline, mqtttest.Persistent)
	testutil.Must(t, absent.Subscribe(1, "#"))
	absent.Disconnect()

	accepted := append(s.publishUnusualTopics(&live), s.publishUserProperties(&live)...)
	accepted = append(accepted, s.publishDeviceTopics()...)
	for _, w := range accepted {
		s.expectDelivery(&live, w)
	}
	testutil.Must(t, s.c.Broker(0).Kill())
	testutil.Must(t, s.c.Broker(0).Start())
	mqtttest.ResumeAsync(t, s.a.TCP, "legal-away", &offline)
	for _, w := range accepted {
		s.expectDelivery(&offline, w)
	}
	s.canary(&live, "after the kill")
}

// expectDelivery waits for a message and compares it with want.
func (s *site) expectDelivery(b *mqtttest.Inbox, want mqtttest.Delivery) {
	s.t.Helper()
	d, err := b.Await(want.Payload)
	testutil.Must(s.t, err)
	if d != want {
		s.t.Errorf("%.50q arrived on %.100q with %d bytes of user properties, want %.100q with %d",
			d.Payload, d.Topic, d.UserBytes, want.Topic, want.UserBytes)
	}
}

// canary checks that the broker is still dispatching, by sending a message on another topic.
func (s *site) canary(b *mqtttest.Inbox, after string) {
	s.t.Helper()
	payload := "canary " + after
	testutil.Must(s.t, mqtttest.ConnectAsync(s.t, s.a.TCP, "canary", &mqtttest.Inbox{}).Publish("canary/x", payload, 1))
	_, err := b.Await(payload)
	testutil.Must(s.t, err)
}

// try publishes a message on a new connection, and reports whether it was accepted. In MQTT 5 a
// refusal must have a reason code, in either the PUBACK or a DISCONNECT.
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

func (s *site) publishUnusualTopics(live *mqtttest.Inbox) (accepted []mqtttest.Delivery) {
	long := func(n int) string { return "l/" + strings.Repeat("x", n-2) }
	// Only the longest topic is too large for RocketMQ. All others must be accepted, including
	// RocketMQ's reserved names.
	refusable := map[string]bool{long(65_535): true}
	for i, topic := range []string{
		"legal/a,b", "a,b/c", ",", "legal/%LMQ%", "%RETRY%legal/x", "%", "TBW102", "broker-a/x", "DefaultCluster",
		"MQTT_SYS_SESSION/x", "legal/\u0001/\u0002", "legal/\u001f\u007f", "/legal/x", "//", "/",
		"пример/中文/🚀", "legal/$SYS", "legal/$share/g", " spaces / x ", "legal|pipe", "legal\\x", "a\tb",
		`"quoted"/{json}`, "MQTT_DEFAULT/x",
		long(300), "legal/" + strings.Repeat("d/", 120) + "x", long(20_000), long(65_535),
	} {
		payload := fmt.Sprint("topic ", i)
		if s.try(&mqtt.Publish{Topic: []byte(topic), Payload: []byte(payload)}) {
			accepted = append(accepted, mqtttest.Delivery{Topic: topic, Payload: payload, QoS: 1})
		} else if !refusable[topic] {
			s.t.Errorf("a publish to %.80q was refused", topic)
		}
	}
	s.try(&mqtt.Publish{Topic: []byte(long(65_535)), Payload: []byte("3.1.1")}, mqtttest.V311)
	s.canary(live, "topics")
	return accepted
}

// publishUserProperties publishes MQTT 5 user properties with sizes around and above RocketMQ's
// limit.
func (s *site) publishUserProperties(live *mqtttest.Inbox) (accepted []mqtttest.Delivery) {
	for _, size := range []int{31_000, 32_700, 32_764, 32_767, 32_768, 33_000, 40_000, 50_000, 65_000} {
		for _, pairs := range []int{1, 100} {
			payload := fmt.Sprintf("users %d in %d", size, pairs)
			p := &mqtt.Publish{Topic: []byte("legal/users"), Payload: []byte(payload)}
			for range pairs {
				p.User = append(p.User, mqtt.UserProperty{
					Key: []byte("DELAY"), Value: []byte(strings.Repeat("v", size/pairs-len("DELAY"))),
				})
			}
			if s.try(p) {
				accepted = append(accepted, mqtttest.Delivery{
					Topic: "legal/users", Payload: payload, QoS: 1, UserBytes: size / pairs * pairs,
				})
			}
			// Another message in the same batch must not be affected.
			s.canary(live, payload)
		}
	}
	return accepted
}

// publishDeviceTopics publishes to a thousand first-level topics, like a fleet whose topics begin
// with the device ID.
func (s *site) publishDeviceTopics() (accepted []mqtttest.Delivery) {
	const many, concurrency = 1000, 8
	var wg sync.WaitGroup
	failed := make(chan error, concurrency)
	for w := range concurrency {
		wg.Go(func() {
			c, err := mqtttest.OpenAsync(s.a.TCP, fmt.Sprint("devices-", w), &mqtttest.Inbox{})
			if err != nil {
				failed <- err
				return
			}
			defer c.Close()
			for n := w; n < many && err == nil; n += concurrency {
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
		accepted = append(accepted, mqtttest.Delivery{Topic: fmt.Sprintf("device-%d/state", n), Payload: fmt.Sprint("device ", n), QoS: 1})
	}
	s.checkTopicCount()
	return accepted
}

// checkTopicCount checks that the number of RocketMQ topics created is within maxFirstTopics.
func (s *site) checkTopicCount() {
	all, err := admin(s.t, s.c).TopicConfigs(s.t.Context(), s.c.Broker(0).Addr)
	testutil.Must(s.t, err)
	made := 0
	for name := range all {
		if strings.HasPrefix(name, "device-") {
			made++
		}
	}
	if made == 0 || made > maxFirstTopics {
		s.t.Errorf("%d topics were created for devices, but maxFirstTopics is %d", made, maxFirstTopics)
	}
}
