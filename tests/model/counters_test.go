package model

import (
	"slices"
	"strconv"
	"strings"
)

// counters is the latest reading of a process's counters of dropped messages.
type counters struct {
	readAt instant
	series map[string]int
}

// readCounters adds the drops since the last reading to the history, unless the power has failed.
func (p *process) readCounters() (ok bool) {
	page, err := p.w.request(p.port+2, "GET", "/metrics", nil)
	if p.lostPower() {
		return false
	}
	if isClosed(p.exited) {
		p.w.abort("broker exited", "%v", p.err)
	}
	p.w.must("read the metrics", err)
	next := counters{p.w.now(), map[string]int{}}
	for line := range strings.Lines(string(page)) {
		series, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		countsDrops := strings.Contains(series, "dropped") || series == unqueuedCounter
		if value == "0" || !strings.HasPrefix(series, "rocketmqtt_") || !countsDrops {
			continue
		}
		p.w.tracef("%s %s", series, value)
		next.series[series], err = strconv.Atoi(value)
		p.w.must("parse a counter", err)
		if next.series[series] != p.counters.series[series] {
			p.drops = append(p.drops, span{p.counters.readAt, next.readAt})
		}
		p.dropped[series] += next.series[series] - p.counters.series[series]
	}
	p.counters = next
	return true
}

// collectDrops reads counters that are about to vanish, unless waiting for them would end a race.
func (p *process) collectDrops() {
	if p.w.busy || !p.readCounters() {
		p.uncounted = append(p.uncounted, span{p.counters.readAt, p.w.now()})
	}
}

// readCountersBefore reads the counters if the next steps may lose them in a race or a power loss.
func (w *world) readCountersBefore(next script) {
	if w.busy {
		return
	}
	for i, s := range next {
		stops := slices.ContainsFunc(s, func(word string) bool { return word == "restart" || word == "crash" })
		if s.verb() == "doom" || (i > 0 && stops) {
			w.broker(s).node(s).readCounters()
		}
		if !s.has("&") {
			return
		}
	}
}
