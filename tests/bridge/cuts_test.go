//go:build mosquitto || long

package bridge_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// startMosquitto starts mosquitto with its default limits.
func startMosquitto(t *testing.T) string {
	return broker.Start(t, broker.Options{Kind: broker.Mosquitto, Conf: []string{"max_queued_messages 1000"}}).TCP
}

// crossing is a stream of messages through a link that is cut every period packets on average.
type crossing struct {
	version, direction string
	qos                byte
	count, period      int
}

// name is also a valid client ID and topic level.
func (c crossing) name() string {
	return fmt.Sprint("v", strings.ReplaceAll(c.version, ".", ""), c.direction, c.qos)
}

// run returns how often the remote broker has sent a message again after releasing it.
func (c crossing) run(t *testing.T, remote string) (republished int) {
	t.Run(fmt.Sprintf("%s %s QoS %d", c.version, c.direction, c.qos), func(t *testing.T) {
		link := startBadLink(t, remote, c.period)
		// A new MQTT 3.1 bridge releases all packet IDs, which would take hundreds of connections.
		sweeps := c.version == "3.1" && c.qos == 2 && c.direction != "in"
		if sweeps {
			link.repair()
		}
		e := startEdge(t, broker.Options{NoRace: true, Set: []string{"flushDiskType=ASYNC_FLUSH"}}, link.addr, "clientId="+c.name(),
			"protocolVersion="+c.version, "reconnectMin=10ms", fmt.Sprintf("topics=%s/# %s %d", c.name(), c.direction, c.qos))
		testutil.Eventually(t, "the bridge has subscribed", func() bool { return e.status().State == "connected" }, e.describe)
		if sweeps {
			testutil.Eventually(t, "the packet IDs are released", link.remote.swept.Load, e.describe)
			link.cutAtRandom(c.period, 0)
		}
		var flows []*flow
		if c.direction != "in" {
			flows = append(flows, c.startFlow(t, "out", e.TCP, remote))
		}
		if c.direction != "out" {
			flows = append(flows, c.startFlow(t, "in", remote, e.TCP))
		}
		// mosquitto queues 1,000 messages for a client, and discards the rest.
		const step = 400
		for sent := 0; sent < c.count; sent += step {
			for _, f := range flows {
				f.publish(t, sent, min(sent+step, c.count))
			}
			for _, f := range flows {
				f.await(t, min(sent+step, c.count), e.describe)
			}
			// A QoS 2 message has arrived long before it leaves that queue.
			testutil.Eventually(t, "the exchanges end", func() bool { return link.remote.countOpen() < step/2 }, e.describe)
		}
		cuts := link.repair()
		testutil.Eventually(t, "the bridge is done",
			func() bool { return e.status().Lag == 0 && e.status().State == "connected" }, e.describe)
		for _, f := range flows {
			f.publish(t, c.count, c.count+1) // any duplicates arrive before this one
			f.await(t, c.count+1, e.describe)
			duplicates := f.inbox.Len() - c.count - 1
			excused := link.remote.countRepublished(f.topic)
			t.Logf("%s: %d messages, %d cuts, %d duplicates, %d sent again after PUBREL", f.topic, c.count, cuts, duplicates, excused)
			republished += excused
			if c.qos == 2 && duplicates > excused {
				t.Errorf("QoS 2 messages arrived twice")
			}
		}
		if s := e.status(); s.Dropped != 0 || cuts == 0 {
			t.Errorf("after %d cuts, the bridge is %+v", cuts, s)
		}
	})
	return republished
}

type flow struct {
	topic     string
	qos       byte
	publisher *mqtttest.Async
	inbox     mqtttest.Inbox
	counted   int
	seen      map[string]bool
}

func (c crossing) startFlow(t *testing.T, way, from, to string) *flow {
	f := &flow{topic: c.name() + "/" + way, qos: c.qos, seen: map[string]bool{}}
	testutil.Must(t, mqtttest.ConnectAsync(t, to, c.name()+way+"sub", &f.inbox, mqtttest.V311).Subscribe(c.qos, f.topic))
	f.publisher = mqtttest.ConnectAsync(t, from, c.name()+way+"pub", new(mqtttest.Inbox), mqtttest.V311)
	return f
}

func (f *flow) publish(t *testing.T, from, to int) {
	const window = 10
	var pending []<-chan mqtttest.Result
	for n := from; n < to || len(pending) > 0; {
		if n < to && len(pending) < window {
			pending = append(pending, f.publisher.Send(&mqtt.Publish{Topic: []byte(f.topic), QoS: f.qos, Payload: []byte(strconv.Itoa(n))}))
			n++
			continue
		}
		testutil.Must(t, mqtttest.Wait(pending[0], "publish"))
		pending = pending[1:]
	}
}

// await waits for count different messages. The timeout applies to a lack of progress.
func (f *flow) await(t *testing.T, count int, state func() string) {
	t.Helper()
	for len(f.seen) < count {
		testutil.Eventually(t, "more messages arrive on "+f.topic, func() bool { return f.inbox.Len() > f.counted }, state,
			func() string { return fmt.Sprintf("%d of %d have arrived", len(f.seen), count) })
		for _, d := range f.inbox.Deliveries()[f.counted:] {
			f.seen[d.Payload] = true
			f.counted++
		}
	}
}

func TestCutsWithMosquitto(t *testing.T) {
	t.Parallel()
	remote := startMosquitto(t)
	crossing{"3.1.1", "both", 2, 400, 300}.run(t, remote)
	crossing{"5", "both", 1, 400, 300}.run(t, remote)
}
