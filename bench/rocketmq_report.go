package main

import (
	"fmt"
	"runtime"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/prose"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/rocketmq"
)

// rocketmqReport returns the RocketMQ part of RESULTS.md.
func rocketmqReport(t *table, o options) string {
	var b strings.Builder
	b.WriteString("# On RocketMQ\n")
	writeIncompleteNote(&b, t.finished)
	writeRocketMQSetup(&b, t, t.machine, o)
	for _, s := range t.scenarios {
		writeScenario(&b, t, s)
	}
	return prose.Wrap(b.String())
}

func writeRocketMQSetup(b *strings.Builder, t *table, m *machine, o options) {
	fmt.Fprintf(b,
		"\nMeasured on %s with %s, %d cores (%s) and %s. The load average was %s before the run and %s after it. "+
			"The disk uses %s, and the median fdatasync takes %s µs.\n",
		m.began.Format("2006-01-02"), m.kernel, runtime.NumCPU(), m.cpu, runtime.Version(), m.loadBefore, m.loadAfter,
		m.disk, number(float64(m.fsync.Quantile(0.5))/float64(time.Microsecond)))
	fmt.Fprintf(b,
		"RocketMQ %s runs as a name server and one broker with default settings, G1 and a 2 GB heap. "+
			"Each topic has %d queues. Each node is a separate process of rocketmqtt %s, "+
			"with the meta module disabled unless the scenario uses retained messages.\n",
		rocketmq.Version, rocketmq.Queues, m.versions["rocketmqtt"])
	fmt.Fprintf(b,
		"All processes share the cores.\n\nRounds: %d. Each measurement lasts %s (%s for latency), after a warm-up of %s. "+
			"Payloads are %d bytes, and a node adds %d bytes of properties.\n\n",
		o.rounds, o.measure, lowRateFactor*o.measure, warmup, clusterPayload, t.properties)
	b.WriteString(
		"The bare client is this repository's RocketMQ client package, without MQTT. " +
			"It runs inside the load generator, so its CPU time is not shown.\n" +
			"*CPU* is the total over the nodes. A *ratio* above 1 means that the row *rocketmqtt* is better than the ratio's row.\n")
}
