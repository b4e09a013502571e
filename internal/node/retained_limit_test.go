package node_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const (
	door   = "fleet/door"
	locked = "locked"
)

// forcedOpen is larger than the room at the limit.
var forcedOpen = "forced open" + strings.Repeat(" ", 70_000)

// atRetainedLimit runs a test on both stores. The topic door has a value, and maxRetainedBytes is
// reached. In a cluster, reader is another node than writer.
func atRetainedLimit(t *testing.T, name string, test func(t *testing.T, writer, reader *simulated), settings ...string) {
	settings = append(settings, "maxRetainedBytes=1MB", "delayedPublish=true")
	for _, where := range []string{"standalone", "cluster"} {
		testutil.Simulate(t, name+"/"+where, func(t *testing.T) {
			var writer, reader *simulated
			if where == "cluster" {
				cluster := startUnevenCluster(t)
				writer, reader = cluster.start(0, settings...).simulated, cluster.start(0, settings...).simulated
			} else {
				writer = simulate(t, settings...)
				reader = writer
			}

			c := writer.Connect("filler")
			c.PublishRetained(door, locked, 1)
			for _, size := range []int{60_000, 5000, 300, 1} {
				for i := range 20 {
					c.PublishRetained(fmt.Sprint("fleet/fill/", size, "/", i), strings.Repeat("x", size), 1)
					time.Sleep(100 * time.Millisecond) // messages in flight could exceed the limit
				}
			}
			c.Disconnect()
			test(t, writer, reader)
		})
	}
}

// dieWith publishes a retained will that takes a quarter of the allowance.
func (s *simulated) dieWith(topic string, qos byte) {
	s.Connect(topic, func(p *mqtt.Connect) {
		p.HasWill, p.Will = true, mqtt.Will{Topic: []byte(topic), Payload: []byte(forcedOpen[:16_000]), QoS: qos, Retain: true}
	}).Drop()
	time.Sleep(time.Second)
}

// expectDoor checks what a new subscriber gets.
func (s *simulated) expectDoor(want string) {
	s.t.Helper()
	time.Sleep(time.Second)
	page, err := s.admin().Retained(door, "", 10)
	testutil.Must(s.t, err)
	if want == "" {
		if len(page.Messages) > 0 {
			s.t.Errorf("the topic has a retained message: %+v", page.Messages[0])
		}
		return
	}
	c := s.Connect("observer")
	defer c.Disconnect()
	c.Subscribe(door, 0)
	c.ExpectMessage(door, want, 0)
}

func TestRetainedLimitClearsOldValue(t *testing.T) {
	publish := func(topic string, qos byte, options ...mqtttest.Option) func(*simulated) {
		return func(s *simulated) { s.Connect("door", options...).PublishRetained(topic, forcedOpen, qos) }
	}
	will := func(qos byte) func(*simulated) {
		return func(s *simulated) {
			for i := range 5 { // uses up the allowance
				s.dieWith(fmt.Sprint("fleet/fill/5000/", i), 1)
			}
			s.dieWith(door, qos)
		}
	}
	for name, send := range map[string]func(*simulated){
		"QoS 0":        publish(door, 0),
		"MQTT 3 QoS 1": publish(door, 1, withVersion(mqtt.V311)),
		"MQTT 3 QoS 2": publish(door, 2, withVersion(mqtt.V311), mqtttest.Persistent),
		"delayed":      publish("$delayed/1/"+door, 1),
		"will QoS 0":   will(0),
		"will QoS 1":   will(1),
		"API": func(s *simulated) {
			done, err := s.admin().Publish(s.t.Context(), &admin.Message{Topic: door, Payload: []byte(forcedOpen), Retain: true})
			if err != nil || done.Retained {
				s.t.Errorf("Publish returned %+v and %v, want success without retention", done, err)
			}
		},
	} {
		atRetainedLimit(t, name, func(t *testing.T, writer, reader *simulated) {
			watcher := reader.Connect("watcher")
			watcher.Subscribe(door, 0, func(p *mqtt.Subscribe) { p.Filters[0].RetainAsPublished = true })
			watcher.ExpectMessage(door, locked, 0)
			send(writer)

			// A bridge needs the flag to update the remote broker.
			if got := watcher.Receive(); !strings.HasPrefix(string(got.Payload), "forced open") || !got.Retain {
				t.Errorf("the subscriber got %.20q with RETAIN=%v", got.Payload, got.Retain)
			}
			reader.expectDoor("")
			watcher.Ping() // the deletion is not a message
		})
	}
}

