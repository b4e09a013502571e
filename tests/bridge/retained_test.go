//go:build mosquitto || long

package bridge_test

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// retainedOn returns the retained messages that match a filter.
func retainedOn(t *testing.T, addr, filter string) map[string]string {
	var inbox mqtttest.Inbox
	c, err := mqtttest.OpenAsync(addr, "", &inbox, mqtttest.V311)
	testutil.Must(t, err)
	defer c.Close()
	// The second subscription's retained message comes after those of the first.
	c.MustRetain(t, "end", "end", 1)
	testutil.Must(t, c.Subscribe(0, filter))
	testutil.Must(t, c.Subscribe(0, "end"))
	_, err = inbox.Await("end")
	testutil.Must(t, err)
	all := inbox.Latest()
	delete(all, "end")
	return all
}

// awaitRetained waits until both brokers have the given values.
func (e *edge) awaitRetained(step, remote string, want map[string]string) {
	t := e.t
	t.Helper()
	testutil.Eventually(t, step, func() bool {
		return maps.Equal(retainedOn(t, e.TCP, "r/#"), want) && maps.Equal(retainedOn(t, remote, "r/#"), want) &&
			e.status().Lag == 0
	}, e.describe, func() string {
		return fmt.Sprintf("\nhere  %v\nthere %v\nwant  %v", retainedOn(t, e.TCP, "r/#"), retainedOn(t, remote, "r/#"), want)
	})
}

// outage changes retained messages on both sides while the link is down.
type outage struct {
	ruleQoS, qos byte
	settings     string
	restart      bool
	period       int // of the random cuts after the outage, or 0
}

// run tests one outage. mayRepublish excuses what the remote broker sends again after its PUBREL.
func (o outage) run(t *testing.T, startRemote func(*testing.T) string, mayRepublish bool) {
	t.Run(fmt.Sprintf("%+v", o), func(t *testing.T) {
		t.Parallel()
		remote := startRemote(t)
		link := startBadLink(t, remote, 0)
		e := startEdge(t, broker.Options{NoRace: true}, link.addr,
			append(strings.Fields(o.settings), fmt.Sprint("topics=r/# both ", o.ruleQoS))...)
		e.awaitState("connected")
		here := mqtttest.ConnectAsync(t, e.TCP, "here", new(mqtttest.Inbox), mqtttest.V311)
		there := mqtttest.ConnectAsync(t, remote, "there", new(mqtttest.Inbox), mqtttest.V311)
		want := map[string]string{}
		set := func(c *mqtttest.Async, name, payload string) {
			c.MustRetain(t, "r/"+name, payload, o.qos)
			if payload == "" {
				delete(want, "r/"+name)
			} else {
				want["r/"+name] = payload
			}
		}
		for _, name := range []string{"kept", "setHere", "setThere", "clearedHere", "setBoth", "clearedHereSetThere"} {
			set(here, "ours/"+name, "old")
			set(there, "theirs/"+name, "old")
		}
		set(there, "theirs/clearedThere", "old")
		e.awaitRetained("the values cross", remote, want)

		link.setDown(true)
		e.awaitState("disconnected")
		for _, origin := range []string{"ours/", "theirs/"} {
			set(there, origin+"setThere", "there")
			set(there, origin+"setBoth", "there")
			set(there, origin+"clearedHereSetThere", "there")
			set(here, origin+"setBoth", "here")
			set(here, origin+"setHere", "here")
			set(here, origin+"clearedHere", "")
			set(here, origin+"clearedHereSetThere", "")
		}
		set(there, "theirs/clearedThere", "")
		set(there, "newThere", "there")
		set(here, "newHere", "here")
		here.MustRetain(t, "stored", "x", 1) // QoS 0 messages are not acknowledged
		there.MustRetain(t, "stored", "x", 1)
		if o.restart {
			here.Close()
			e.Stop()
			e.Start()
		}
		var heard mqtttest.Inbox
		testutil.Must(t, mqtttest.ConnectAsync(t, e.TCP, "listener", &heard).Subscribe(2, "r/#"))
		link.cutAtRandom(o.period, 6)
		link.setDown(false)
		e.awaitRetained("both sides agree after the outage", remote, want)

		// Only a new snapshot can bring this value, so the others have been compared too.
		link.setDown(true)
		e.awaitState("disconnected")
		there.MustRetain(t, "r/zzz", "last", 0)
		want["r/zzz"] = "last"
		link.setDown(false)
		e.awaitRetained("both sides agree after another outage", remote, want)
		counts := map[string]int{}
		for _, d := range heard.Deliveries() {
			undone := d.Payload == "old" && strings.Contains(d.Topic, "Here")
			key, excused := d.Topic+" "+d.Payload, 0
			if mayRepublish {
				excused = link.remote.countRepublished(d.Topic)
			}
			counts[key]++
			if counts[key] > 1 && excused > 0 {
				t.Logf("the remote broker sent %d messages on %s again after PUBREL", excused, d.Topic)
			}
			if undone || (counts[key] > 1+excused && (o.qos == 2 || d.Payload == "old")) {
				t.Errorf("a local subscriber got %q on %s again", d.Payload, d.Topic)
			}
		}
	})
}

func TestRetainedWithMosquitto(t *testing.T) {
	t.Parallel()
	outage{2, 2, "", true, 0}.run(t, startMosquitto, true)
	outage{0, 0, "protocolVersion=3.1.1", true, 0}.run(t, startMosquitto, true)
	outage{1, 1, "cleanSession=true", false, 0}.run(t, startMosquitto, true)
}

// A value that a device publishes again does not prove that the others were cleared on purpose.
func TestMosquittoLosesItsData(t *testing.T) {
	t.Parallel()
	remote := broker.Start(t, broker.Options{Kind: broker.Mosquitto, Conf: []string{"persistence false"}})
	link := startBadLink(t, remote.TCP, 0)
	e := startEdge(t, broker.Options{NoRace: true}, link.addr, "topics=r/# both 1")
	want := map[string]string{}
	set := func(addr, name string, qos byte) {
		mqtttest.ConnectAsync(t, addr, "", new(mqtttest.Inbox), mqtttest.V311).MustRetain(t, name, "value", qos)
		want[name] = "value"
	}
	set(e.TCP, "r/ours", 1)
	e.awaitRetained("the value crosses", remote.TCP, want)

	link.setDown(true)
	e.awaitState("disconnected")
	set(remote.TCP, "r/theirs", 0)
	link.setDown(false)
	e.awaitRetained("a snapshot shows both values", remote.TCP, want)

	link.setDown(true)
	remote.Stop()
	remote.Start()
	set(remote.TCP, "r/theirs", 1)
	link.setDown(false)
	e.awaitRetained("the lost value is sent again", remote.TCP, want)
}
