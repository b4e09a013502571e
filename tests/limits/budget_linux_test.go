//go:build slow || long

package limits

import (
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// load is a workload that checks that every acknowledged message arrives. Its publishers are done
// when it calls published, and its subscribers begin to read when that call returns.
type load struct {
	name string
	run  func(t *testing.T, addr string, published func()) error
}

var loads = []load{
	{"storm", func(t *testing.T, addr string, published func()) error {
		f := newFleet(t, addr, "storm", testutil.Size(t, 1000, 10_000))
		for i := range f.devices {
			d := &f.devices[i]
			d.hello.HasWill, d.hello.Will = true, mqtt.Will{Topic: []byte(d.topic + "/status"), Payload: []byte("offline"), QoS: 1}
		}
		defer published()
		return f.storm()
	}},
	{"subscribers that stop reading", func(t *testing.T, addr string, published func()) error {
		return stall(newFleet(t, addr, "stalled", testutil.Size(t, 10, 200)), 4, 500, 3000, published)
	}},
	{"large messages", func(t *testing.T, addr string, published func()) error {
		f := newFleet(t, addr, "large", testutil.Size(t, 30, 200))
		return stall(f, len(f.devices), 2, 1_000_000, published)
	}},
	{"topics", func(t *testing.T, addr string, published func()) error {
		return manyTopics(addr, testutil.Size(t, 30_000, 1_000_000), published)
	}},
}

// stall sends messages to devices that are connected but do not read.
func stall(f *fleet, publishers, messages, size int, published func()) error {
	err := f.join()
	if err == nil {
		err = f.send(publishers, 0, messages-1, size)
	}
	published()
	if err != nil {
		return err
	}
	return f.receive(messages - 1)
}

// manyTopics publishes one message to each of many topics, for a subscriber that is offline.
func manyTopics(addr string, topics int, published func()) error {
	topic := func(i int) string { return fmt.Sprintf("topics/device-%d/state", i) }
	archive := makePersistent(hello(mqtt.V5, "archive"))
	c, _, err := openPatiently(addr, archive)
	if err == nil {
		err = subscribeTo(c, "topics/#", 1)
		_ = c.Close()
	}
	if err == nil {
		err = publishAll(addr, "to-topics", func(yield func(string, []byte) bool) {
			for i := range topics {
				payload := make([]byte, 64)
				binary.BigEndian.PutUint32(payload, uint32(i))
				if !yield(topic(i), payload) {
					return
				}
			}
		})
	}
	published()
	if err != nil {
		return err
	}
	c, _, err = openPatiently(addr, archive)
	if err != nil {
		return err
	}
	defer c.Close()
	var acks []wire.Packet
	received := make([]bool, topics) // on RocketMQ, different topics have no common order
	for missing := topics; missing > 0; {
		m, err := mqtttest.Read[mqtt.Publish](c)
		if err != nil {
			return fmt.Errorf("%d messages are missing: %w", missing, err)
		}
		i := int(binary.BigEndian.Uint32(m.Payload))
		if i >= topics || string(m.Topic) != topic(i) {
			return fmt.Errorf("message %d arrived on %s", i, m.Topic)
		}
		if !received[i] {
			received[i] = true
			missing--
		}
		acks = append(acks, &mqtt.Ack{Type: mqtt.PUBACK, PacketID: m.PacketID})
		if c.Buffered() == 0 || len(acks) == 100 {
			if err := c.Send(acks...); err != nil {
				return err
			}
			acks = acks[:0]
		}
	}
	return nil
}

// The peak of resident memory stays below memoryLimit under each load, and under all of them
// together. With TEST_ROCKETMQTT_NAMESRV, the test runs on that RocketMQ.
func TestMemoryLimit(t *testing.T) {
	if testutil.Long {
		for _, l := range loads {
			t.Run(l.name, func(t *testing.T) { checkMemoryLimit(t, l) })
		}
	}
	t.Run("together", func(t *testing.T) { checkMemoryLimit(t, loads...) })
}

func checkMemoryLimit(t *testing.T, loads ...load) {
	limit := int64(64 * mib)
	if testutil.Long {
		limit = 128 * mib
	}
	var set []string
	if os.Getenv(broker.NamesrvEnv) != "" {
		limit *= 2
		set = []string{
			"enableMetaModule=true", "systemTopicPrefix=MQTT_SYS_" + rand.Text()[:8] + "_", "staticFirstTopics=storm,stalled,large,topics",
		}
	}
	b := start(t, append(set, fmt.Sprint("memoryLimit=", limit))...)
	var publishing, all sync.WaitGroup
	publishing.Add(len(loads))
	began := time.Now()
	for _, l := range loads {
		all.Go(func() {
			err := l.run(t, b.TCP, func() {
				t.Logf("%s: published after %s", l.name, time.Since(began).Round(time.Second))
				publishing.Done()
				publishing.Wait()
			})
			t.Logf("%s: ended after %s", l.name, time.Since(began).Round(time.Second))
			if err != nil {
				t.Errorf("%s: %v", l.name, err)
			}
		})
	}
	all.Wait()
	peak, err := b.PeakRSS()
	testutil.Must(t, err)
	t.Logf("peak: %d MiB of %d, CPU time: %s", peak/mib, limit/mib, cpuTime(t, b))
	if peak >= limit {
		t.Errorf("resident memory reached %d KiB, and memoryLimit is %d", peak/kib, limit/kib)
	}
}

// The budget sets aside less than the whole program, so the code of the startup must not stay.
func TestStartupCodeIsReleased(t *testing.T) {
	b := start(t)
	testutil.Eventually(t, "at most 20 MiB of the program are resident", func() bool {
		total, err := b.RSS()
		testutil.Must(t, err)
		anonymous, err := b.AnonymousRSS()
		testutil.Must(t, err)
		return total-anonymous <= 20*mib
	})
	c := mqtttest.Connect(t, b.TCP, hello(mqtt.V5, "after"))
	c.Subscribe("after", 1)
	testutil.Must(t, echo(c.Conn, "after"))
}

// A broker that runs out of memory refuses new clients and says so, serves those that it has, and
// recovers when they leave.
func TestMemoryRunsOut(t *testing.T) {
	const limit = 64 * mib
	b := start(t, fmt.Sprint("memoryLimit=", limit))
	first := mqtttest.Connect(t, b.TCP, hello(mqtt.V5, "first"))
	first.Subscribe("first", 1)
	padding := strings.Repeat("x", 8*kib)
	var conns []*wire.Conn
	for i := 0; ; i++ {
		c, _, err := mqtttest.Open(b.TCP, hello(mqtt.V5, ""))
		if mqtttest.IsClosed(err) {
			break
		}
		testutil.Must(t, err)
		defer c.Close()
		conns = append(conns, c)
		_, err = mqtttest.Call[mqtt.Suback](c, mqtttest.Subscription(1, 1,
			fmt.Sprint("fill/a", i, padding), fmt.Sprint("fill/b", i, padding), fmt.Sprint("fill/c", i, padding)))
		testutil.Must(t, err)
	}
	testutil.Must(t, echo(first.Conn, "first"))
	testutil.Eventually(t, "the log names the limit", func() bool { return strings.Contains(b.Log(), "key=memoryLimit") })
	if status := b.Diagnose("status"); !strings.Contains(status, "memoryLimit") {
		t.Errorf("the status does not report the shortage:\n%s", status)
	}
	for _, c := range conns {
		_ = c.Close()
	}
	c, _, err := openPatiently(b.TCP, hello(mqtt.V5, ""))
	testutil.Must(t, err)
	_ = c.Close()
	peak, err := b.PeakRSS()
	testutil.Must(t, err)
	t.Logf("%d clients, peak: %d MiB", len(conns), peak/mib)
	if peak >= limit {
		t.Errorf("resident memory reached %d KiB, and memoryLimit is %d", peak/kib, limit/kib)
	}
}
