package model

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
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
			g.add(g.pick("break-slave", "break-slave disk", "break-slave absent",
				"break-writes", "break-path", "break-path node=1", "promote"), g.maybe(50, "broker=1"))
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
		switch {
		case s.has("disk"):
			target.StoreWithStatus(remoting.FlushDiskTimeout, cmp.Or(s.seconds("for"), 5*time.Second))
		case s.has("absent"):
			target.StoreWithStatus(remoting.SlaveNotAvailable, 0)
		default:
			target.LoseSlave(cmp.Or(s.seconds("for"), 3*time.Second))
		}
		b.repairs = append(b.repairs, b.noteAtRisk, b.w.record(&b.faults, &b.brokerFaults), target.Repair)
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

// noteAtRisk records the messages that RocketMQ has stored, but could still lose. A copy is safe
// once its broker has answered SEND_OK to it or to a later write.
func (b *broker) noteAtRisk() {
	isSafe := map[int]bool{}
	for _, target := range b.rocketmq.cluster.Brokers {
		stored, safeUntil := target.Appended(), int64(0)
		for _, m := range stored {
			if m.Code == 0 {
				safeUntil = max(safeUntil, m.At)
			}
		}
		for _, m := range stored {
			if id, err := strconv.Atoi(m.Payload[:min(len(m.Payload), idDigits)]); err == nil && len(m.Payload) >= idDigits {
				isSafe[id] = isSafe[id] || m.At <= safeUntil
			}
		}
	}

	for _, m := range b.w.messages {
		if safe, isStored := isSafe[m.id]; isStored && !safe && m.from.site == b.site {
			b.atRisk = append(b.atRisk, risk{m, b.w.now()})
		}
	}
}

// A risk is a message of which RocketMQ had no durable copy until a time.
type risk struct {
	message *message
	until   instant
}

// checkRisks follows the description of requireSendOk. The durable copy of a delayed message is in
// the session log.
func (o *oracle) checkRisks(s *site) {
	for _, r := range s.atRisk {
		if m := r.message; m.qos > 0 && m.willOf == nil && !m.delayed() && m.answered < r.until && !isFailure(m.code) {
			o.report("acknowledged without SEND_OK", "%v", m)
		}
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
