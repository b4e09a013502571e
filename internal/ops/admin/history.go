package admin

import (
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/metrics"
)

// History is what a node keeps for questions about the past, in memory: a bounded number of events, and series of figures for a day. It is there before the Admin, since sessions
// tell it what happens. Its methods may be called on any goroutine.
type History struct {
	events *events
	topics *topics

	mu     sync.Mutex
	last   sample // of the last Record
	fine   points // one for each Record, for an hour
	coarse points // for a day
	sums   []float64
	summed int
	old    []sample // one in 5 minutes, for an hour
}

// sample is a snapshot with its time.
type sample struct {
	at time.Time
	s  *metrics.Snapshot
}

const (
	// RecordEvery is how often Record is to be called.
	RecordEvery = 10 * time.Second

	finePoints   = 360
	together     = 6 // fine points that are one coarse point
	coarsePoints = 1440
	oldEvery     = 5 * time.Minute
	oldSamples   = 12
)

// NewHistory returns a History that has nothing to tell yet.
func NewHistory() *History {
	return &History{events: newEvents(), topics: newTopics(), fine: points{most: finePoints}, coarse: points{most: coarsePoints}, sums: make([]float64, len(allSeries))}
}

// series is one line of a plot.
type series struct {
	name  string
	total func(*metrics.Snapshot) int64             // a counter: it is shown as its growth a second
	now   func(s, before *metrics.Snapshot) float64 // or a value
}

var allSeries = []series{
	{name: "received", total: func(s *metrics.Snapshot) int64 { return sum(s.In.Messages) }},
	{name: "sent", total: func(s *metrics.Snapshot) int64 { return sum(s.Out.Messages) }},
	{name: "receivedBytes", total: func(s *metrics.Snapshot) int64 { return s.In.Bytes }},
	{name: "sentBytes", total: func(s *metrics.Snapshot) int64 { return s.Out.Bytes }},
	{name: "connects", total: func(s *metrics.Snapshot) int64 { return s.Connections.Connects }},
	{name: "refused", total: refused},
	{name: "publishesRefused", total: publishesRefused},
	{name: "dropped", total: dropped},
	{name: "clients", now: func(s, _ *metrics.Snapshot) float64 { return float64(s.Sessions.Connected) }},
	{name: "unacknowledged", now: func(s, _ *metrics.Snapshot) float64 { return float64(s.Sessions.Sending) }},
	{name: "lag", now: func(s, _ *metrics.Snapshot) float64 { return float64(s.Sessions.FurthestBehind) }},
	{name: "syncSeconds", now: syncSeconds},
}

func sum(byQoS [3]int64) int64 { return byQoS[0] + byQoS[1] + byQoS[2] }

func refused(s *metrics.Snapshot) int64 {
	r := &s.Connections.Refused
	return r.Limit + r.Handshake + r.Login + r.Protocol + r.Quota + r.Unsupported + r.Unavailable
}

func publishesRefused(s *metrics.Snapshot) int64 {
	r := &s.Rejected
	return r.Topic + r.Denied + r.Retain + r.Full + r.TooLarge + r.Quota + r.Failed
}

func dropped(s *metrics.Snapshot) int64 {
	return s.Dropped.Full + s.Dropped.Expired + s.Dropped.TooLarge + s.Dropped.SharedGone
}

// syncSeconds is how long a publisher waited for the embedded log since before, on average.
func syncSeconds(s, before *metrics.Snapshot) float64 {
	if s.Store == nil {
		return 0
	}
	var old *metrics.Histogram
	if before != nil && before.Store != nil {
		old = &before.Store.Append
	}
	return s.Store.Append.Average(old)
}

// value is that of a series between two samples.
func (se *series) value(now, before *sample) float64 {
	if se.now != nil {
		return se.now(now.s, before.s)
	}
	if before.s == nil {
		return 0
	}
	return float64(se.total(now.s)-se.total(before.s)) / max(now.at.Sub(before.at).Seconds(), 1e-3)
}

// points are values of all series at some times, the oldest first; when there are most, the oldest go.
type points struct {
	most   int
	times  []int64 // Unix seconds
	values []float32
}

func (p *points) put(at time.Time, values []float64) {
	if len(p.times) == p.most { // it is short, and this is rare
		p.times = append(p.times[:0], p.times[1:]...)
		p.values = append(p.values[:0], p.values[len(values):]...)
	}
	p.times = append(p.times, at.Unix())
	for _, v := range values {
		p.values = append(p.values, float32(v))
	}
}

// Record keeps what s says. It is to be called every 10 s.
func (h *History) Record(s *metrics.Snapshot, at time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := sample{at, s}
	if h.last.s != nil {
		values := make([]float64, len(allSeries))
		for i := range allSeries {
			values[i] = allSeries[i].value(&now, &h.last)
			h.sums[i] += values[i]
		}
		h.fine.put(at, values)
		if h.summed++; h.summed == together {
			for i := range h.sums {
				values[i], h.sums[i] = h.sums[i]/together, 0
			}
			h.summed = 0
			h.coarse.put(at, values)
		}
	}
	if len(h.old) == 0 || at.Sub(h.old[len(h.old)-1].at) >= oldEvery {
		h.old = append(h.old[max(0, len(h.old)+1-oldSamples):], now)
	}
	h.last = now
}

// hourAgo is the oldest snapshot, an hour old at most; nil: there is none.
func (h *History) hourAgo() *metrics.Snapshot {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.old) == 0 {
		return nil
	}
	return h.old[0].s
}

func (h *History) lastSample() sample {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.last
}

// Series are figures over time.
type Series struct {
	Times  []int64              `json:"times" doc:"Unix seconds."`
	Values map[string][]float32 `json:"values" doc:"By the name of the series, one value for each time. received, sent, connects, refused, publishesRefused, dropped: a second. receivedBytes, sentBytes: bytes a second. clients, unacknowledged, lag: at that time. syncSeconds: what a publisher waited for the embedded log."`
}

// Series returns the last hour in steps of 10 s, or the last day in steps of a minute.
func (a *Admin) Series(day bool) Series {
	h := a.opts.History
	h.mu.Lock()
	defer h.mu.Unlock()
	p := &h.fine
	if day {
		p = &h.coarse
	}
	out := Series{Times: append([]int64{}, p.times...), Values: map[string][]float32{}}
	for i := range allSeries {
		values := make([]float32, len(p.times))
		for j := range values {
			values[j] = p.values[j*len(allSeries)+i]
		}
		out.Values[allSeries[i].name] = values
	}
	return out
}
