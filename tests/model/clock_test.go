package model

import (
	"regexp"
	"slices"
	"sync"
	"time"
)

// The steps and rules in this file follow "The system clock" in docs/operate/running.md. The
// other rules use elapsed time and know nothing about the clock, because it must not affect them.

const day = 24 * time.Hour

// systemClock is the system clock of a standalone broker. Its settings are days apart, so a
// timestamp reveals which of them it was made with.
type systemClock struct {
	mu      sync.Mutex
	ahead   time.Duration // of the true time
	earlier []clockSetting
}

type clockSetting struct {
	ahead time.Duration
	until instant
}

func (c *systemClock) now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Now().Round(0).Add(c.ahead)
}

func (c *systemClock) set(ahead time.Duration, now instant) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.earlier, c.ahead = append(c.earlier, clockSetting{c.ahead, now}), ahead
}

// addClockSteps also turns some durations into absolute times.
func (g *generator) addClockSteps() {
	steps := g.script
	g.script = nil
	for _, s := range steps {
		switch {
		case s.verb() == "world" && g.chance(70):
			s = append(s, g.pick("1970", "1970", "days=50"))
		case (s.verb() == "rewind" || s.number("replay") > 0) && g.chance(70):
			s = append(s, "absolute")
		}
		g.script = append(g.script, s)
		if !s.declares() && g.chance(7) {
			g.add("set-clock", g.pick("1970", "days=0", "days=10", "days=-10", "days=50", "days=-50", "days=20000"),
				g.maybe(35, "stopped"), g.with("bridge", 30, "site=1"))
		}
	}
}

// clockError returns how far a step puts the clock ahead. That is no whole number of seconds.
func (w *world) clockError(s step) time.Duration {
	if s.has("1970") {
		return time.Unix(0, 0).Sub(w.began)
	}
	return time.Duration(s.number("days")) * (day + 37*time.Millisecond)
}

func (b *broker) setClock(s step) {
	w, p, ahead := b.w, b.nodes[0], b.w.clockError(s)
	if b.clustered {
		w.skip("a cluster has the step break-clock")
		return
	}
	b.reprieve()
	b.supervise()
	// While the broker is stopped, a step forward by up to 30 days is the same as a downtime.
	if by := ahead - b.clock.ahead; s.has("stopped") && (by < 0 || by > 30*day) {
		end := p.beginOutage()
		p.stop(false)
		b.clock.set(ahead, w.now())
		p.start()
		end()
	} else {
		b.clock.set(ahead, w.now())
		w.sleep(time.Second + pause) // after an earlier crash, it would also be a downtime
	}
	b.auditTimes()
}

// addWrongClocks gives single nodes of a cluster a wrong clock for a while.
func (g *generator) addWrongClocks() {
	if !g.enabled["rocketmq"] {
		g.enabled["wrong-clocks"] = false
		return
	}
	steps := g.script
	g.script = nil
	for _, s := range steps {
		g.script = append(g.script, s)
		if !s.declares() && g.chance(6) {
			g.fault("break-clock", g.pick("days=10", "days=-10"), g.maybe(50, "node=1"))
		}
	}
}

func (p *process) systemTime() time.Time {
	return p.clock.now().Add(time.Duration(p.clockAhead.Load()))
}

// breakClock makes a node leave its cluster, like one that has lost a broker. That excuses refusals
// and delays, but nothing may expire or be published early.
func (p *process) breakClock(s step) {
	if !p.clustered || slices.ContainsFunc(p.nodes, func(other *process) bool { return other.clockAhead.Load() != 0 }) {
		p.w.skip("only one node of a cluster may have a wrong clock")
		return
	}
	p.clockAhead.Store(int64(p.w.clockError(s)))
	p.repairs = append(p.repairs, func() { p.clockAhead.Store(0) })
	p.noteImpairment(s)
}

// timeAgo formats the time for a rewind or a replay. A request that overlaps the next step uses a
// duration, because setting the clock in the meantime would change what a timestamp asks for.
func (b *broker) timeAgo(s step, d time.Duration) string {
	if s.has("absolute") && !s.has("&") {
		return b.clock.now().Add(-d).UTC().Format(time.RFC3339Nano)
	}
	return d.String()
}

// instantOf converts a timestamp from the local broker. It may have been in transit while the clock
// was set, but it cannot use a setting that had ended before the time that it names.
func (w *world) instantOf(t time.Time) instant {
	c := &w.brokers[0].clock
	for _, s := range slices.Backward(c.earlier) {
		if i := t.Sub(w.began) - s.ahead; i > -time.Second && i <= s.until {
			return i
		}
	}
	return t.Sub(w.began) - c.ahead
}

var jsonTime = regexp.MustCompile(`"(\w+)":"(\d{4}-\d\d-\d\dT[^"]+)"`)

// auditTimes checks that the API shows all stored times by the current system clock.
func (b *broker) auditTimes() {
	if b.clock.earlier == nil {
		return
	}
	paths := []string{"/clients", "/retained", "/delayed", "/messages/history?filter=%23&limit=5"}
	for _, c := range b.clients() {
		paths = append(paths, "/client?id="+c.name, "/client/backlog?limit=2&id="+c.name)
	}
	for _, path := range paths {
		body, _ := b.nodes[0].api("GET", path, nil) // the client may have no session
		for _, field := range jsonTime.FindAllStringSubmatch(string(body), -1) {
			t, err := time.Parse(time.RFC3339, field[2])
			b.w.must("parse a time", err)
			// A replay begins before the run, and a session expires up to 30 days after it.
			if off := t.Sub(b.clock.now()); off < -day || off > 31*day {
				b.w.abort("wrong time in the API", "%s has %s, and the clock shows %v", path, field[0], b.clock.now())
			}
		}
	}
}
