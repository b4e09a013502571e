//go:build long

package rocketmq

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Both during startup and later, a node logs what is wrong with RocketMQ, where, and how to fix it.
// Once the problem is fixed, the node continues without a restart.
func TestProblemsOfARealBroker(t *testing.T) {
	// The broker registers an address on which nothing listens.
	c := rocketmqtest.Start(t, rocketmqtest.Options{BrokerIP: "127.0.0.2"})
	client, err := remoting.New(remoting.Options{Namesrv: []string{c.Namesrv()}})
	testutil.Must(t, err)
	defer client.Close()
	out := &testutil.LogBuffer{}
	log := slog.New(slog.NewTextHandler(out, nil))
	problems := health.NewTracker(log)
	opened := make(chan *Store)
	began := time.Now()
	go func() {
		s, err := Open(Options{
			Client: client, Dir: t.TempDir(), Logger: log, Problems: problems, Context: t.Context(), RouteInterval: 300 * time.Millisecond,
			Steady: store.NewSteadyClock(func() time.Time { return time.Now().Add(-10 * time.Minute) }),
		})
		if err != nil {
			t.Error(err)
		}
		opened <- s
	}()
	expectProblem := func(what ...string) {
		t.Helper()
		testutil.Eventually(t, strings.Join(what, ", "), func() bool { return out.HasLine(what...) && hasProblem(problems, what[0]) })
	}
	b := c.Broker(0)
	expectProblem("a broker cannot be reached at its registered address", "address=127.0.0.2:", "broker="+b.Name, "brokerIP1")
	testutil.Eventually(t, "the node is waiting", func() bool { return out.HasLine("waiting for RocketMQ", "127.0.0.2:") })
	t.Logf("both were logged after %v", time.Since(began))
	if f := cluster.Examine(t.Context(), client, c.Namesrv()); len(f) != 2 || f[1].Level != cluster.LevelError ||
		!strings.HasPrefix(f[1].Text, "broker "+b.Name+" registered the address 127.0.0.2:") || !strings.Contains(f[1].Hint, "brokerIP1") {
		t.Errorf("Examine returned %+v", f)
	}
	select {
	case <-opened:
		t.Fatal("the store opened although the broker is unreachable")
	default:
	}

	testutil.Must(t, b.Kill())
	b.Conf("brokerIP1", "127.0.0.1")
	testutil.Must(t, b.Start())
	s := <-opened
	defer func() { testutil.Must(t, s.Close()) }()
	expectProblem("the clock of a broker differs", "address="+b.Addr, "ahead=10m", "NTP")
	testutil.Eventually(t, "the address problem is resolved", func() bool { return !hasProblem(problems, "a broker cannot be reached") })

	testutil.Must(t, b.CreateTypedTopic("typed", "FIFO"))
	testutil.Must(t, s.SetStaticFirstTopics([]string{"typed"}))
	if got := selectedTopic(t, s, "typed/x"); got != "typed" {
		t.Errorf("typed/x goes to topic %s", got)
	}
	expectProblem("is not configured for normal messages", "topic=typed", "type=FIFO", "another first-level topic")
	if all := strings.Join(health.Lines(problems.Public()), "\n"); strings.Contains(all, "topic=") {
		t.Errorf("the health check exposes topic names: %s", all)
	}
}

// hasProblem reports whether the description of any ongoing problem contains the given text.
func hasProblem(t *health.Tracker, what string) bool {
	return strings.Contains(strings.Join(health.Lines(t.Public()), "\n"), what)
}
