package main

import (
	"fmt"
	"io"
	"os"
	"runtime"
	"strconv"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/stats"
)

// usage is what the nodes together, and RocketMQ's broker, have used so far.
type usage struct {
	cpu, rocketmqCPU time.Duration
	read, peak       int64
}

func (l *lab) usage() (u usage) {
	must := func(n int64, err error) int64 { l.check(err); return n }
	cpu := func(pid int) time.Duration { d, err := peer.PreciseCPU(pid); l.check(err); return d }
	for _, n := range l.nodes {
		_, peak, err := peer.Memory(n.PID())
		u.peak = max(u.peak, must(peak, err))
		u.cpu += cpu(n.PID())
		u.read += must(peer.BytesRead(n.PID()))
	}
	if l.target == onRocketMQ {
		u.rocketmqCPU = cpu(l.cluster.PID())
	}
	return u
}

// latencies is a histogram for many goroutines.
type latencies struct {
	mu sync.Mutex
	h  stats.Histogram
}

func (t *latencies) add(d time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.h.Add(d)
}

func (t *latencies) count() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return int(t.h.N())
}

// row is one measurement.
type row struct {
	target, what, note string
	usage
	count    int // of devices or messages
	took     time.Duration
	p50, p99 time.Duration
}

// measure records a row for f, which returns the count that the figures are divided by.
func (l *lab) measure(what string, t *latencies, f func() (count int, note string)) {
	for _, n := range l.nodes {
		l.check(peer.ResetPeak(n.PID()))
	}
	before, began := l.usage(), time.Now()
	r := row{target: l.target, what: what}
	r.count, r.note = f()
	r.took, r.usage = time.Since(began), l.usage()
	r.cpu, r.rocketmqCPU, r.read = r.cpu-before.cpu, r.rocketmqCPU-before.rocketmqCPU, r.read-before.read
	t.mu.Lock()
	r.p50, r.p99 = t.h.Quantile(0.5), t.h.Quantile(0.99)
	t.mu.Unlock()
	if l.ctx.Err() == nil {
		l.rows = append(l.rows, r)
		fmt.Fprintln(os.Stderr, r.String())
	}
}

// String returns the row in Markdown.
func (r *row) String() string {
	if r.count == 0 {
		return fmt.Sprintf("| %s | %s | | | | | | | %s |", r.target, r.what, r.note)
	}
	micros := func(d time.Duration) string {
		if d == 0 {
			return ""
		}
		return fmt.Sprintf("%.1f", float64(d)/1e3/float64(r.count))
	}
	return fmt.Sprintf("| %s | %s | %.1f | %s | %s | %.1f | %.0f | %.1f / %.1f | %s |", r.target, r.what, r.took.Seconds(),
		micros(r.cpu), micros(r.rocketmqCPU), float64(r.read)/1e6, float64(r.peak)/1e6, float64(r.p50)/1e6, float64(r.p99)/1e6, r.note)
}

func grouped(n int64) string {
	s := strconv.FormatInt(n, 10)
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}

func (b *bench) writeHeader(w io.Writer) {
	_, _ = fmt.Fprintf(w, `# Fleet benchmarks

Written by `+"`make bench-fleet`"+` on %s, on %d cores of %s.
The load generator, the nodes and RocketMQ share those cores, and each row is a single run. Compare
rows with each other; times in particular say little about other machines.

Clients use MQTT 3.1.1 and QoS 1. Standalone, rocketmqtt syncs before it acknowledges; mosquitto %s
keeps everything in memory. RocketMQ is one broker with its default settings. CPU and bytes read (files
and sockets, cached or not) are those of all nodes together. Memory is the peak of the largest node.
`, time.Now().Format(time.DateOnly), runtime.NumCPU(), peer.CPUModel(), peer.Version(b.module, mosquitto)) // w is in memory
}

func writeTable(w io.Writer, s *scenario, rows []row) {
	if len(rows) == 0 {
		return
	}
	_, _ = fmt.Fprintf(w, "\n## %s\n\n%s\n\n", s.title, s.about) // w is in memory
	_, _ = fmt.Fprintf(w, "| broker | case | seconds | CPU, µs per %s | RocketMQ CPU, µs | MB read | MB of memory | latency p50 / p99, ms | |\n", s.per)
	_, _ = fmt.Fprintln(w, "| --- | --- | --: | --: | --: | --: | --: | --: | --- |")
	for i := range rows {
		_, _ = fmt.Fprintln(w, rows[i].String())
	}
}
