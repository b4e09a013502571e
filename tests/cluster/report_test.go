//go:build rocketmq || long

package cluster

import (
	"fmt"
	"slices"
	"time"
)

// report logs statistics about deliveries and connections.
func (c *workload) report() {
	c.t.Helper()
	var connects, takeovers, offline []time.Duration
	messages, again, conns := 0, 0, 0
	refused := map[string]int{}
	for _, r := range c.roamers {
		r.mu.Lock()
		connects, takeovers, offline = append(connects, r.connectLatencies...), append(takeovers, r.takeover...),
			append(offline, r.offline...)
		conns += r.conns
		for reason, n := range r.refused {
			refused[reason] += n
		}
		r.mu.Unlock()
	}
	for _, r := range c.readers {
		messages += r.arrived()
		again += r.repeats
	}
	c.t.Logf("%d deliveries, %d repeated; %d connections; CONNECT to CONNACK %s; takeover time %s; time offline %s; refused CONNECTs: %v",
		messages, again, conns, quantiles(connects), quantiles(takeovers), quantiles(offline), refused)
}

// quantiles formats the median, 99th percentile and maximum of d.
func quantiles(d []time.Duration) string {
	if len(d) == 0 {
		return "-"
	}
	slices.Sort(d)
	at := func(q float64) time.Duration { return d[int(q*float64(len(d)-1))].Round(time.Millisecond) }
	return fmt.Sprintf("p50 %v p99 %v max %v", at(0.5), at(0.99), at(1))
}
