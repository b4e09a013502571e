//go:build mosquitto || long

package differential

import (
	"fmt"
	"strings"
	"time"
)

// pair holds the two brokers that are compared.
type pair struct {
	mosquitto, ours *side
	queuesQoS0      bool
	runs            int
	used            map[string]int // number of steps in which each rule allowed a difference
}

// result is the result of running a script. If it has no differences, the script ran to the end.
type result struct {
	differences []difference
	transcript  string
}

// run runs a script, and stops after the first step in which the brokers differ. The timeout limits
// each wait for expected packets. After an error the brokers can no longer be used.
func (p *pair) run(sc *script, timeout time.Duration) (result, error) {
	p.runs++
	p.mosquitto.reset(p.runs, sc, timeout)
	p.ours.reset(p.runs, sc, timeout)
	m := newModel(sc)
	var r result
	var b strings.Builder
	i := 0
	for _, st := range sc.steps {
		st, ok := m.apply(i, st)
		if !ok {
			continue
		}
		o := outcome{model: m, i: i, step: st, queuesQoS0: p.queuesQoS0}
		r.differences = p.step(&o)
		fmt.Fprintf(&b, "%s\n", st)
		write(&b, "mosquitto ", &o.mosquitto)
		write(&b, "rocketmqtt", &o.ours)
		if len(r.differences) > 0 {
			break
		}
		i++
	}
	r.transcript = b.String()
	if err := p.mosquitto.leave(); err != nil {
		return r, err
	}
	return r, p.ours.leave()
}

// step runs one step on both brokers and waits for them to settle.
//
// mosquitto settles first. It is single-threaded and finishes processing a packet before it reads
// the next. So once the responses to the step have arrived, a PINGRESP on a connection follows
// everything that mosquitto had queued for it. Only client acknowledgments, or a connection close
// that it has not read yet, can cause more packets. It has settled when two rounds of pings on all
// connections bring nothing new.
//
// rocketmqtt is concurrent and gives no such ordering guarantee. By now, however, the expected
// packets are known, so step waits only until they arrive or the timeout expires. Any extra packet
// shows up as a difference in this step or a later one, and the script's final steps flush all
// pending messages.
func (p *pair) step(o *outcome) (differences []difference) {
	theirs, mine := p.mosquitto.counts(), p.ours.counts()
	collect := func(used map[string]int) []difference {
		o.mosquitto, o.ours = p.mosquitto.since(theirs), p.ours.since(mine)
		return compare(o.clone(), used)
	}
	err := p.mosquitto.do(o.step)
	if err == nil {
		err = p.mosquitto.settle()
	}
	if err == nil {
		err = p.ours.do(o.step)
	}
	if err != nil {
		return append(collect(nil), difference{"error", err.Error()})
	}
	p.ours.waitFor(func() bool { return len(collect(nil)) == 0 })
	if err := p.ours.ping(); err != nil {
		return append(collect(nil), difference{"error", err.Error()})
	}
	return collect(p.used)
}

// settle pings until two consecutive rounds bring no new packets. It is valid only for mosquitto.
func (s *side) settle() error {
	for quiet := 0; quiet < 2; {
		before := s.counts()
		if err := s.ping(); err != nil {
			return err
		}
		quiet++
		if s.counts() != before {
			quiet = 0
		}
	}
	return nil
}

func write(b *strings.Builder, name string, all *[clients][]packet) {
	for c := range all {
		for i := range all[c] {
			p := &all[c][i]
			fmt.Fprintf(b, "     %s c%d/%d %s\n", name, c, p.conn, p)
		}
	}
}

// clone returns a copy of the outcome to pass to compare, because the rules modify the outcome.
func (o *outcome) clone() outcome {
	c := *o
	for i := range clients {
		c.mosquitto[i] = append([]packet(nil), o.mosquitto[i]...)
		c.ours[i] = append([]packet(nil), o.ours[i]...)
	}
	return c
}
