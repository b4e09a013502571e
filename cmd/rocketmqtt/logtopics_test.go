package main

import (
	"bufio"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestLogTopics(t *testing.T) {
	cmd := rocketmqtt(t, strings.Fields("serve --set bindAddress=127.0.0.1 --set mqttPort=0 --set mqttWsPort=off --set exporterPort=off "+
		"--set consolePort=off --set logDestinations=stderr,topic --set logConnections=true --set logSubscriptions=true")...)
	log, err := cmd.StderrPipe()
	testutil.Must(t, err)
	testutil.Must(t, cmd.Start())
	defer func() { _, _ = cmd.Process.Kill(), cmd.Wait() }()
	_, addr, _ := strings.Cut(waitFor(t, bufio.NewScanner(log), "msg=ready"), "tcp=")
	addr, _, _ = strings.Cut(addr, " ")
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
