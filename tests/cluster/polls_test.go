//go:build long

package cluster

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/relay"
)

// This file measures the costs under "Missed long polls" in docs/performance/rocketmq.md.

// connectPair returns a function that sends a message from one client to another, and returns the
// time from its acknowledgment to its delivery.
func connectPair(t *testing.T, b *broker.Broker, topic string) (exchange func() time.Duration) {
	writer, reader := mqtttest.Connect(t, b.TCP, mqtttest.Hello("w-"+topic)), mqtttest.Connect(t, b.TCP, mqtttest.Hello("r-"+topic))
	reader.Subscribe(topic, 1)
	exchange = func() time.Duration {
		writer.Publish(topic, "x", 1)
		began := time.Now()
		reader.ReceiveMessage(topic, "x", 1)
		return time.Since(began)
	}
	exchange() // creates the topic
	return exchange
}

// Each pair has a RocketMQ topic to itself, so no other message wakes a poll that has missed one.
func TestBackToBackDeliveries(t *testing.T) {
	const pairs, deliveries = 5, 100_000
	o := nodeOptions(rocketmqtest.Shared(t), nil)
	o.NoRace = true
	b := broker.Start(t, o)

	times := make([]time.Duration, deliveries)
	var wg sync.WaitGroup
	for pair := range pairs {
		exchange := connectPair(t, b, fmt.Sprint("backtoback", pair))
		wg.Go(func() {
			for i := pair; i < deliveries; i += pairs {
				times[i] = exchange()
			}
		})
	}
	wg.Wait()

	slices.Sort(times)
	quick, _ := slices.BinarySearch(times, 90*time.Millisecond)
	t.Logf("median %v; %d took over 90 ms; the slowest took %v", times[deliveries/2], deliveries-quick, times[deliveries-5:])
}

func TestCostOfPollChecks(t *testing.T) {
	const pairs, interval = 200, 200 * time.Millisecond
	c := rocketmqtest.Shared(t)
	r, o := relay.New(t, c), nodeOptions(c, nil)
	o.NoRace, o.Namesrv = true, r.Namesrv
	b := broker.Start(t, o)
	var exchanges []func() time.Duration
	for i := range pairs {
		exchanges = append(exchanges, connectPair(t, b, fmt.Sprint("checked/", i)))
	}
	measure := func(name string, load func(start time.Time)) {
		r.TakeTraffic()
		start := time.Now()
		load(start)
		all, _ := r.TakeTraffic()
		t.Logf("%s, for %v: %+v", name, time.Since(start), all)
		if all.Ends > all.Pulls {
			t.Error("there were more checks than polls")
		}
	}

	measure("1,000 messages per second", func(start time.Time) {
		var wg sync.WaitGroup
		for i, exchange := range exchanges {
			wg.Go(func() {
				for at := time.Duration(i) * interval / pairs; at < 20*time.Second; at += interval {
					testutil.WaitUntil(start.Add(at))
					exchange()
				}
			})
		}
		wg.Wait()
	})
	measure("idle", func(start time.Time) { testutil.WaitUntil(start.Add(time.Minute)) })
}
