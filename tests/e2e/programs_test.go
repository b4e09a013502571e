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

// programs are the clients that take long to start. One process of each serves all of TestPrograms.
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
			// The options save half of the processor time of a process that lives so briefly.
			return startDriver(t, b, exec.CommandContext(t.Context(), program(t, "java"),
				"-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", jars, "java_driver.java", name)).client
		},
	}
}

// user is a program that speaks one version, with the clients that meet the outages.
type user struct {
	library
	version mqtt.Version
	topic   string // first level of its topics, and begin of its client ids
	new     func() client
	stays   client // connected all the time, and again by itself
	dies    client // has a will, and goes down with the broker
}

// TestPrograms shows for each program: what it publishes with any QoS arrives, retained messages and wills do, and its sessions last through
// a restart and a kill -9 of the broker.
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
	each("talk", (*user).talk)
	each("stay", (*user).stay)
	for i, o := range outages() {
		each("before-"+o.name, func(u *user, t *testing.T) { u.leave(t, i) })
		o.down(b)
		for _, u := range users {
			_ = u.dies.disconnect() // there is nobody to tell; but Node-RED would connect it again
		}
		b.Start()
		each("after-"+o.name, func(u *user, t *testing.T) { u.comeBack(t, i) })
	}
}

func (u *user) connect(t *testing.T, id string, o connectOptions) client {
	t.Helper()
	o.version, o.id = u.version, u.topic+"-"+id
	c := u.new()
	mustConnect(t, c, o)
	return c
}

func (u *user) talk(t *testing.T) {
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

func (u *user) stay(t *testing.T) {
	u.stays = u.connect(t, "stays", connectOptions{keep: true, reconnect: true})
	mustSubscribe(t, u.stays, u.topic+"/stays/#", 2)
}

// messages of each outage, and of each QoS, to a session whose client is away
const whileAway = 5

func (u *user) away() pair {
	return pair{{u.topic + "/away/1", 1}, {u.topic + "/away/2", 2}}
}

// leave leaves a session behind and publishes to it, and has a client with a will connected.
func (u *user) leave(t *testing.T, outage int) {
	if outage == 0 {
		sub := u.connect(t, "away", connectOptions{keep: true})
		for _, one := range u.away() {
			mustSubscribe(t, sub, one.topic, one.qos)
		}
		mustDisconnect(t, sub)
	}
	u.away().publish(t, u.new(), u.version, outage*whileAway, (outage+1)*whileAway)
	will := &message{Topic: u.topic + "/will", QoS: 1, Retain: true, Payload: fmt.Append(nil, outage)}
	u.dies = u.connect(t, "dies", connectOptions{will: will})
}

func (u *user) comeBack(t *testing.T, outage int) {
	back, sub := connectOptions{version: u.version, id: u.topic + "-away", keep: true}, u.new()
	if got := mustConnect(t, sub, back); !u.hidesSession && got.present != back.toldPresent() {
		t.Errorf("session present %t after the outage", got.present)
	}
	u.away().want(t, sub, outage*whileAway, (outage+1)*whileAway)
	mustDisconnect(t, sub)

	pub := u.connect(t, "pub", connectOptions{})
	mustSubscribe(t, pub, u.topic+"/will", 1)
	for will := ""; will != fmt.Sprint(outage); { // that of the outage before is retained until then
		will = string(pub.inbox().messages.next(t, "will of the client that went down with the broker").Payload)
	}
	mustPublish(t, pub, message{Topic: u.topic + "/stays/last", QoS: 2, Payload: fmt.Append(nil, outage)})
	wantText(t, u.stays, u.topic+"/stays/last", 2, fmt.Sprint(outage))
	mustDisconnect(t, pub)
}