func TestRetainedLimitRefusesReplacement(t *testing.T) {
	atRetainedLimit(t, "larger", func(t *testing.T, writer, reader *simulated) {
		watcher := reader.Connect("watcher")
		watcher.Subscribe(door, 0)
		watcher.ExpectMessage(door, locked, 0)

		c := writer.Connect("door", mqtttest.Persistent)
		for qos := byte(1); qos <= 2; qos++ {
			p := c.Message(door, forcedOpen, qos)
			p.Retain = true
			expectSkipped(t, c, mqtt.V5, p)
		}
		request := &admin.Message{Topic: door, Payload: []byte(forcedOpen), QoS: 1, Retain: true}
		if _, err := writer.admin().Publish(t.Context(), request); err == nil {
			t.Error("the API has accepted the message")
		}
		err := writer.Node().Publish(t.Context(), &store.Message{Topic: door, Payload: []byte(forcedOpen), QoS: 1, Retain: true})
		if fault, ok := errors.AsType[*mqtt.Error](err); !ok || fault.Code != mqtt.QuotaExceeded {
			t.Errorf("the program got %v, want Quota exceeded", err)
		}
		reader.expectDoor(locked)
		watcher.Ping()
	})

	atRetainedLimit(t, "equal", func(_ *testing.T, writer, reader *simulated) {
		writer.dieWith("fleet/fill/5000/0", 1) // takes the total beyond the limit
		writer.Connect("filler").PublishRetained(door, "closed", 1)
		reader.expectDoor("closed")
	})
}

func TestLargeRetainedMessageClearsOldValue(t *testing.T) {
	for name, c := range map[string]struct {
		setting string
		version mqtt.Version
		qos     byte
		want    string
	}{
		"payload, MQTT 3":     {"maxPayloadSize=65000", mqtt.V311, 1, ""},
		"payload, QoS 0":      {"maxPayloadSize=65000", mqtt.V5, 0, ""},
		"payload, refused":    {"maxPayloadSize=65000", mqtt.V5, 1, locked},
		"packet, QoS 0":       {"maxPacketSizeInByte=65000", mqtt.V311, 0, ""},
		"packet, no response": {"maxPacketSizeInByte=65000", mqtt.V311, 1, locked},
	} {
		atRetainedLimit(t, name, func(_ *testing.T, writer, reader *simulated) {
			sender := writer.Connect("door", withVersion(c.version))
			p := sender.Message(door, forcedOpen, c.qos)
			p.Retain = true
			sender.MustSend(p)
			reader.expectDoor(c.want)
		}, c.setting)
	}
}

func TestFullDiskClearsOldValue(t *testing.T) {
	testutil.Simulate(t, "QoS 0", func(t *testing.T) {
		s := startSmallSite(t, "isolateUsers=false")
		c := s.Connect("door", asDevice("pump"))
		c.PublishRetained(door, locked, 1)
		s.hoard()
		c.Subscribe(door, 0)
		c.ExpectMessage(door, locked, 0)
		c.PublishRetained(door, forcedOpen, 0)
		c.ExpectMessage(door, forcedOpen, 0)
		s.expectDoor("")
	})
}

func TestLargeRetainedMessageNeedsPermissionToClear(t *testing.T) {
	testutil.Simulate(t, "denied", func(t *testing.T) {
		acl := filepath.Join(t.TempDir(), "acl")
		testutil.Must(t, os.WriteFile(acl, []byte("topic read #\n"), 0o600))
		s := simulate(t, "maxPayloadSize=1000", "aclFile="+acl)
		_, err := s.admin().Publish(t.Context(), &admin.Message{Topic: door, Payload: []byte(locked), QoS: 1, Retain: true})
		testutil.Must(t, err)
		s.Connect("stranger", withVersion(mqtt.V311)).PublishRetained(door, forcedOpen, 1)
		s.expectDoor(locked)
	})
}
