package main

import (
	"cmp"
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/load"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
)

// Sizes in the basic set of the Open MQTT Benchmark Suite, https://github.com/emqx/mqttbs.
const (
	suitePayload     = 16
	suiteClients     = 10_000
	suiteConnectRate = 100
	suiteFanOut      = 1000
)

// suiteScenarios returns the suite's basic set. Its runs last 30 minutes, and ours a few seconds.
func suiteScenarios() []scenario {
	about := func(name, load string) string {
		return fmt.Sprintf("`%s` of the [Open MQTT Benchmark Suite](https://github.com/emqx/mqttbs). %s", name, load)
	}
	const each = " one QoS 1 message of 16 bytes per second"
	all := []scenario{
		{
			name: "mqttbs-conn", title: "mqttbs: 10,000 connections", unit: costUnit("CONNACK p90 µs"), ackOnly: true, run: suiteConnects,
			about: about("singlenode-conn-tcp-10K-100",
				"Clients connect at 100 per second and stay connected. Only the last of the 10,000 are measured, "+
					"and the others connect faster."),
		},
		{
			name: "mqttbs-fanout", title: "mqttbs: fan-out", run: suiteRun(suiteFanOutClients),
			about: about("fanout-1-1K-1-1K", "One publisher sends"+each+" to 1,000 subscribers."),
		},
		{
			name: "mqttbs-p2p", title: "mqttbs: point to point", run: suiteRun(devicePairs),
			about: about("p2p-1K-1K-1K-1K", "1,000 publishers each send"+each+" to their own subscriber."),
		},
		{
			name: "mqttbs-shared", title: "mqttbs: shared subscription", shared: true, run: suiteRun(deviceGroup),
			about: about("sharedsub-1K-5-1K-1K", "1,000 publishers each send"+each+" to a group of 5."),
		},
	}
	for i := range all {
		all[i].unit, all[i].latency = cmp.Or(all[i].unit, costUnit("delivery p90 µs")), true
	}
	return all
}

// suiteTime returns the measurement time. It is long enough for each publisher to send.
func (b *bench) suiteTime() time.Duration { return max(2*b.measure, time.Second) }

func suiteFanOutClients() ([]load.Publisher, []load.Subscriber) {
	pubs, subs := pairs(1)
	for len(subs) < suiteFanOut {
		subs = append(subs, subs[0])
	}
	return pubs, subs
}

func suiteRun(clients func() ([]load.Publisher, []load.Subscriber)) func(*bench, *peer.Process) (*outcome, error) {
	return func(b *bench, p *peer.Process) (*outcome, error) {
		pubs, subs := clients()
		o, err := b.run(p, load.Spec{
			QoS: 1, Payload: suitePayload, Publishers: pubs, Subscribers: subs, Window: 32, Rate: float64(len(pubs)),
			Unbatched: true, Measure: b.suiteTime(),
		})
		if o != nil {
			o.value = quantile(latencyOf, 0.9)(o)
		}
		return o, err
	}
}

func suiteConnects(b *bench, p *peer.Process) (*outcome, error) {
	ids := clientIDs(b.size(suiteClients))
	early := max(len(ids)-int(b.suiteTime().Seconds()*suiteConnectRate), 0)
	s := load.Connects{Addr: p.Addr, Clients: ids[:early], Clean: true, MaxPending: setupConcurrency, Timeout: connectTimeout}
	connected, err := load.Connect(s)
	if err != nil {
		return nil, err
	}
	defer connected.Close()
	s.Clients, s.Rate = ids[early:], suiteConnectRate
	o, err := b.connect(b.meter(p), s, (*load.Connected).Close)
	if o != nil {
		o.value = quantile(ackOf, 0.9)(o)
		o.faults.Add(connected.Faults)
	}
	return o, err
}
