//go:build long

package main

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// The device is on one node and the back end on another, and none of the topics exists yet.
func TestCommandsAcrossNodes(t *testing.T) {
	c := rocketmqtest.Start(t, rocketmqtest.Options{})
	data, settings := t.TempDir(), map[string]string{"NAMESRV_ADDR": c.Namesrv(), "store": "rocketmq", "consolePort": "off"}
	startBrokerIn(t, data, settings)
	otherData := t.TempDir()
	to := startBrokerIn(t, otherData, settings)
	connect := func() *mqtttest.Client {
		return mqtttest.Connect(t, net.JoinHostPort(to[1], to[3]), mqtttest.Hello("pump", mqtttest.Persistent))
	}
	args := func(line string) []string { return append(strings.Fields("messages "+line), "--data-dir", data) }
	device := connect()
	device.Subscribe("fleet/cmd", 1)

	result := make(chan string, 1)
	go func() {
		code, out, stderr := run(t, args("request fleet/cmd read --response-topic replies/pump --client pump --wait 1m")...)
		result <- fmt.Sprint(code, " ", out, stderr)
	}()
	reply := device.Message("replies/pump", "2.4 bar", 1)
	reply.CorrelationData = device.Receive().CorrelationData
	device.PublishPacket(reply)
	if got := testutil.Receive(t, result); got != "0 2.4 bar" {
		t.Errorf("the request ended with %q", got)
	}

	for _, dirs := range [][2]string{{data, otherData}, {otherData, data}} {
		request := func(dir string) {
			code, out, stderr := run(t, "messages", "request", "fleet/cmd", "on", "--any-reply", "--wait", "1m", "--data-dir", dir)
			result <- fmt.Sprint(code, " ", out, stderr)
		}
		go request(dirs[0])
		device.Receive()
		request(dirs[1])
		if got := <-result; !strings.Contains(got, "another request is waiting") {
			t.Errorf("the overlapping request ended with %q", got)
		}
		device.Publish("fleet/cmd/response", dirs[0], 1)
		if got := testutil.Receive(t, result); got != "0 "+dirs[0] {
			t.Errorf("the request ended with %q", got)
		}
	}

	device.Disconnect()
	poll(t, `"mayHaveArrived":false`, 1, args("request fleet/cmd late --client pump --wait 1s --json")...)
	_, out, _ := run(t, args("publish fleet/cmd stop --receipt")...)
	_, position, _ := strings.Cut(out, "position")
	ask := args("receipt pump " + position)
	poll(t, "pending", 1, ask...)
	device = connect()
	command := device.ExpectMessage("fleet/cmd", "stop", 1)
	poll(t, "inflight", 1, ask...)
	device.Acknowledge(command)
	poll(t, "acknowledged", 0, ask...)
}
