package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/load"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
)

// scenario is one benchmark workload.
type scenario struct {
	name  string
	title string
	about string
	unit  unit
	extra []metric // further figures that get a ratio and a row in the overview

	latency bool // show the latency column
	ackOnly bool // that column shows acknowledgments instead of deliveries
	tls     bool
	shared  bool // it needs shared subscriptions
	stores  int  // bytes per delivery, if the result is to be compared with the disk's rate
	run     func(b *bench, p *peer.Process) (*outcome, error)
	// atRest, if set, replaces run. It selects the result from an observation of the idle broker.
	atRest func(*outcome) float64
}

// Sizes of the scenarios.
const (
	payload = 128
	// credit0 limits the total number of QoS 0 messages in flight. Without flow control, the
	// benchmark would only show when each broker starts to drop messages, not the throughput that
	// it can sustain.
	credit0 = 1024
	window  = 256  // unacknowledged QoS 1 or 2 messages per publisher
	credit1 = 4096 // undelivered QoS 1 or 2 messages in total

	fanOut       = 1000
	fanOutCredit = 32
	fanIn        = 50
	fanInWindow  = 10
	filters      = 20_000
	filterConns  = 20
	retained     = 10_000
	offline      = 60_000 // mochi queues at most 65,535
	idleConns    = 5_000
	rate0        = 20_000
	rate1        = 2_000
)

// runsOn reports whether the scenario is measured on a kind of broker.
func (s scenario) runsOn(k peer.Kind) bool {
	return (!k.NoGroups || !s.shared) && (k.Only == nil || slices.Contains(k.Only, s.name))
}

func scenarios() []scenario {
	all := []scenario{}
	for qos := range byte(3) {
		for _, n := range []int{1, 4} {
			all = append(all, pairScenario(qos, n))
		}
	}
	all = append(all,
		scenario{
			name: "fanout", title: "Fan-out 1 to 1,000, QoS 0", unit: perSecond, run: fanOutRun,
			about: fmt.Sprintf("One publisher sends to %d subscribers of its topic, with at most %d messages in flight.",
				fanOut, fanOutCredit),
		},
		fanInScenario(0), fanInScenario(1), smallWindowFanInScenario(),
		scenario{
			name: "filters", title: "20,000 filters, QoS 0", unit: perSecond, run: filtersRun,
			about: fmt.Sprintf(
				"%d filters are spread over %d connections, and every tenth filter has a wildcard. "+
					"One publisher sends to %d topics in turn, each of which matches one filter.",
				filters, filterConns, filters),
		},
		scenario{
			name: "retained", title: "Retained replay", unit: perSecond, run: retainedRun,
			about: fmt.Sprintf(
				"New clients subscribe to all %d retained messages at QoS 0, one after another. "+
					"The rate is measured from SUBSCRIBE to the last message.", retained),
		},
		scenario{
			name: "store-retained", title: "Storing retained messages, QoS 1", unit: unit{name: "messages/s"},
			run: storeRetainedRun,
			about: fmt.Sprintf(
				"One publisher sends a retained message to each of %d new topics, with at most %d unacknowledged. "+
					"The rate is measured up to the last PUBACK.", retained, window),
		},
		scenario{
			name: "offline", title: "Offline drain, QoS 1", unit: perSecond, run: offlineRun,
			about: fmt.Sprintf(
				"%d messages are published while the client of a persistent session is offline. "+
					"The rate is measured from its CONNECT to the last message.", offline),
		},
		scenario{
			name: "puback", title: "PUBACK latency, one QoS 1 message at a time", unit: costUnit("PUBACK p50 µs"),
			latency: true, ackOnly: true, run: pubackRun,
			about: "One publisher sends to one subscriber, and waits until each message is acknowledged and delivered before " +
				"it sends the next. The result is the median time from PUBLISH to PUBACK.",
		},
		rateScenario(0, rate0), rateScenario(1, rate1),
	)
	light := []scenario{lightScenario(20), lightScenario(200)}
	return slices.Concat(restScenarios(), light, deviceScenarios(), all, suiteScenarios(), footprintScenarios(), connectScenarios())
}

func pairs(n int) (pubs []load.Publisher, subs []load.Subscriber) {
	for i := range n {
		topic := fmt.Sprintf("bench/%d/state", i)
		pubs = append(pubs, load.Publisher{Topics: []string{topic}})
		subs = append(subs, load.Subscriber{Filters: []string{topic}, First: i, Streams: 1})
	}
	return pubs, subs
}

func pairScenario(qos byte, n int) scenario {
	title := map[int]string{1: "one to one", 4: "4 to 4"}[n]
	about := fmt.Sprintf("At most %d messages are in flight.", credit0)
	if qos > 0 {
		about = fmt.Sprintf("Each publisher has at most %d unacknowledged messages.", window)
	}
	if n > 1 {
		about = fmt.Sprintf("%d publishers each have their own topic and subscriber. ", n) + about
	}
	return scenario{
		name: fmt.Sprintf("qos%d-%dto%d", qos, n, n), title: fmt.Sprintf("QoS %d, %s", qos, title), about: about,
		unit: perSecond,
		run: func(b *bench, p *peer.Process) (*outcome, error) {
			pubs, subs := pairs(n)
			return b.run(p, withDefaultWindows(load.Spec{QoS: qos, Publishers: pubs, Subscribers: subs}))
		},
	}
}

// withDefaultWindows returns a copy of the spec with the default flow control limits for its QoS.
func withDefaultWindows(s load.Spec) load.Spec {
	s.Window, s.Credit = window, credit1
	if s.QoS == 0 {
		s.Credit = credit0
	}
	return s
}

func fanOutRun(b *bench, p *peer.Process) (*outcome, error) { return fanOutTo(b, p, fanOut) }

