//go:build long

package rocketmq

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// A write-only topic and a stalled member each have a named cause, which ends with its remedy. An
// idle topic has none.
func TestWaitingMessages(t *testing.T) {
	c, console := rocketmqtest.Shared(t), porttest.Addr(t)
	n := broker.Start(t, broker.Options{
		Kind: broker.Rocketmqtt, Cluster: c, Timers: broker.NoFailover(),
		Set: []string{"localAddress=127.0.0.1", "consoleAddress=127.0.0.1", broker.ConsoleAt(console), "orderedGroups=g"},
	})
	rmq := admin(t, c)
	permit := func(perm int32) {
		config := remoting.TopicConfig{Topic: "unreadable", ReadQueues: 1, WriteQueues: 1, Perm: perm, SysFlag: remoting.SysFlagMQTT}
		testutil.Must(t, rmq.CreateTopic(t.Context(), c.Broker(0).Addr, config))
	}
	says := func(path, text string) {
		t.Helper()
		var got string
		if !testutil.Within(2*time.Minute, func() bool {
			got = broker.MustCall(t, console, http.MethodGet, path, "")
			return strings.Contains(got, text)
		}) {
			t.Fatalf("%s lacks %s: %s", path, text, got)
		}
		t.Log(got)
	}
	permit(remoting.PermRead | remoting.PermWrite)
	connect := func(id string) *mqtttest.Client { return mqtttest.Connect(t, n.TCP, mqtttest.Hello(id)) }
	reader, member, device := connect("reader"), connect("stalled"), connect("device")
	member.Subscribe("$share/g/readable/job", 1)
	for _, topic := range []string{"unreadable/1", "readable/idle"} {
		reader.Subscribe(topic, 1)
		device.Publish(topic, "before", 1)
		reader.Receive()
	}
	permit(remoting.PermWrite)
	device.Publish("unreadable/1", "after", 1)
	device.Publish("readable/job", "1", 1)
	for path, cause := range map[string]string{"unreadable/1": "unable to read topic unreadable", "readable/job": `member \"stalled\"`} {
		says("/overview", cause)
		says("/explain?topic="+path, cause)
	}
	if got := broker.MustCall(t, console, http.MethodGet, "/explain?topic=readable/idle", ""); strings.Contains(got, `"cause"`) {
		t.Errorf("the idle topic has a cause: %s", got)
	}
	permit(remoting.PermRead | remoting.PermWrite)
	member.Acknowledge(mqtttest.Await[mqtt.Publish](member))
	reader.Receive()
	says("/overview", `"problems":[]`)
}
