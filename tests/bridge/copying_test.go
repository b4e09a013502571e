package bridge_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// These tests check what docs/guides/copying.md and its section of docs/reference/bridges.md say.

func TestCopyingGuide(t *testing.T) {
	t.Parallel()
	c := startCopier(t, broker.Options{})
	c.run("rocketmqtt users add pump-7 >devices.tsv")
	c.follow()

	var commands, shown string
	for line := range strings.Lines(guideBlock(t, "console")) {
		if command, ok := strings.CutPrefix(line, "$ "); ok {
			commands += command
		} else {
			shown += line
		}
	}
	if got := c.run(commands); got != shown {
		t.Errorf("the example prints %q", got)
	}
	publisher := `"client":"` + c.bridges()[0].ClientID + `","user":"copier"`
	c.awaitOutput("rocketmqtt retained list --json "+target+"pressure", publisher)

	// A bridge that loses its own broker is no reason for a warning.
	c.Stop()
	c.Start()
	c.awaitConnected()
	out := c.run("rocketmqtt check 2>&1 >/dev/null; rocketmqtt status >/dev/null")
	if out != "" || strings.Contains(c.Log(), "level=WARN") {
		t.Errorf("the broker warns: %s", out)
	}

	// The second rule would match too, but only another bridge makes a second copy.
	c.setRules("copy", quote(t, copyingGuide, "single topic, use `(.*?)`")+"; # out 2 "+source+" "+target)
	c.setRules("more", "# out 2 "+source+" "+target+"more/")
	c.reload()
	app, first, second := c.client("app"), new(mqtttest.Inbox), c.client("second", target+"more/pressure")
	testutil.Must(t, mqtttest.ConnectAsync(t, c.TCP, "first", first, c.asApp).Subscribe(1, target+"+"))
	second.ReceiveMessage(target+"more/pressure", "4.2", 1)
	app.Publish(source+"pressure", "5", 1)
	app.Publish(source+"end", "end", 1)
	second.ReceiveMessage(target+"more/pressure", "5", 1)
	_, err := first.Await("end")
	testutil.Must(t, err)
	if got := first.Latest(); got[target+"bar"] != "5" || first.Count("5") != 1 {
		t.Errorf("the copies are %v", got)
	}
}

// awaitRetained waits until the broker retains exactly these payloads, by topic.
func (c *copier) awaitRetained(want map[string]string) {
	c.t.Helper()
	var got map[string]string
	testutil.Eventually(c.t, fmt.Sprint("the retained messages are ", want), func() bool {
		var all []struct{ Topic, Payload string }
		testutil.Must(c.t, json.Unmarshal([]byte(c.run("rocketmqtt retained list '#' --json")), &all))
		got = map[string]string{}
		for _, m := range all {
			got[m.Topic] = m.Payload
		}
		return maps.Equal(got, want)
	}, func() string { return fmt.Sprint(got) })
}

func TestCopiesOfRetainedMessages(t *testing.T) {
	t.Parallel()
	const expiry = 1000
	c := startCopier(t, broker.Options{})
	app, copies := c.client("app"), c.client("copies", target+"#")
	retain := func(name string) {
		app.PublishPacket(&mqtt.Publish{
			Topic: []byte(source + name), Payload: []byte(name), QoS: 1, PacketID: app.NextID(), Retain: true,
			HasMessageExpiry: true, MessageExpiry: expiry,
		})
	}
	expectCopy := func(name string) {
		if p := copies.ReceiveMessage(target+name, name, 1); !p.Retain || p.MessageExpiry == 0 || p.MessageExpiry > expiry {
			t.Errorf("the copy is %+v", p)
		}
	}

	retain("old")
	c.follow()
	expectCopy("old")
	for _, name := range []string{"new", "cleared", "deleted", "changed"} {
		retain(name)
		expectCopy(name)
	}

	app.PublishRetained(source+"cleared", "", 1)
	c.run("rocketmqtt retained delete --yes " + source + "deleted")
	app.PublishRetained(target+"new", "", 1)
	app.PublishRetained(target+"changed", "other", 1)
	want := map[string]string{
		source + "old": "old", source + "new": "new", source + "changed": "changed", target + "old": "old", target + "changed": "other",
	}
	c.awaitRetained(want)

	// After an edit, the bridge compares all values, and the originals win.
	c.setRules("copy", "# out 1 "+source+" "+target)
	c.reload()
	want[target+"new"], want[target+"changed"] = "new", "changed"
	c.awaitRetained(want)

	c.remove("copy")
	c.reload()
	c.awaitRetained(want)
}

func TestCopyingSurvivesKill(t *testing.T) {
	t.Parallel()
	c := startCopier(t, broker.Options{})
	c.follow()
	c.checkCopiesSurvive(func() {
		c.Kill()
		c.Start()
	})
}

// checkCopiesSurvive calls crash twice, first while the bridge has a backlog, and then while it
// works through it. Every acknowledged message must be copied in order, and only once at QoS 2.
func (c *copier) checkCopiesSurvive(crash func()) {
	t, inbox := c.t, new(mqtttest.Inbox)
	count := testutil.Size(t, 300, 3000)
	sink := mqtttest.ConnectAsync(t, c.TCP, "sink", inbox, c.asApp, mqtttest.Persistent)
	testutil.Must(t, sink.Subscribe(2, target+"#"))
	sink.Disconnect() // so that the crash cannot repeat a delivery to the sink

	// The rate limit keeps the bridge behind the publisher.
	c.set("bridge.copy.maxPublishRate=100")
	c.reload()
	app := mqtttest.ConnectAsync(t, c.TCP, "app", new(mqtttest.Inbox), c.asApp)
	var results []<-chan mqtttest.Result
	for i := range count {
		for _, qos := range []byte{1, 2} {
			results = append(results, app.Send(&mqtt.Publish{Topic: fmt.Append(nil, source, qos), Payload: fmt.Append(nil, i), QoS: qos}))
		}
		for ; len(results) > 0 && (len(results) > 20 || i == count-1); results = results[1:] {
			testutil.Must(t, mqtttest.Wait(results[0], "publish"))
		}
	}
	c.set("bridge.copy.maxPublishRate")
	crash()
	c.awaitConnected()
	crash()

	mqtttest.ConnectAsync(t, c.TCP, "sink", inbox, c.asApp, mqtttest.Persistent)
	last := strconv.Itoa(count - 1)
	testutil.Eventually(t, "the last copies arrive", func() bool {
		latest := inbox.Latest()
		return latest[target+"1"] == last && latest[target+"2"] == last
	}, inbox.State)
	next := map[byte]int{}
	for _, d := range inbox.Deliveries() {
		n, err := strconv.Atoi(d.Payload)
		testutil.Must(t, err)
		if n > next[d.QoS] || (n < next[d.QoS] && d.QoS == 2) {
			t.Fatalf("got message %d at QoS %d, want %d", n, d.QoS, next[d.QoS])
		}
		next[d.QoS] = max(next[d.QoS], n+1)
	}
	t.Logf("%d QoS 1 messages were copied twice", inbox.Len()-2*count)
}
