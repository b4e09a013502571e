package load

import (
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/minimqtt"
)

// handle handles one packet from the broker.
func (f *flow) handle(c *Conn, p *minimqtt.Packet) error {
	switch p.Kind {
	case minimqtt.PUBLISH:
		if c.sub == nil {
			f.result.Damaged++
			return nil
		}
		f.message(c, p)
	case minimqtt.PUBACK, minimqtt.PUBREC, minimqtt.PUBCOMP:
		if c.pub == nil {
			f.result.Unanswered++
			return nil
		}
		f.ack(c.pub, p)
	case minimqtt.PUBREL:
		c.out = minimqtt.AppendAck(c.out, minimqtt.PUBCOMP, p.ID)
	case minimqtt.SUBACK:
		if p.Code >= 0x80 {
			return fmt.Errorf("SUBSCRIBE refused with %#x", p.Code)
		}
	}
	if f.spec.Unbatched {
		return f.flush(c)
	}
	return nil
}

func (f *flow) message(c *Conn, p *minimqtt.Packet) {
	switch p.QoS {
	case 1:
		c.out = minimqtt.AppendAck(c.out, minimqtt.PUBACK, p.ID)
	case 2:
		c.out = minimqtt.AppendAck(c.out, minimqtt.PUBREC, p.ID)
	}
	pay, ok := minimqtt.ReadPayload(p.Payload)
	seq := c.sub.sequenceOf(pay.Stream)
	if !ok || seq == nil || (f.spec.Expect == 0 && pay.Mark != byte(f.mark)) {
		f.result.Damaged++
		return
	}
	f.progress = f.at
	v, missed := seq.observe(pay.Seq)
	switch v {
	case duplicate:
		f.result.Duplicates++
		return
	case late:
		if !c.sub.shared {
			f.result.Reordered++
		}
		f.result.Lost--
	case fresh:
		f.result.Lost += missed
	}
	f.received++
	if f.begin == 0 || (f.measured && f.spec.Rate == 0) {
		return
	}
	if !f.measured {
		f.result.Delivered++
	}
	if f.isMeasured(pay.Time) {
		f.result.Latency.Add(time.Duration(f.at - pay.Time))
	}
}

func (f *flow) ack(p *publisher, a *minimqtt.Packet) {
	at, done, ok := p.acked(a.Kind, f.spec.QoS, a.ID)
	if !ok {
		f.result.Unanswered++
		return
	}
	f.progress = f.at
	if !done || f.begin == 0 {
		return
	}
	if !f.measured {
		f.result.Acked++
	}
	if f.isMeasured(at) {
		f.result.Ack.Add(time.Duration(f.at - at))
	}
}

// isMeasured reports whether a message that was scheduled at the given time belongs to the
// measurement, regardless of when it arrives.
func (f *flow) isMeasured(at int64) bool { return at >= f.begin && (!f.measured || at < f.end) }