func fanInScenario(qos byte) scenario {
	return scenario{
		name: fmt.Sprintf("fanin-qos%d", qos), title: fmt.Sprintf("Fan-in 50 to 1, QoS %d", qos), unit: perSecond,
		about: fmt.Sprintf(
			"%d publishers each have their own topic, and one subscriber receives them all through a wildcard. "+
				"At most %d messages are in flight in total.", fanIn, credit0),
		run: fanInRun(qos, window),
	}
}

// smallWindowFanInScenario is limited by each publisher's window rather than by the deliveries.
func smallWindowFanInScenario() scenario {
	return scenario{
		name: "fanin-window", title: fmt.Sprintf("Fan-in 50 to 1, %d in flight each, QoS 1", fanInWindow), unit: perSecond,
		about: fmt.Sprintf("Like the fan-in above, but each publisher has at most %d unacknowledged messages.", fanInWindow),
		run:   fanInRun(1, fanInWindow),
	}
}

func fanInRun(qos byte, window int) func(*bench, *peer.Process) (*outcome, error) {
	return func(b *bench, p *peer.Process) (*outcome, error) {
		s := load.Spec{
			QoS: qos, Window: window, Credit: credit0,
			Subscribers: []load.Subscriber{{Filters: []string{"bench/+/state"}, Streams: fanIn}},
		}
		s.Publishers, _ = pairs(fanIn)
		return b.run(p, s)
	}
}

func filtersRun(b *bench, p *peer.Process) (*outcome, error) {
	s := withDefaultWindows(load.Spec{})
	per := filters / filterConns
	var topics []string
	for c := range filterConns {
		sub := load.Subscriber{First: c * per, Streams: per}
		for i := range per {
			topic := fmt.Sprintf("site/%d/device/%d/state", c, i)
			topics = append(topics, topic)
			if i%10 == 0 {
				topic = fmt.Sprintf("site/%d/device/%d/+", c, i)
			}
			sub.Filters = append(sub.Filters, topic)
		}
		s.Subscribers = append(s.Subscribers, sub)
	}
	s.Publishers = []load.Publisher{{Topics: topics}}
	return b.run(p, s)
}

func retainedRun(b *bench, p *peer.Process) (*outcome, error) { return replayRun(b, p, retained) }

// replayRun publishes n retained messages and measures how fast a new client receives all of them.
func replayRun(b *bench, p *peer.Process, n int) (*outcome, error) {
	if err := b.retain(p, n); err != nil {
		return nil, err
	}
	fetch := load.Spec{Subscribers: []load.Subscriber{{Filters: []string{"keep/#"}, Streams: n}}, Expect: n}
	return b.fetch(p, fetch)
}

// retainSpec is the workload that publishes n retained messages under keep/.
func retainSpec(n int) load.Spec {
	topics := make([]string, n)
	for i := range topics {
		topics[i] = fmt.Sprintf("keep/%d/state", i)
	}
	return load.Spec{QoS: 1, Retain: true, Publishers: []load.Publisher{{Topics: topics}}, Window: window, Total: n}
}

func storeRetainedRun(b *bench, p *peer.Process) (*outcome, error) {
	s := retainSpec(retained)
	s.Addr, s.Payload = p.Addr, payload
	return b.load(b.meter(p), s, func(r *load.Result) uint64 { return r.Acked })
}

func (b *bench) retain(p *peer.Process, n int) error {
	if err := b.publish(p, retainSpec(n)); err != nil {
		return fmt.Errorf("publish retained messages: %w", err)
	}
	return nil
}

func offlineRun(b *bench, p *peer.Process) (*outcome, error) {
	c, _, err := load.Dial(p.Addr, "away", false)
	if err != nil {
		return nil, err
	}
	if err := c.Subscribe(1, []string{"away/#"}); err != nil {
		return nil, err
	}
	c.Disconnect()
	var topics []string
	for i := range 10 {
		topics = append(topics, fmt.Sprintf("away/%d", i))
	}
	err = b.publish(p, load.Spec{QoS: 1, Publishers: []load.Publisher{{Topics: topics}}, Window: window, Total: offline})
	if err != nil {
		return nil, fmt.Errorf("publish while the client is offline: %w", err)
	}
	b.once = true // a second fetch would find no messages
	return b.fetch(p, load.Spec{QoS: 1, Subscribers: []load.Subscriber{{Session: "away", Streams: len(topics)}}, Expect: offline})
}

func pubackRun(b *bench, p *peer.Process) (*outcome, error) {
	pubs, subs := pairs(1)
	o, err := b.run(p, load.Spec{QoS: 1, Publishers: pubs, Subscribers: subs, Window: 1, Credit: 1})
	if o != nil {
		o.value = float64(o.ack.Quantile(0.5)) / float64(time.Microsecond)
		if o.value == 0 {
			return nil, errNoProgress
		}
	}
	return o, err
}

func rateScenario(qos byte, rate int) scenario {
	return scenario{
		name: fmt.Sprintf("rate-qos%d", qos), title: fmt.Sprintf("Latency at %d messages/s, QoS %d", rate, qos),
		unit: costUnit("delivery p99 µs"), latency: true,
		about: fmt.Sprintf("4 publishers send to 4 subscribers on a fixed schedule of %d messages/s in total.", rate),
		run: func(b *bench, p *peer.Process) (*outcome, error) {
			pubs, subs := pairs(4)
			o, err := b.run(p, load.Spec{QoS: qos, Publishers: pubs, Subscribers: subs, Window: 16384, Rate: float64(rate)})
			if o != nil {
				o.missedRate = o.value < 0.98*float64(rate)
				o.value = float64(o.latency.Quantile(0.99)) / float64(time.Microsecond)
			}
			return o, err
		},
	}
}
