//go:build long

package rocketmq

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A node says what is wrong with RocketMQ, where, and what to change, while it waits for it and later; when that is changed it goes on by itself.
func TestTroublesOfARealBroker(t *testing.T) {
	c := rocketmqtest.Start(t, rocketmqtest.Options{Version: rocketmqtest.V540, BrokerIP: "127.0.0.2"}) // nobody listens there
	client, err := remoting.New(remoting.Options{Namesrv: []string{c.Namesrv()}})
	testutil.Must(t, err)
	defer client.Close()
	out := &testkit.Lines{}
	log := slog.New(slog.NewTextHandler(out, nil))
	troubles := cluster.NewTroubles(log)
	opened := make(chan *Store)
	began := time.Now()
	go func() {
		s, err := Open(Options{
			Client: client, Dir: t.TempDir(), Logger: log, Troubles: troubles, Context: t.Context(), RouteInterval: 300 * time.Millisecond,
			Clock: func() time.Time { return time.Now().Add(-10 * time.Minute) },
		})
		if err != nil {
			t.Error(err)
		}
		opened <- s
	}()
	says := func(what ...string) {
		t.Helper()
		testutil.Eventually(t, strings.Join(what, ", "), func() bool { return out.HasLine(what...) && said(troubles, what[0]) })
	}
	b := c.Broker(0)
	says("a broker cannot be reached at the address that it registered", "address=127.0.0.2:", "broker="+b.Name, "brokerIP1")
	testutil.Eventually(t, "it waits", func() bool { return out.HasLine("waiting for RocketMQ", "127.0.0.2:") })
	t.Logf("both were said after %v", time.Since(began))
	if f := cluster.Examine(t.Context(), client, c.Namesrv()); len(f) != 2 || f[1].Level != cluster.Broken || !strings.HasPrefix(f[1].Text, "broker "+b.Name+" says it is at 127.0.0.2:") || !strings.Contains(f[1].Hint, "brokerIP1") {
		t.Errorf("a look at it says %+v", f)
	}
	select {
	case <-opened:
		t.Fatal("the store is open")
	default:
	}

	testutil.Must(t, b.Kill())
	b.Conf("brokerIP1", "127.0.0.1")
	testutil.Must(t, b.Start())
	s := <-opened
	defer func() { testutil.Must(t, s.Close()) }()
	says("the clock of a broker differs", "address="+b.Addr, "ahead=10m", "NTP")
	testutil.Eventually(t, "the address is no trouble any more", func() bool { return !said(troubles, "a broker cannot be reached") })

	testutil.Must(t, b.CreateTyped("typed", "FIFO"))
	if got := placed(t, s, "typed/x"); got != "typed" {
		t.Errorf("it is in %s", got)
	}
	says("is not for normal messages", "topic=typed", "type=FIFO", "+message.type=NORMAL")
	if all := strings.Join(troubles.Lines(), "\n"); strings.Contains(all, "topic=") {
		t.Errorf("whoever asks for the health reads names of topics: %s", all)
	}
}

// said reports whether what is wrong now includes this.
func said(t *cluster.Troubles, what string) bool {
	return strings.Contains(strings.Join(t.Lines(), "\n"), what)
}
