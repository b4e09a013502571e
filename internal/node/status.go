package node

import (
	"fmt"
	"math"
	"runtime/metrics"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/version"
	exporter "github.com/rocketmqtt/rocketmqtt/internal/ops/metrics"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
)

// status computes the node's $SYS/broker topics. They use mosquitto's names and formats, because
// existing dashboards and health checks expect them. It also feeds the console's history.
type status struct {
	// Events keep these up to date, because a peak can come and go between two samples.
	clients, peakClients atomic.Int64

	began, last, recorded time.Time
	heap                  uint64
	loads                 map[string]*loadAverage
}

const statusInterval = 10 * time.Second

// loadAverage tracks a counter's increase per minute, as exponential moving averages over 1, 5 and
// 15 minutes.
type loadAverage struct {
	previous int64
	averages [3]float64
}

var loadMinutes = [3]float64{1, 5, 15}

func (l *loadAverage) add(count int64, since time.Duration) {
	minutes := since.Minutes()
	for i, over := range loadMinutes {
		fade := math.Exp(-minutes / over)
		l.averages[i] = l.averages[i]*fade + (1-fade)*float64(count-l.previous)/minutes
	}
	l.previous = count
}

// countClient tracks the peak number of connected clients.
func (st *status) countClient(e *session.Event) {
	if e.Kind != session.Connected {
		st.clients.Add(-1)
		return
	}
	for n := st.clients.Add(1); ; {
		if peak := st.peakClients.Load(); n <= peak || st.peakClients.CompareAndSwap(peak, n) {
			return
		}
	}
}

// sample takes a snapshot, which is nil during startup, and adds it to the console's history.
func (st *status) sample(n *Node, now time.Time) *exporter.Snapshot {
	s := n.snapshot()
	if s != nil && st.advanceSchedule(now) {
		n.console.history.Record(s, now)
		n.console.history.RecordWaits(n.sessions, now)
		if a := n.console.active.Load(); a != nil {
			a.Cluster().RecordTotals(now)
			a.Cluster().RecordGroups(now)
		}
	}
	return s
}

// advanceSchedule reports whether the history needs a sample, because a watchdog can make the calls
// more frequent. The schedule is fixed, so that a late sample does not suppress the next one.
func (st *status) advanceSchedule(now time.Time) bool {
	// The ticks are aligned to whole seconds, so they can be a second ahead of the first sample.
	const jitter = time.Second + admin.RecordInterval/50
	if st.recorded.IsZero() {
		st.recorded = now
		return true
	}

	elapsed := (now.Sub(st.recorded) + jitter).Truncate(admin.RecordInterval)
	if elapsed <= 0 {
		return false
	}
	st.recorded = st.recorded.Add(elapsed)
	return true
}

// publishValues passes the current values to the session manager, which publishes them.
func (st *status) publishValues(n *Node) {
	now := time.Now()
	s := st.sample(n, now)
	if s == nil || n.cfg.Topics.SysInterval == 0 {
		return
	}
	if st.began.IsZero() {
		st.began, st.last, st.loads = now, now, map[string]*loadAverage{}
	}
	values := st.values(s, now)
	values["$SYS/broker/clients/expired"] = fmt.Sprint(n.sessions.ExpiredSessions())
	st.addLoads(values, s, now)
	n.sessions.SetStatus(values)
}

func (st *status) values(s *exporter.Snapshot, now time.Time) map[string]string {
	connected, offline := s.Value("sessions_connected"), s.Value("sessions_offline")
	heap := heapBytes()
	st.heap = max(st.heap, heap)
	v := map[string]string{
		"$SYS/broker/version": "rocketmqtt version " + version.String(),
		"$SYS/broker/uptime":  fmt.Sprintf("%d seconds", int64(now.Sub(st.began).Seconds())),
	}
	for name, n := range map[string]int64{
		"clients/connected": connected, "clients/active": connected, "clients/maximum": max(connected, st.peakClients.Load()),
		"clients/disconnected": offline, "clients/inactive": offline, "clients/total": connected + offline,
		"messages/received":          s.Value("network_received_packets_total"),
		"messages/sent":              s.Value("network_sent_packets_total"),
		"messages/inflight":          s.Value("inflight_messages", "out"),
		"publish/messages/received":  s.Value("messages_received_total"),
		"publish/messages/sent":      s.Value("messages_sent_total"),
		"publish/messages/dropped":   s.MessagesDropped(),
		"publish/bytes/received":     s.Value("payload_received_bytes_total"),
		"publish/bytes/sent":         s.Value("payload_sent_bytes_total"),
		"bytes/received":             s.Value("network_received_bytes_total"),
		"bytes/sent":                 s.Value("network_sent_bytes_total"),
		"subscriptions/count":        s.Value("subscriptions"),
		"shared_subscriptions/count": s.Value("shared_subscriptions"),
		"retained messages/count":    s.RetainedMessages(),
		"connections/socket/count":   s.Value("connections_accepted_total"),
		"packet/out/bytes":           s.Value("output_queue_bytes"),
		"heap/current":               int64(heap), "heap/maximum": int64(st.heap),
	} {
		v["$SYS/broker/"+name] = fmt.Sprint(n)
	}
	// set only for the embedded store, because RocketMQ's storage is not this node's own
	if s.Store != nil {
		v["$SYS/broker/store/messages/count"] = fmt.Sprint(s.Store.Next - s.Store.First)
		v["$SYS/broker/messages/stored"] = v["$SYS/broker/store/messages/count"]
		v["$SYS/broker/store/messages/bytes"] = fmt.Sprint(s.Store.LogBytes)
	}
	return v
}

func (st *status) addLoads(to map[string]string, s *exporter.Snapshot, now time.Time) {
	since := now.Sub(st.last)
	st.last = now
	for name, count := range map[string]int64{
		"messages/received": s.Value("network_received_packets_total"),
		"messages/sent":     s.Value("network_sent_packets_total"),
		"publish/received":  s.Value("messages_received_total"),
		"publish/sent":      s.Value("messages_sent_total"),
		"publish/dropped":   s.MessagesDropped(),
		"bytes/received":    s.Value("network_received_bytes_total"),
		"bytes/sent":        s.Value("network_sent_bytes_total"),
		"sockets":           s.Value("connections_accepted_total"),
		"connections":       s.Value("connects_total"),
	} {
		l := st.loads[name]
		if l == nil {
			l = &loadAverage{}
			st.loads[name] = l
		}
		if since > 0 {
			l.add(count, since)
		}
		for i, minutes := range loadMinutes {
			to[fmt.Sprintf("$SYS/broker/load/%s/%.0fmin", name, minutes)] = fmt.Sprintf("%.2f", l.averages[i])
		}
	}
}

// heapBytes returns the memory occupied by heap objects.
func heapBytes() uint64 {
	sample := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
	metrics.Read(sample)
	if sample[0].Value.Kind() != metrics.KindUint64 {
		return 0
	}
	return sample[0].Value.Uint64()
}
