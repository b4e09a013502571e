package node

import (
	"fmt"
	"math"
	"runtime/metrics"
	"time"

	exporter "github.com/rocketmqtt/rocketmqtt/internal/ops/metrics"
)

// status computes the node's $SYS/broker topics. They use mosquitto's names and formats, because
// existing dashboards and health checks expect them.
type status struct {
	began, last time.Time
	peakClients int64 // peak number of connected clients
	heap        uint64
	loads       map[string]*loadAverage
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

// publishValues passes the current values to the session manager, which publishes them.
func (st *status) publishValues(n *Node) {
	s, now := n.snapshot(), time.Now()
	if s == nil {
		return
	}
	n.console.history.Record(s, now)
	if st.began.IsZero() {
		st.began, st.last, st.loads = now, now, map[string]*loadAverage{}
	}
	values := st.values(s, now)
	st.addLoads(values, s, now)
	n.sessions.SetStatus(values)
}

func (st *status) values(s *exporter.Snapshot, now time.Time) map[string]string {
	connected := s.Sessions.Connected
	total := max(connected, s.Sessions.Stored)
	st.peakClients = max(st.peakClients, connected)
	heap := heapBytes()
	st.heap = max(st.heap, heap)
	v := map[string]string{
		"$SYS/broker/version": "rocketmqtt version " + exporter.Version(),
		"$SYS/broker/uptime":  fmt.Sprintf("%d seconds", int64(now.Sub(st.began).Seconds())),
	}
	for name, n := range map[string]int64{
		"clients/connected": connected, "clients/active": connected, "clients/maximum": st.peakClients, "clients/total": total,
		"clients/disconnected": total - connected, "clients/inactive": total - connected,
		"messages/received": s.In.Packets, "messages/sent": s.Out.Packets, "messages/inflight": s.Sessions.Sending,
		"publish/messages/received": sum(s.In.Messages), "publish/messages/sent": sum(s.Out.Messages),
		"publish/messages/dropped": dropped(s),
		"publish/bytes/received":   sum(s.In.Payload), "publish/bytes/sent": sum(s.Out.Payload),
		"bytes/received": s.In.Bytes, "bytes/sent": s.Out.Bytes,
		"subscriptions/count": s.Sessions.Subscriptions, "shared_subscriptions/count": s.Sessions.Shared,
		"retained messages/count": retainedCount(s),
		"heap/current":            int64(heap), "heap/maximum": int64(st.heap),
	} {
		v["$SYS/broker/"+name] = fmt.Sprint(n)
	}
	// set only for the embedded store, because RocketMQ's storage is not this node's own
	if s.Store != nil {
		v["$SYS/broker/store/messages/count"] = fmt.Sprint(s.Store.NextOffset - s.Store.FirstOffset)
		v["$SYS/broker/store/messages/bytes"] = fmt.Sprint(s.Store.Bytes)
	}
	return v
}

func (st *status) addLoads(to map[string]string, s *exporter.Snapshot, now time.Time) {
	since := now.Sub(st.last)
	st.last = now
	for name, count := range map[string]int64{
		"messages/received": s.In.Packets, "messages/sent": s.Out.Packets, "publish/received": sum(s.In.Messages),
		"publish/sent":    sum(s.Out.Messages),
		"publish/dropped": dropped(s), "bytes/received": s.In.Bytes, "bytes/sent": s.Out.Bytes,
		"sockets": s.Connections.Accepted, "connections": s.Connections.Connects,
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

func sum(byQoS [3]int64) int64 { return byQoS[0] + byQoS[1] + byQoS[2] }

func dropped(s *exporter.Snapshot) int64 {
	d := &s.Dropped
	return d.Full + d.Expired + d.TooLarge + d.SharedGone + d.QueueLimit
}

func retainedCount(s *exporter.Snapshot) int64 {
	if s.Store != nil {
		return s.Store.Retained
	}
	return s.RocketMQ.Retained.Messages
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
