package peers

import (
	"context"
	"encoding/json"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/peers/peerstest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// job is the input of the test operations, which take Time and return Size bytes.
type job struct {
	ID, Size int
	Time     time.Duration
}

type execution struct {
	job
	at  time.Time
	who operator.Caller
}

type node struct {
	*Exchange
	recordMu sync.Mutex
	ran      []execution
	heard    []Announcement
}

func newNode(network *peerstest.Network, id uint64) *node {
	n := &node{}
	n.Exchange = New(Options{
		Channel: network, Name: "mqtt", Self: func() uint64 { return id }, Status: func() any { return "well" },
		Operations: map[string]Operation{"read": {operator.View, n.execute}, "act": {operator.Manage, n.execute}},
		Log:        slog.New(slog.DiscardHandler),
		Heard: func(a Announcement) {
			n.recordMu.Lock()
			defer n.recordMu.Unlock()
			n.heard = append(n.heard, a)
		},
	})
	n.clock.elapsed = time.Duration(id%3) * time.Hour
	return n
}

func (n *node) stop() { n.Close(context.Background()) }

func startNode(t *testing.T, network *peerstest.Network, id uint64) *node {
	t.Helper()
	n := newNode(network, id)
	n.Start()
	t.Cleanup(n.stop)
	return n
}

// startPair returns the nodes 1 and 2 once their announcements have slowed down.
func startPair(t *testing.T) (network *peerstest.Network, a, b *node) {
	t.Helper()
	network = &peerstest.Network{}
	a, b = startNode(t, network, 1), startNode(t, network, 2)
	time.Sleep(2 * Interval)
	return network, a, b
}

func (n *node) execute(ctx context.Context, input json.RawMessage) (any, error) {
	var j job
	if err := json.Unmarshal(input, &j); err != nil {
		return nil, err
	}

	n.recordMu.Lock()
	n.ran = append(n.ran, execution{j, time.Now(), operator.CallerOf(ctx)})
	n.recordMu.Unlock()
	syncutil.Sleep(ctx, j.Time)
	return strings.Repeat("x", j.Size), nil
}

func (n *node) executions() []execution {
	n.recordMu.Lock()
	defer n.recordMu.Unlock()
	return slices.Clone(n.ran)
}

func (n *node) announcements() []Announcement {
	n.recordMu.Lock()
	defer n.recordMu.Unlock()
	return slices.Clone(n.heard)
}

func as(role operator.Role) context.Context {
	return operator.WithCaller(context.Background(), operator.Caller{Name: "admin", Role: role, From: "192.0.2.1"})
}

// ask asks node 2 as an operator.
func (n *node) ask(operation string, input any) Answer {
	return n.Ask(as(operator.Operator), []uint64{2}, operation, input)[0]
}

func wantFailure(t *testing.T, got Answer, reason string, mayHaveRun bool) {
	t.Helper()
	if f := got.Failure; f == nil || !strings.Contains(f.Cause, reason) || f.MayHaveRun != mayHaveRun {
		t.Errorf("failure = %+v, want %q with MayHaveRun %t", f, reason, mayHaveRun)
	}
}

func wantOutput(t *testing.T, got Answer, want string) {
	t.Helper()
	if string(got.Output) != want {
		t.Errorf("output = %s with the failure %+v, want %s", got.Output, got.Failure, want)
	}
}
