package main

import (
	"net"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
)

func TestLogTopics(t *testing.T) {
	to := startBroker(t, map[string]string{
		"logLevel": "info", "logDestinations": "stderr,topic", "logConnections": "true", "logSubscriptions": "true",
	})
	addr := net.JoinHostPort(to[1], to[3])
	monitor := mqtttest.Connect(t, addr, mqtttest.Hello("monitor"))
	monitor.Subscribe("$SYS/broker/log/#", 0)
	expect := func(severities ...string) {
		t.Helper()
		for _, want := range severities {
			m := monitor.Receive()
			for !strings.Contains(string(m.Payload), "phone") {
				m = monitor.Receive()
			}
			if string(m.Topic) != "$SYS/broker/log/"+want {
				t.Fatalf("%s has %q, want it on %s", m.Topic, m.Payload, want)
			}
		}
	}
	phone := mqtttest.Connect(t, addr, mqtttest.Hello("phone"))
	expect("I", "N")
	phone.Subscribe("a", 0)
	expect("I", "M/subscribe")
	phone.MustSend(&mqtt.Unsubscribe{PacketID: 9, Filters: [][]byte{[]byte("a")}})
	expect("I", "M/unsubscribe")
	phone.MustSend(&mqtt.Disconnect{})
	expect("I", "N")
}

func TestMosquittoSeverity(t *testing.T) {
	for line, want := range map[string]string{
		`{"level":"WARN","msg":"client refused","client":"a"}`:                 "N",
		`level=INFO msg=operator about="client connected"`:                     "",
		`level=INFO msg="client connected" client="msg=\"client subscribed\""`: "N",
	} {
		if got := mosquittoSeverity([]byte(line)); got != want {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}
