//go:build long

package rocketmq

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// An application that was written for ApsaraMQ reaches exactly the intended devices, whether they
// are online or not. It uses RocketMQ's Java client in a namespace.
func TestApsaraApplication(t *testing.T) {
	t.Parallel()
	c := rocketmqtest.Shared(t)
	o := nodeOptions(c, "rocketmqNamespace=inst7", "apsaraProperties=true", "staticFirstTopics=shop")
	o.Timers, o.NoRace = broker.NoFailover(), true
	addr := broker.Start(t, o).TCP
	connect := func(id string) *mqtttest.Client {
		return mqtttest.Connect(t, addr, mqtttest.Hello(id, mqtttest.Persistent))
	}
	devices := map[string]*mqtttest.Client{}
	for id, filter := range map[string]string{"GID@@@1": "shop/1", "GID@@@2": "shop/2", "bare": "shop", "notices": "shop/notice"} {
		devices[id] = connect(id)
		devices[id].Subscribe(filter, 2)
		devices[id].Subscribe("shop/end", 1)
	}
	devices["GID@@@1"].Publish("shop/1/temp", "21", 2)
	devices["GID@@@2"].Disconnect()
	out := mustRun(t, java(t, "testdata/Apsara.java", c.Namesrv(), "inst7", "shop",
		"a mqttSecondTopic=/1 qoslevel=0", "b mqttSecondTopic=/2 qoslevel=2", "c mqttSecondTopic=/p2p/GID@@@1",
		"d mqttSecondTopic=/p2p/GID@@@2 mqttRealTopic=shop/notice", "e", "f mqttSecondTopic=/#", "end mqttSecondTopic=/end"))
	if want := "/1/temp shop/1/temp 2 GID@@@1"; !strings.Contains(out, want) {
		t.Errorf("the consumer printed %q, want %q", out, want)
	}
	devices["GID@@@2"] = connect("GID@@@2")
	for id, want := range map[string][]string{
		"GID@@@1": {"a shop/1 0", "c shop/p2p/GID@@@1 1"}, "GID@@@2": {"b shop/2 2", "d shop/notice 1"},
		"bare": {"e shop 1"}, "notices": nil,
	} {
		var got []string
		for ended := false; !ended || len(got) < len(want); {
			if p := devices[id].Receive(); string(p.Payload) == "end" {
				ended = true
			} else {
				got = append(got, fmt.Sprintf("%s %s %d", p.Payload, p.Topic, p.QoS))
			}
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("%s received %q, want %q", id, got, want)
		}
	}
}
