package node_test

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// simulatePair starts two nodes on RocketMQ. Clients connect to the first one.
func simulatePair(t *testing.T, settings ...string) (nodes [2]*simulated) {
	t.Cleanup(func() { time.Sleep(time.Minute) })
	cluster := testkit.StartFakeCluster(t, 2)
	cluster.Topics = map[string]int{"lamp": 1, "MQTT_DEFAULT": 2, "MQTT_SYS_TOPIC": 1}
	for _, b := range cluster.Brokers {
		b.Hook = func(r *remotingtest.Request) bool {
			const searchByTime = 29
			if r.Code == searchByTime {
				r.Reply(0, "", map[string]string{"offset": "0"}, nil)
			}
			return r.Code == searchByTime
		}
	}
	for i := range nodes {
		nodes[i] = simulate(t, append([]string{
			"NAMESRV_ADDR=" + cluster.NameServer.Addr(), "localAddress=127.0.0.1", "allowAnonymous=true",
		}, settings...)...)
	}
	return nodes
}

// command sends a request with AnyReply, and passes on its reply or "refused".
func command(ctx context.Context, a *admin.Admin, payload string, results chan<- string) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	reply, err := a.Request(ctx, &admin.Request{
		Message: admin.Message{Topic: "lamp/set", ResponseTopic: "lamp/state", Payload: []byte(payload), QoS: 1},
		Timeout: 10 * time.Second, AnyReply: true, Park: func() bool { return true },
	})
	switch e, _ := errors.AsType[*admin.Error](err); {
	case err == nil:
		results <- payload + ":" + reply.Payload
	case e.Kind == admin.Conflict:
		results <- "refused"
	default:
		results <- e.Title
	}
}

func TestAnyReplyAcrossNodes(t *testing.T) {
	for _, defaultTopic := range []string{"MQTT_DEFAULT", "off"} {
		testutil.Simulate(t, defaultTopic, func(t *testing.T) {
			nodes, results := simulatePair(t, "defaultTopic="+defaultTopic), make(chan string, 2)
			admins := [2]*admin.Admin{nodes[0].admin(), nodes[1].admin()}
			lamp := nodes[0].Connect("lamp")
			lamp.Subscribe("lamp/set", 0)
			expect := func(want string) {
				t.Helper()
				if got := testutil.Receive(t, results); got != want {
					t.Fatalf("got %q, want %q", got, want)
				}
			}
			answer := func(command *mqtt.Publish) {
				t.Helper()
				lamp.Publish("lamp/state", string(command.Payload), 1)
				expect(string(command.Payload) + ":" + string(command.Payload))
			}
			for i := range 4 {
				go command(t.Context(), admins[i%2], strconv.Itoa(i), results)
				answer(lamp.Receive())
			}
			warned := strings.Contains(nodes[0].Log(), "failed to coordinate")
			if warned != (defaultTopic == "off") {
				t.Fatalf("unexpected log:\n%s", nodes[0].Log())
			} else if warned {
				return
			}
			go command(t.Context(), admins[0], "unanswered", results)
			lamp.Receive()
			command(t.Context(), admins[1], "overlapping", results)
			expect("refused")
			expect("no reply arrived in time")
			for range 5 {
				go command(t.Context(), admins[0], "on", results)
				go command(t.Context(), admins[1], "off", results)
				expect("refused")
				answer(lamp.Receive())
			}
		})
	}
}
