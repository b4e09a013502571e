package node

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/crashfs"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// brokerHost puts fake RocketMQ brokers on a fake network.
type brokerHost struct {
	testing.TB
	host *memnet.Host
}

// Listen implements remotingtest.Network.
func (b brokerHost) Listen(_, addr string) (net.Listener, error) { return b.host.Listen(addr) }

// simulatePair starts two nodes on RocketMQ. Clients connect to the first one.
func simulatePair(t *testing.T, settings ...string) (nodes [2]*simulated) {
	t.Cleanup(func() { time.Sleep(time.Minute) })
	network := memnet.New()
	cluster := testkit.StartFakeCluster(brokerHost{t, network.NewHost()}, 2)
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
		s, host, disk := &simulated{t: t, clients: network.NewHost()}, network.NewHost(), crashfs.New(1)
		disk.Limit(10 << 30)
		cfg, _ := mustLoad(t, config.Options{DataDir: t.TempDir(), Set: append([]string{
			"NAMESRV_ADDR=" + cluster.NameServer.Addr(), "localAddress=127.0.0.1", "allowAnonymous=true",
			"bindAddress=127.0.0.1", "mqttPort=" + strconv.Itoa(1883+i), "mqttWsPort=off", "consolePort=off", "exporterPort=off",
		}, settings...)})
		ready, exited := make(chan *Node, 1), make(chan error, 1)
		go func() {
			exited <- Run(t.Context(), cfg, slog.New(slog.NewTextHandler(&s.logged, nil)), Control{
				Host: Host{Listen: host.Listen, Dial: host.Dial, Disk: disk}, Ready: func(n *Node) { ready <- n },
			})
		}()
		t.Cleanup(func() { testutil.Must(t, <-exited) })
		s.Node, nodes[i] = testutil.Receive(t, ready), s
	}
	return nodes
}

// command sends a request with AnyReply, and passes on its reply or "refused".
func (s *simulated) command(payload string, results chan<- string) {
	ctx, cancel := context.WithCancel(s.t.Context())
	defer cancel()
	reply, err := s.console.admin.Request(ctx, &admin.Request{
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
			lamp := nodes[0].connect("lamp")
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
				go nodes[i%2].command(strconv.Itoa(i), results)
				answer(lamp.Receive())
			}
			warned := strings.Contains(nodes[0].logged.String(), "failed to coordinate")
			if warned != (defaultTopic == "off") {
				t.Fatalf("unexpected log:\n%s", nodes[0].logged.String())
			} else if warned {
				return
			}
			go nodes[0].command("unanswered", results)
			lamp.Receive()
			nodes[1].command("overlapping", results)
			expect("refused")
			expect("no reply arrived in time")
			for range 5 {
				go nodes[0].command("on", results)
				go nodes[1].command("off", results)
				expect("refused")
				answer(lamp.Receive())
			}
		})
	}
}
