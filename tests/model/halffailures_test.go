package model

import (
	"cmp"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
)

// addHalfFailures inserts faults of single RocketMQ brokers into a script. It uses
// queueFailover=never, so that the order of messages has no exception.
func (g *generator) addHalfFailures() {
	if !g.enabled["rocketmq"] {
		g.enabled["half-failures"] = false
		return
	}
	steps, broken := g.script, false
	g.script = nil
	for _, s := range steps {
		if s.verb() == "world" {
			s = append(slices.Clip(s), "spread", "pinned")
		}
		g.script = append(g.script, s)
		if s.declares() || !g.chance(10) {
			continue
		}
		broken = !broken
		if broken {
			g.add(g.pick("break-slave", "break-writes", "break-path", "break-path node=1", "promote"), g.maybe(50, "broker=1"))
		} else {
			g.add("repair")
		}
		g.add("wait", g.maybe(60, "for=", 2, 7, 12))
	}
}

// breakBroker performs the steps that concern one RocketMQ broker.
func (b *broker) breakBroker(s step) {
	if !b.clustered {
		b.w.skip("the broker is standalone")
		return
	}
	target := b.rocketmq.broker(s)
	switch s.verb() {
	case "break-slave":
		target.LoseSlave(cmp.Or(s.seconds("for"), 3*time.Second))
		b.repairs = append(b.repairs, b.w.record(&b.faults, &b.brokerFaults), target.Repair)
	case "break-writes":
		target.FillDisk()
		b.repairs = append(b.repairs, b.beginOutage(), b.w.record(&b.brokerFaults), target.Repair)
	case "break-path":
		b.repairs = append(b.repairs, b.node(s).host.Cut(target.Server.Addr()), b.w.record(&b.brokerFaults))
		b.node(s).noteImpairment(s)
	case "promote":
		defer b.w.record(&b.faults, &b.outages, &b.unreachable)()
		target.Promote(b.rocketmq, 0)
	}
}

func (r *rocketMQ) broker(s step) *testkit.FakeBroker {
	return r.cluster.Brokers[s.number("broker")%len(r.cluster.Brokers)]
}

// noteImpairment records a fault because of which the node may leave its work to the others.
func (p *process) noteImpairment(s step) {
	p.repairs = append(p.repairs, p.w.record(&p.impairments))
	// If no client insists on that node, the fault excuses nothing after the grace period.
	end := p.w.record(&p.faults, &p.outages, &p.unreachable)
	if s.has("avoided") {
		end()
	} else {
		p.repairs = append(p.repairs, end)
	}
}
