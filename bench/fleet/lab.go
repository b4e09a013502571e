package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/rocketmq"
)

const (
	standalone = "standalone"
	mosquitto  = "mosquitto"
	onRocketMQ = "rocketmq"

	// timeout bounds each wait for a broker.
	timeout = 3 * time.Minute
)

var (
	allTargets = []string{standalone, mosquitto, onRocketMQ}
	ourTargets = []string{standalone, onRocketMQ}
)

// bench holds the state that all scenarios share.
type bench struct {
	options
	base    string
	cluster *rocketmq.Cluster // started on first use
	runs    int
}

func (b *bench) close() (err error) {
	if b.cluster != nil {
		err = b.cluster.Close()
	}
	return errors.Join(err, os.RemoveAll(b.base))
}

// lab is one run of a scenario on one target (a broker setup). The first error ends the run, after
// which every wait returns immediately and no more rows are recorded.
type lab struct {
	*bench
	scenario *scenario
	target   string
	// first-level topic; each run has its own, so that runs can share a RocketMQ cluster
	first  string
	nodes  []*peer.Process
	meters []*rocketmq.Meter
	rows   []row

	ctx  context.Context
	fail context.CancelCauseFunc
}

func (b *bench) runScenario(s *scenario, target string, size int) (rows []row, err error) {
	if target == onRocketMQ && b.cluster == nil {
		b.cluster, err = rocketmq.Start(b.base, false, b.divide == 1)
		if err != nil {
			return nil, err
		}
	}
	b.runs++
	l := &lab{bench: b, scenario: s, target: target, first: fmt.Sprint("fleet", b.runs)}
	l.ctx, l.fail = context.WithCancelCause(context.Background())
	s.run(l, size)
	err = context.Cause(l.ctx)
	l.fail(nil) // closes the clients
	for _, n := range l.nodes {
		err = errors.Join(err, n.Stop())
	}
	for _, m := range l.meters {
		m.Close()
	}
	if err != nil {
		err = fmt.Errorf("%s, %s, size %d: %w", s.name, target, size, err)
		l.rows = append(l.rows, row{target: target, what: grouped(int64(size)), note: "failed: " + strings.SplitN(err.Error(), "\n", 2)[0]})
	}
	return l.rows, err
}

// check ends the run if err is not nil, and reports whether the run is still active.
func (l *lab) check(err error) bool {
	if err != nil {
		l.fail(err)
	}
	return l.ctx.Err() == nil
}

func (l *lab) scaled(n int) int { return max(n/l.divide, 4) }

// startNode starts a broker for the run's target. It returns nil if the run has ended.
func (l *lab) startNode(settings ...string) *peer.Process {
	if l.target == onRocketMQ {
		settings = append(settings, l.clusterSettings(l.cluster.Namesrv())...)
	}
	return l.startBroker(settings)
}

// clusterSettings returns the settings that make a node a member of the run's cluster.
func (l *lab) clusterSettings(namesrv string) []string {
	return []string{"NAMESRV_ADDR=" + namesrv, "systemTopicPrefix=MQTT_SYS_" + strings.ToUpper(l.first) + "_"}
}

func (l *lab) startBroker(settings []string) *peer.Process {
	// Disable the per-address rate limit because, unlike a real fleet, all clients come from a few
	// loopback addresses.
	settings = append(settings, "maxConnectRatePerAddress=0", "maxPacketSizeInByte=5MB")
	kind := peer.Node(settings...)
	if l.target == mosquitto {
		kinds := peer.Kinds()
		kind = kinds[slices.IndexFunc(kinds, func(k peer.Kind) bool { return k.Name == mosquitto })]
	}
	return l.startKind(kind)
}

func (l *lab) startKind(kind peer.Kind) *peer.Process {
	n, err := peer.Start(kind, l.base, l.base)
	if err == nil {
		l.nodes = append(l.nodes, n)
	}
	if !l.check(err) {
		return nil
	}
	return n
}

// crash kills a node and excludes it from later measurements.
func (l *lab) crash(n *peer.Process) {
	n.Crash()
	l.nodes = slices.DeleteFunc(l.nodes, func(o *peer.Process) bool { return o == n })
}

// metric returns the value of a node's metric, or 0 if the broker does not export it. The name is
// given without the "rocketmqtt_" prefix.
func (l *lab) metric(n *peer.Process, name string) float64 {
	if n.Metrics == "" {
		return 0
	}
	_, body := l.get(n.Metrics)
	for line := range strings.SplitSeq(body, "\n") {
		if value, ok := strings.CutPrefix(line, "rocketmqtt_"+name+" "); ok {
			v, err := strconv.ParseFloat(value, 64)
			l.check(err)
			return v
		}
	}
	return 0
}

// get makes an HTTP request. The status is 0 if the run has ended.
func (l *lab) get(url string) (status int, body string) {
	req, err := http.NewRequestWithContext(l.ctx, http.MethodGet, url, http.NoBody)
	if !l.check(err) {
		return 0, ""
	}
	resp, err := http.DefaultClient.Do(req)
	if !l.check(err) {
		return 0, ""
	}
	defer func() { _ = resp.Body.Close() }() // the body is only read, so closing cannot lose data
	b, err := io.ReadAll(resp.Body)
	l.check(err)
	return resp.StatusCode, string(b)
}

func (l *lab) pause(d time.Duration) {
	select {
	case <-time.After(d):
	case <-l.ctx.Done():
	}
}

// until polls until the given condition is true, and fails the run on timeout.
func (l *lab) until(what string, ok func() bool) { l.poll(what, 5*time.Millisecond, ok) }

// poll is like until, for a condition that is expensive to check.
func (l *lab) poll(what string, interval time.Duration, ok func() bool) {
	for deadline := time.Now().Add(timeout); l.ctx.Err() == nil && !ok(); l.pause(interval) {
		if time.Now().After(deadline) {
			l.fail(fmt.Errorf("timed out waiting until %s", what))
		}
	}
}

// settle waits until the nodes have finished their background work, which would otherwise be
// charged to the next measurement.
func (l *lab) settle() {
	if l.target == onRocketMQ {
		l.check(l.cluster.Settle())
	}
	const step = 500 * time.Millisecond
	l.until("the nodes become idle", func() bool {
		before := l.usage().cpu
		l.pause(step)
		return l.usage().cpu-before < step/20*time.Duration(len(l.nodes))
	})
}

// each calls f(0) through f(n-1), using the given number of goroutines.
func (l *lab) each(n, goroutines int, f func(i int)) {
	var next atomic.Int64
	var all sync.WaitGroup
	for range min(n, goroutines) {
		all.Go(func() {
			for i := next.Add(1) - 1; i < int64(n) && l.ctx.Err() == nil; i = next.Add(1) - 1 {
				f(int(i))
			}
		})
	}
	all.Wait()
}
