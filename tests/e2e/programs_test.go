//go:build long

package e2e

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// programs returns the client libraries that are slow to start. TestPrograms uses a single process
// for each.
func programs() []library {
	return []library{
		aiomqtt(),
		nodeRED(),
		javaLibrary("hivemq", mqtt.V311, mqtt.V5),
		javaLibrary("paho3", mqtt.V31, mqtt.V311),
		javaLibrary("paho5", mqtt.V5),
	}
}

func aiomqtt() library {
	return library{
		name:         "aiomqtt",
		versions:     []mqtt.Version{mqtt.V31, mqtt.V311, mqtt.V5},
		hidesSession: true,
		open: func(t *testing.T, b *broker.Broker) func() client {
			return startDriver(t, b, python(t, "aiomqtt_driver.py")).client
		},
	}
}

func nodeRED() library {
	return library{
		name:         "nodered",
		versions:     []mqtt.Version{mqtt.V31, mqtt.V311, mqtt.V5},
		hidesSession: true,
		open: func(t *testing.T, b *broker.Broker) func() client {
			return startDriver(t, b, node(t, "nodered_driver.js", t.TempDir())).client
		},
	}
}

func javaLibrary(name string, versions ...mqtt.Version) library {
	return library{
		name:     name,
		versions: versions,
		open: func(t *testing.T, b *broker.Broker) func() client {
			jars := filepath.Join(installed(t, "java", "jars.sha256"), "*")
			// These options halve the CPU time of such a short-lived process.
			return startDriver(t, b, exec.CommandContext(t.Context(), program(t, "java"),
				"-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", jars, "java_driver.java", name)).client
		},
	}
}

// user is one client program with one MQTT version. It holds the clients that are connected when an
// outage begins.
type user struct {
	library
	version mqtt.Version
	topic   string // first level of its topics, and prefix of its client IDs
	new     func() client
	stays   client // stays connected, and reconnects automatically
	dies    client // has a will, and does not reconnect after an outage
}

// TestPrograms checks for each program that messages at every QoS, retained messages and wills are
// delivered, and that its sessions survive a restart and a kill -9 of the broker.
func TestPrograms(t *testing.T) {
	options := durable()
	options.Set = []string{"willGrace=1s"}
	b := broker.Start(t, options)
	var users []*user
	for _, l := range programs() {
		open := l.open(t, b)
		for _, v := range l.versions {
			users = append(users, &user{library: l, version: v, topic: fmt.Sprintf("%s-%s", l.name, v), new: open})
		}
	}
	each := func(step string, do func(*user, *testing.T)) {
		t.Helper()
		done := t.Run(step, func(t *testing.T) {
			for _, u := range users {
				t.Run(u.topic, func(t *testing.T) {
					t.Parallel()
					do(u, t)
				})
			}
		})
		if !done {
			t.FailNow()
		}
	}
	each("talk", (*user).checkDelivery)
	each("stay", (*user).connectReconnecting)
	for i, o := range outages() {
		each("before-"+o.name, func(u *user, t *testing.T) { u.beforeOutage(t, i) })
		o.down(b)
		for _, u := range users {
			// The broker is down and never sees this disconnect, which only stops Node-RED from
			// reconnecting.
			_ = u.dies.disconnect()
		}
		b.Start()
		each("after-"+o.name, func(u *user, t *testing.T) { u.afterOutage(t, i) })
	}
}

func (u *user) connect(t *testing.T, id string, o connectOptions) client {
	t.Helper()
	o.version, o.id = u.version, u.topic+"-"+id
	c := u.new()
	mustConnect(t, c, o)
	return c
}

func (u *user) checkDelivery(t *testing.T) {
	topic := u.topic + "/talk"
	sub, pub := u.connect(t, "sub", connectOptions{}), u.connect(t, "pub", connectOptions{})
	mustSubscribe(t, sub, topic+"/#", 2)
	for qos := range byte(3) {
		mustPublish(t, pub, message{Topic: topic + "/qos", QoS: qos, Payload: fmt.Append(nil, qos)})
		wantText(t, sub, topic+"/qos", qos, fmt.Sprint(qos))
	}
	mustPublish(t, pub, message{Topic: topic + "/retained", QoS: 1, Retain: true, Payload: []byte("kept")})
	wantText(t, sub, topic+"/retained", 1, "kept")
	late := u.connect(t, "late", connectOptions{})
	mustSubscribe(t, late, topic+"/retained", 1)
	wantRetained(t, late, topic+"/retained", 1, "kept")

	will := func(name string) connectOptions {
		return connectOptions{will: &message{Topic: topic + "/" + name, QoS: 2, Payload: []byte("gone")}}
	}
	mustDisconnect(t, u.connect(t, "leaves", will("leaves")))
	if err := u.connect(t, "dies", will("dies")).drop(); err != nil {
		t.Fatal(err)
	}
	wantText(t, sub, topic+"/dies", 2, "gone")
	for _, c := range []client{sub, pub, late} {
		mustDisconnect(t, c)
	}
}

func (u *user) connectReconnecting(t *testing.T) {
	u.stays = u.connect(t, "stays", connectOptions{persistent: true, reconnect: true})
	mustSubscribe(t, u.stays, u.topic+"/stays/#", 2)
}

// offlineMessages is the number of messages that are published to an offline session for each
// outage and each QoS.
const offlineMessages = 5

func (u *user) offlineTopics() pair {
	return pair{{u.topic + "/away/1", 1}, {u.topic + "/away/2", 2}}
}

// beforeOutage publishes to an offline session, and connects a client with a will.
func (u *user) beforeOutage(t *testing.T, outage int) {
	if outage == 0 {
		sub := u.connect(t, "away", connectOptions{persistent: true})
		for _, one := range u.offlineTopics() {
			mustSubscribe(t, sub, one.topic, one.qos)
		}
		mustDisconnect(t, sub)
	}
	u.offlineTopics().publish(t, u.new(), u.version, outage*offlineMessages, (outage+1)*offlineMessages)
	will := &message{Topic: u.topic + "/will", QoS: 1, Retain: true, Payload: fmt.Append(nil, outage)}
	u.dies = u.connect(t, "dies", connectOptions{will: will})
}

func (u *user) afterOutage(t *testing.T, outage int) {
	back, sub := connectOptions{version: u.version, id: u.topic + "-away", persistent: true}, u.new()
	if got := mustConnect(t, sub, back); !u.hidesSession && got.present != back.expectedPresent() {
		t.Errorf("session present %t after the outage", got.present)
	}
	u.offlineTopics().want(t, sub, outage*offlineMessages, (outage+1)*offlineMessages)
	mustDisconnect(t, sub)

	pub := u.connect(t, "pub", connectOptions{})
	mustSubscribe(t, pub, u.topic+"/will", 1)
	// until the new will is published, the previous outage's will is retained
	for will := ""; will != fmt.Sprint(outage); {
		will = string(pub.inbox().messages.next(t, "will of the client that was connected during the outage").Payload)
	}
	mustPublish(t, pub, message{Topic: u.topic + "/stays/last", QoS: 2, Payload: fmt.Append(nil, outage)})
	wantText(t, u.stays, u.topic+"/stays/last", 2, fmt.Sprint(outage))
	mustDisconnect(t, pub)
}
