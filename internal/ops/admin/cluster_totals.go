package admin

import (
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// totalSeries are the figures of Overview.Total over time. Every node adds them up from the
// announcements, so that a chart of the whole cluster needs no request to the other nodes.
var totalSeries = []struct {
	name  string
	value func(*Load) float64
}{
	{"devices", func(l *Load) float64 { return float64(l.Devices()) }},
	{"lag", func(l *Load) float64 { return float64(l.LargestLag()) }},
	{"received", func(l *Load) float64 { return l.Rates.Received }},
	{"sent", func(l *Load) float64 { return l.Rates.Sent }},
	{"refused", func(l *Load) float64 { return l.Rates.Refused }},
	{"publishesRefused", func(l *Load) float64 { return l.Rates.PublishesRefused }},
	{"dropped", func(l *Load) float64 { return l.Rates.Dropped }},
}

// RecordTotals adds a point to the result of Totals. It must be called after each History.Record.
func (c *Cluster) RecordTotals(at time.Time) {
	h := c.local.opts.History
	now := h.sampleBefore(at, 0)
	before := h.sampleBefore(now.at, minRateInterval)
	if now.s == nil || !before.at.Before(now.at) {
		return
	}

	total := loadOf(&now, &before)
	total.add(&TotalsOf(c.announcedNodes(at)).Load)
	values := make([]float64, len(totalSeries))
	for i, s := range totalSeries {
		values[i] = s.value(&total)
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	h.totals.add(at, values)
}

// announcedNodes describes the other nodes without waiting for the session log.
func (c *Cluster) announcedNodes(now time.Time) (nodes []Node) {
	c.rosterMu.Lock()
	defer c.rosterMu.Unlock()
	for _, e := range c.roster.list(now) {
		nodes = append(nodes, e.describe(nil, now))
	}
	return nodes
}

// Totals returns the last hour or the last day of the series in totalSeries. They end with current,
// so that a chart agrees with the figures beside it.
func (c *Cluster) Totals(day bool, current *Load) Series {
	h := c.local.opts.History
	h.mu.Lock()
	all := h.totals.read(day, len(totalSeries), func(i int) string { return totalSeries[i].name })
	h.mu.Unlock()

	if now := time.Now().Unix(); len(all.Times) > 0 && now > all.Times[len(all.Times)-1] {
		all.Times = append(all.Times, now)
		for _, s := range totalSeries {
			all.Values[s.name] = append(all.Values[s.name], float32(s.value(current)))
		}
	}
	return all
}

// OfflineDevices returns Overview.Offline without the sessions of bridges and webhooks.
func (a *Admin) OfflineDevices(o *Overview) int64 {
	offline := o.Offline
	// after an error, they are counted as devices
	sessions, _, _ := a.opts.Store.Clients(&store.ClientQuery{Prefix: store.ConsumerPrefix, Limit: MaxPageSize})
	for _, s := range sessions {
		if IsConsumer(s.Client, s.Principal) && s.Persistent && !s.ConnectedElsewhere && a.opts.Sessions.Client(s.Client) == nil {
			offline--
		}
	}
	return max(offline, 0)
}
