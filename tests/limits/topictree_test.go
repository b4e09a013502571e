//go:build long

package limits

import (
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// flood is a stream of encoded PUBLISH packets, followed by a PINGREQ.
type flood struct {
	packets       []byte
	responseBytes int64
}

// newFlood spreads the given number of 64-byte messages evenly over the topics, in random order.
func newFlood(messages, topics int, qos byte, seed uint64) *flood {
	const pingrespBytes, pubackBytes = 2, 4
	f := &flood{responseBytes: pingrespBytes + int64(qos)*pubackBytes*int64(messages)}
	p := mqtt.Publish{QoS: qos, Payload: make([]byte, 64)}
	for i, n := range rand.New(rand.NewPCG(seed, 0)).Perm(messages) {
		p.Topic, p.PacketID = fmt.Appendf(p.Topic[:0], "fleet/device-%d/state", n%topics), uint16(qos)*uint16(i%65535+1)
		f.packets = p.Append(f.packets, mqtt.V311)
	}
	f.packets = mqtt.AppendPingreq(f.packets)
	return f
}

// send returns once the broker has processed the whole flood.
func (f *flood) send(t testing.TB, addr string) {
	t.Helper()
	conn, _, err := mqtttest.Open(addr, mqtttest.Hello("flood", mqtttest.V311))
	testutil.Must(t, err)
	defer conn.Close()
	testutil.Must(t, conn.Net().SetDeadline(time.Now().Add(5*time.Minute)))
	written := make(chan error, 1)
	go func() { _, err := conn.Net().Write(f.packets); written <- err }()
	_, err = io.CopyN(io.Discard, conn.Net(), f.responseBytes)
	testutil.Must(t, err)
	testutil.Must(t, <-written)
}

// With a large memoryLimit and 15,000 clients, the tree holds a million topics. The test logs how
// long each query takes.
func TestMillionTopics(t *testing.T) {
	const topics = 1_000_000
	console := porttest.Addr(t)
	b := broker.Start(t, broker.Options{NoRace: true, Set: []string{broker.ConsoleAt(console), "memoryLimit=8GB"}})
	connectIdle(t, b.TCP, idleCount(t), false, 0)
	newFlood(topics, topics, 0, 1).send(t, b.TCP)
	for path, want := range map[string]int64{
		"/topics?prefix=fleet/": topics, "/topics?prefix=fleet/&after=device-500000": topics, "/topics?prefix=fleet/device-7/": 1,
		"/topics/search?text=ICE-4711": 111, "/topics/search?text=state+fleet": topics,
	} {
		var got struct {
			Total  int64
			Totals struct{ Topics int64 }
		}
		var times []time.Duration
		for range 5 {
			began := time.Now()
			answer := broker.MustCall(t, console, http.MethodGet, path, "")
			times = append(times, time.Since(began).Round(time.Millisecond))
			testutil.Must(t, json.Unmarshal([]byte(answer), &got))
		}
		t.Logf("%s: %v", path, times)
		if got.Total+got.Totals.Topics != want {
			t.Errorf("%s: %+v, want %d topics", path, got, want)
		}
	}
}

// BenchmarkTopicTreeCost compares the throughput of a broker that keeps the topic tree with that of
// one that does not. Each iteration sends a million messages to both, and the result is the median
// loss. Run it on a quiet machine:
//
//	go test -tags long ./tests/limits -run - -bench TopicTreeCost -benchtime 21x
func BenchmarkTopicTreeCost(b *testing.B) {
	const messages = 1_000_000
	for _, topics := range []int{100, messages} {
		for qos := range byte(2) {
			b.Run(fmt.Sprintf("topics=%d/qos=%d", topics, qos), func(b *testing.B) {
				brokers := [2]string{startDrained(b, "maxTopicTreeBytes=0"), startDrained(b)}
				warmUp, f := newFlood(messages, topics, qos, 1), newFlood(messages, topics, qos, 2)
				for _, addr := range brokers {
					warmUp.send(b, addr)
				}
				var rates [2][]float64
				var losses []float64
				for round := 0; b.Loop(); round++ {
					for _, i := range [...]int{round % 2, 1 - round%2} {
						began := time.Now()
						f.send(b, brokers[i])
						rates[i] = append(rates[i], messages/time.Since(began).Seconds())
					}
					losses = append(losses, 100*(1-rates[1][round]/rates[0][round]))
				}
				for unit, values := range map[string][]float64{"msg/s-off": rates[0], "msg/s-on": rates[1], "%loss": losses} {
					slices.Sort(values)
					b.ReportMetric(values[len(values)/2], unit)
				}
			})
		}
	}
}

// startDrained starts a broker with one subscriber that reads all messages, and returns the
// broker's address.
func startDrained(b *testing.B, set ...string) string {
	addr := broker.Start(b, broker.Options{NoRace: true, Set: set}).TCP
	conn, _, err := mqtttest.Open(addr, mqtttest.Hello("drain", mqtttest.V311))
	testutil.Must(b, err)
	_, err = mqtttest.Call[mqtt.Suback](conn, mqtttest.Subscription(1, 0, "fleet/#"))
	testutil.Must(b, err)
	testutil.Must(b, conn.Net().SetDeadline(time.Time{}))
	b.Cleanup(func() { _ = conn.Close() })
	go func() { _, _ = io.Copy(io.Discard, conn.Net()) }() // ends when the connection is closed
	return addr
}
