package node_test

import (
	"crypto/rand"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/crashfs"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/nodetest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// smallSite is a node on a small disk. Its back end is offline, so every QoS 1 message is pending.
type smallSite struct {
	*simulated
	disk     *crashfs.FS
	dataDir  string
	settings []string
}

func startSmallSite(t *testing.T, settings ...string) smallSite {
	s := smallSite{&simulated{t: t}, crashfs.WithoutCrashes(), t.TempDir(), fleetSettings(t, settings...)}
	s.disk.Limit(8 << 20)
	control := node.Control{Host: node.Host{Disk: s.disk}}
	s.harness = nodetest.Start(t, nodetest.Config(t, s.dataDir, s.settings...), nodetest.Options{Control: control})
	c := s.Connect("back end", asDevice("meter"), mqtttest.Persistent)
	c.Subscribe("fleet/#", 1)
	c.Disconnect()
	return s
}

// hoard publishes until the user pump is refused even a small message.
func (s smallSite) hoard() {
	c := s.Connect("hoarder", asDevice("pump"))
	defer c.Disconnect()
	for _, size := range []int{50_000, 1000, 1} {
		for accepts(c, c.Message("fleet/data", randomText(size), 1)) {
		}
	}
}

// fillByOthers takes all free space, as another program would.
func (s smallSite) fillByOthers() {
	usage, err := s.disk.GetDiskUsage("")
	testutil.Must(s.t, err)
	s.disk.Limit(int64(usage.UsedBytes))
	time.Sleep(5 * time.Second)
}

func randomText(size int) string {
	var b strings.Builder
	for b.Len() < size {
		b.WriteString(rand.Text())
	}
	return b.String()[:size]
}

// accepts publishes a QoS 1 message over MQTT 5.
func accepts(c *mqtttest.Client, p *mqtt.Publish) bool {
	c.MustSend(p)
	return mqtttest.Expect[mqtt.Ack](c).Code < mqtt.UnspecifiedError
}

func acceptsRetained(c *mqtttest.Client, topic, payload string) bool {
	p := c.Message(topic, payload, 1)
	p.Retain = true
	return accepts(c, p)
}

// connectDevice connects a client whose will retains the given text in fleet/ID.
func (s *simulated) connectDevice(user, id, will string, options ...mqtttest.Option) *mqtttest.Client {
	return s.Connect(id, append(options, asDevice(user), func(p *mqtt.Connect) {
		p.HasWill, p.Will = true, mqtt.Will{Topic: []byte("fleet/" + id), Payload: []byte(will), QoS: 1, Retain: true}
	})...)
}

func (s *simulated) expectStatus(topic, want string) {
	s.t.Helper()
	c := s.Connect("observer", asDevice("meter"))
	defer c.Disconnect()
	c.Subscribe(topic, 0)
	c.ExpectMessage(topic, want, 0)
}

// shortages are the states of a disk in which the messages of the user pump are refused.
var shortages = []struct {
	name, setting string
	begin         func(smallSite)
}{
	{"share", "isolateUsers=true", smallSite.hoard},
	{"full", "isolateUsers=false", smallSite.hoard},
	{"filled by others", "isolateUsers=true", smallSite.fillByOthers},
}

func TestBirthIsAccepted(t *testing.T) {
	for _, shortage := range shortages {
		testutil.Simulate(t, shortage.name, func(t *testing.T) {
			s := startSmallSite(t, shortage.setting)
			early := s.connectDevice("pump", "early", "offline")
			s.connectDevice("pump", "resumed", "offline", mqtttest.Persistent).Drop()
			first := early.Message("fleet/early", "starting", 1)
			first.TopicAlias = 1
			early.PublishPacket(first)
			shortage.begin(s)

			aliased := early.Message("", "online", 1)
			aliased.TopicAlias, aliased.Retain = 1, true
			early.PublishPacket(aliased)
			s.expectStatus("fleet/early", "online")
			if acceptsRetained(early, "fleet/other", "online") || acceptsRetained(early, "fleet/early", randomText(1000)) ||
				accepts(early, early.Message("fleet/early", "online", 1)) {
				t.Error("a message other than a birth message was accepted")
			}
			s.connectDevice("pump", "resumed", "offline", mqtttest.Persistent).PublishRetained("fleet/resumed", "online", 1)
			s.expectStatus("fleet/resumed", "online")

			for i, options := range [][]mqtttest.Option{{}, {mqtttest.V311}, {mqtttest.Persistent}, {mqtttest.V311, mqtttest.Persistent}} {
				for qos := range byte(3) {
					id := fmt.Sprint(i, "-", qos)
					for range 2 { // the topic has no retained message at first
						c := s.connectDevice("pump", id, "offline", options...)
						c.PublishRetained("fleet/"+id, `{"state":"online"}`, qos)
						s.expectStatus("fleet/"+id, `{"state":"online"}`)
						c.Drop()
						s.expectStatus("fleet/"+id, "offline")
					}
				}
			}
		})
	}
}

func TestBirthLoopsAreBounded(t *testing.T) {
	status := randomText(1000)
	loops := map[string]func(s smallSite) (try func(i int) bool){
		"publishes": func(s smallSite) func(int) bool {
			c := s.connectDevice("pump", "loop", status)
			return func(int) bool { return acceptsRetained(c, "fleet/loop", status) }
		},
		"new topics": func(s smallSite) func(int) bool {
			return func(i int) bool {
				c := s.connectDevice("pump", fmt.Sprint(i), status)
				defer c.Disconnect()
				return acceptsRetained(c, fmt.Sprint("fleet/", i), status)
			}
		},
	}
	for _, shortage := range shortages {
		for name, loop := range loops {
			testutil.Simulate(t, shortage.name+"/"+name, func(t *testing.T) {
				s := startSmallSite(t, shortage.setting)
				other, try := s.connectDevice("meter", "other", "offline"), loop(s)
				shortage.begin(s)
				n := 0
				for n < 500 && try(n) {
					n++
				}
				if n == 0 || n == 500 {
					t.Fatalf("%d messages were accepted", n)
				}

				other.PublishRetained("fleet/other", "online", 1)
				other.Drop()
				s.expectStatus("fleet/other", "offline")
				s.Connect("back end", asDevice("meter"), mqtttest.Persistent).Receive()
			})
		}
	}
}

func TestBirthOfAFleet(t *testing.T) {
	for _, shortage := range shortages[:2] {
		testutil.Simulate(t, shortage.name, func(t *testing.T) {
			s := startSmallSite(t, shortage.setting)
			shortage.begin(s)
			for i := range testutil.Size(t, 300, 1000) {
				s.connectDevice("pump", fmt.Sprint(i), "offline").PublishRetained(fmt.Sprint("fleet/", i), "online", 1)
			}
		})
	}
}

// The will and the birth message replace each other, whichever is larger.
func TestStatusAtRetainedLimit(t *testing.T) {
	starts := map[string]func(t *testing.T, settings ...string) *simulated{
		"standalone": simulate,
		"RocketMQ": func(t *testing.T, settings ...string) *simulated {
			return startUnevenCluster(t).start(0, settings...).simulated
		},
	}
	for name, start := range starts {
		for _, isolates := range []bool{false, true} {
			testutil.Simulate(t, fmt.Sprint(name, "/", isolates), func(t *testing.T) {
				n := start(t, fleetSettings(t, "maxRetainedBytes=1MB", fmt.Sprint("isolateUsers=", isolates))...)
				will, birth := randomText(400), randomText(1000)
				c := n.connectDevice("pump", "device", will)
				c.PublishRetained("fleet/device", "1", 1)
				for _, size := range []int{51_000, 5000, 500, 50} {
					for i := 0; grabMessages("fleet/", true, size)(n, "pump", fmt.Sprint(size, "-", i), 1) > 0; i++ {
					}
				}

				c.Drop()
				c = n.connectDevice("pump", "device", will)
				n.expectStatus("fleet/device", will)
				c.PublishRetained("fleet/device", birth, 1)
				n.expectStatus("fleet/device", birth)

				// An ordinary replacement is exempt only from the share.
				later, want := randomText(2000), birth
				if isolates {
					want = later
				}
				if acceptsRetained(c, "fleet/device", later) != isolates {
					t.Errorf("the replacement's answer does not match isolateUsers=%v", isolates)
				}
				n.expectStatus("fleet/device", want)
			})
		}
	}
}

func TestRefusedClientStillReceives(t *testing.T) {
	for _, isClean := range []bool{false, true} {
		testutil.Simulate(t, fmt.Sprint("clean ", isClean), func(t *testing.T) {
			s := startSmallSite(t)
			s.hoard()
			c := s.Connect("device", asDevice("pump"), mqtttest.V311, func(p *mqtt.Connect) { p.CleanStart = isClean })
			c.Subscribe("command", 1)
			sender := s.Connect("sender", asDevice("meter"))
			c.MustSend(c.Message("fleet/data", randomText(1000), 1))
			sender.Publish("command", "first", 1)
			first := c.ExpectMessage("command", "first", 1)
			time.Sleep(10 * time.Second)
			sender.Publish("command", "second", 1)
			c.ReceiveMessage("command", "second", 1)
			c.Acknowledge(first)
			if rest := c.ReadToEnd(); len(rest) > 0 {
				t.Errorf("the client also got %+v", rest)
			}
		})
	}
}

func TestBridgeIsShownOnFullDisks(t *testing.T) {
	testutil.Simulate(t, "both ends", func(t *testing.T) {
		hub := startSmallSite(t, "isolateUsers=false")
		hub.hoard()
		bridge := []string{
			"bridge.up.address=" + hub.Node().Addr().String(), "bridge.up.topics=up out 1",
			"bridge.up.username=pump", "bridge.up.password=secret", "bridge.up.notificationTopic=fleet/bridge",
		}
		edge := startSmallSite(t, "isolateUsers=false")
		edge.hoard()
		edge.Reload(nodetest.Config(t, edge.dataDir, append(edge.settings, bridge...)...))
		time.Sleep(time.Second)
		hub.expectStatus("fleet/bridge", "1")
		edge.expectStatus("fleet/bridge", "1")
	})
}
