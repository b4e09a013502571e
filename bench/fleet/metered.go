package main

import (
	"net/http"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/rocketmq"
)

const (
	sessionRecordsRead  = "rocketmq_session_records_read_total"
	retainedRecordsRead = "rocketmq_retained_records_read_total"
	retainedRewritten   = "rocketmq_retained_records_renewed_total"

	// httpPollInterval is long because each request adds to the CPU time that is being measured.
	httpPollInterval = 100 * time.Millisecond
)

// meteredNode is a node whose traffic with RocketMQ is counted.
type meteredNode struct {
	*peer.Process
	meter *rocketmq.Meter
}

// startMeteredNode returns nil if the run has ended.
func (l *lab) startMeteredNode() *meteredNode {
	meter, err := l.cluster.StartMeter()
	if err != nil {
		l.fail(err)
		return nil
	}
	l.meters = append(l.meters, meter)

	n := l.startBroker(l.clusterSettings(meter.Namesrv))
	if n == nil {
		return nil
	}
	return &meteredNode{n, meter}
}

// awaitReady waits until a load balancer would send clients to the node.
func (l *lab) awaitReady(n *peer.Process) {
	url := strings.TrimSuffix(n.Metrics, "metrics") + "readyz"
	l.poll("the node is ready", httpPollInterval, func() bool {
		status, _ := l.get(url)
		return status == http.StatusOK
	})
}
