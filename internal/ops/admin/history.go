package admin

import (
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/metrics"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
)

// History is a node's in-memory record of the recent past: a bounded number of events, and one day
// of time series. It is created before the Admin, because the session manager needs its callbacks.
// It is safe for concurrent use.
type History struct {
	events *events

	refused  refusalTracker
	flapping flapping
	churn    churn
	waits    atomic.Pointer[waits]

	mu     sync.Mutex
	recent []sample // from the last calls to Record, oldest first
	own    timeline // of allSeries
	totals timeline // of totalSeries
	old    []sample // one sample every 5 minutes, for an hour
}

// sample is a metrics snapshot and the time at which it was taken.
type sample struct {
	at      time.Time
	s       *metrics.Snapshot
	process metrics.Process // only set by Record
}

const (
	// RecordInterval is how often Record must be called.
	RecordInterval = 10 * time.Second

	recentSamples = 8 // a little more than a minute
	oldEvery      = 5 * time.Minute
	oldSamples    = 12
)

// NewHistory returns an empty History.
func NewHistory() *History {
	h := &History{
		events: newEvents(), flapping: flapping{streaks: map[string]streak{}},
		churn: churn{series: map[origin]churnSeries{}},
	}
	h.waits.Store(new(waits))
	return h
}

// OnEvent is the callback for session.Options.Event. It does not block.
func (h *History) OnEvent(e *session.Event) {
	h.events.connection(e, !e.SlowDisk && h.churn.observe(e))
	if !e.SlowDisk { // clients reconnect when they get no response
		h.flapping.observe(e)
	}
	if e.Kind == session.Connected {
		h.refused.accepted(e)
	}
}

// OnReport is the callback for session.Options.Report. It records the client problems that are also
// logged, and does not block.
func (h *History) OnReport(r *session.Report) {
	d := detailsOf(r.Error)
	h.events.report(r, &d)
	h.refused.observe(r, &d, h.events.now())
}

// OnRefusal is the callback for server.Options.Refused. It does not block.
func (h *History) OnRefusal(peer netip.AddrPort, why *mqtt.Error) {
	h.OnReport(&session.Report{What: session.ReportRefused, Peer: session.Peer{Addr: peer}, Error: why})
}

// series defines one time series. Exactly one of total and gauge is set.
type series struct {
	name string
	// a counter, which is shown as a rate per second
	total func(*metrics.Snapshot) int64
	gauge func(now, before *sample) float64 // a value that is shown as is
}

var allSeries = []series{
	{name: "received", total: metric("messages_received_total")},
	{name: "sent", total: metric("messages_sent_total")},
	{name: "receivedBytes", total: metric("network_received_bytes_total")},
	{name: "sentBytes", total: metric("network_sent_bytes_total")},
	{name: "connects", total: metric("connects_total")},
	{name: "refused", total: metric("connections_refused_total")},
	{name: "publishesRefused", total: metric("publishes_refused_total")},
	{name: "dropped", total: (*metrics.Snapshot).MessagesDropped},
	{name: "clients", gauge: func(now, _ *sample) float64 { return float64(now.s.Value("sessions_connected")) }},
	{name: "unacknowledged", gauge: func(now, _ *sample) float64 { return float64(now.s.Value("inflight_messages", "out")) }},
	{name: "lag", gauge: func(now, _ *sample) float64 { return float64(now.s.Value("catch_up_lag_offsets")) }},
	{name: "syncSeconds", gauge: func(now, before *sample) float64 { return syncSeconds(now.s, before.s) }},
	{name: "cpu", gauge: func(now, before *sample) float64 {
		return (now.process.CPUSeconds - before.process.CPUSeconds) / secondsBetween(now, before)
	}},
	{name: "memory", gauge: func(now, _ *sample) float64 { return now.process.ResidentBytes }},
}

// metric returns a function that reads one value from a snapshot.
func metric(name string, labels ...string) func(*metrics.Snapshot) int64 {
	return func(s *metrics.Snapshot) int64 { return s.Value(name, labels...) }
}

// syncSeconds returns the average time that a publisher waited for the embedded log between the two
// snapshots, or since startup if before is nil.
func syncSeconds(s, before *metrics.Snapshot) float64 {
	count, sum := appendTimes(s)
	oldCount, oldSum := appendTimes(before)
	if count <= oldCount {
		return 0
	}
	return (sum - oldSum) / float64(count-oldCount)
}

func appendTimes(s *metrics.Snapshot) (count uint64, seconds float64) {
	if s == nil || s.Store == nil || len(s.Store.Appends.Counts) == 0 {
		return 0, 0
	}
	h := &s.Store.Appends
	return h.Counts[len(h.Counts)-1], h.Sum
}

// value returns the value of the series for the interval between two samples.
func (se *series) value(now, before *sample) float64 {
	if se.gauge != nil {
		return se.gauge(now, before)
	}
	if before.s == nil {
		return 0
	}
	return float64(se.total(now.s)-se.total(before.s)) / secondsBetween(now, before)
}

func secondsBetween(now, before *sample) float64 { return max(now.at.Sub(before.at).Seconds(), 1e-3) }

// Record adds a snapshot to the time series. It must be called every RecordInterval.
func (h *History) Record(s *metrics.Snapshot, at time.Time) {
	h.refused.purge(at)
	h.flapping.purge(at)
	h.churn.purge(at)
	now := sample{at: at, s: s, process: metrics.ReadProcess()}
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.recent) > 0 {
		values := make([]float64, len(allSeries))
		for i := range allSeries {
			values[i] = allSeries[i].value(&now, &h.recent[len(h.recent)-1])
		}
		h.own.add(at, values)
	}
	if len(h.old) == 0 || at.Sub(h.old[len(h.old)-1].at) >= oldEvery {
		h.old = append(h.old[max(0, len(h.old)+1-oldSamples):], now)
	}
	h.recent = append(h.recent[max(0, len(h.recent)+1-recentSamples):], now)
}

// hourAgo returns the oldest snapshot of the last hour, or nil if there is none.
func (h *History) hourAgo() *metrics.Snapshot {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.old) == 0 {
		return nil
	}
	return h.old[0].s
}

// sampleBefore returns the newest recorded sample that has at least the given age, or else the
// oldest recent one. Its snapshot is nil if nothing has been recorded.
func (h *History) sampleBefore(now time.Time, age time.Duration) (found sample) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, found = range slices.Backward(h.recent) {
		if now.Sub(found.at) >= age {
			break
		}
	}
	return found
}

// Series holds the values of all time series.
type Series struct {
	Times  []int64              `json:"times" doc:"Unix times in seconds."`
	Values map[string][]float32 `json:"values" doc:"Maps the name of each series to one value per entry in times. received, sent, connects, refused, publishesRefused and dropped are rates per second. receivedBytes and sentBytes are bytes per second. clients, unacknowledged and lag are the values at that time. syncSeconds is the average time that a publisher waited for the embedded log. cpu is the average number of cores that the process used, and memory is its resident size in bytes. Both are 0 if the operating system does not report them."`

	Coverage *NodeCoverage `json:"coverage,omitempty" doc:"The node that the series describe. Absent on a standalone broker."`
}

// localSeries returns the last hour in steps of 10 s, or the last day in steps of a minute.
func (a *Admin) localSeries(day bool) Series {
	h := a.opts.History
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.own.read(day, len(allSeries), func(i int) string { return allSeries[i].name })
}
