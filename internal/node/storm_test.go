package node_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// startSlowHook returns the URL of a server that allows everything after a delay.
func startSlowHook(t *testing.T, delay time.Duration) string {
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		time.Sleep(delay)
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write([]byte(`{"result":"allow"}`))
	})}
	l := memnet.Listen(t, "127.0.0.1:0")
	go func() { _ = server.Serve(l) }()
	t.Cleanup(func() { _ = server.Close() })
	return "http://" + l.Addr().String()
}

func (s *simulated) beginConnect(id string, options ...mqtttest.Option) *mqtttest.Client {
	hello := mqtttest.Hello(id, options...)
	c := s.Dial(hello.Version)
	c.MustSend(hello)
	return c
}

// isServed reports whether a CONNECT is accepted or closed, and fails the test if it is refused.
func isServed(t *testing.T, c *mqtttest.Client) bool {
	t.Helper()
	p, err := c.Read(time.Hour)
	if mqtttest.IsClosed(err) {
		return false
	}
	if ack, ok := p.(*mqtt.Connack); !ok || ack.Code != mqtt.Success {
		t.Fatalf("got %+v, %v; want an accepted or a closed connection", p, err)
	}
	return true
}

// storm connects the clients at once, and returns the IDs of those that were closed.
func (s *simulated) storm(ids []string) (closed []string) {
	s.t.Helper()
	var clients []*mqtttest.Client
	for _, id := range ids {
		clients = append(clients, s.beginConnect(id, withWill, func(p *mqtt.Connect) { p.HasUsername, p.Username = true, []byte("plug") }))
	}
	for i, c := range clients {
		if !isServed(s.t, c) {
			closed = append(closed, ids[i])
		}
	}
	return closed
}

func deviceIDs(n int) (ids []string) {
	for i := range n {
		ids = append(ids, fmt.Sprint("plug-", i))
	}
	return ids
}

func (s *simulated) expectCause(id, want string) {
	s.t.Helper()
	e, err := s.admin().Cluster().Explain(s.t.Context(), "", id, "")
	if err != nil || !strings.Contains(e.Cause, want) || !strings.Contains(s.Log(), want) {
		s.t.Errorf("the log or the explanation lacks %q: %+v, %v", want, e, err)
	}
}

// Each queue serves one CONNECT in a tenth of connectTimeout, and is given more than it can serve.
func TestWaitingConnectIsNeverRefused(t *testing.T) {
	for name, queue := range map[string]struct {
		cause string
		start func(t *testing.T, step time.Duration, timeout string) *simulated
	}{
		"login hook": {"too many clients are authenticating at once", func(t *testing.T, step time.Duration, timeout string) *simulated {
			url := startSlowHook(t, step)
			return simulate(t, timeout, "httpMaxConnections=2", "httpLoginUrl="+url, fmt.Sprint("httpLoginTimeout=", 2*step))
		}},
		"ACL hook": {"the authorization server is unavailable", func(t *testing.T, step time.Duration, timeout string) *simulated {
			url := startSlowHook(t, step)
			return simulate(t, timeout, "httpMaxConnections=2", "httpAclUrl="+url, fmt.Sprint("httpAclTimeout=", 2*step))
		}},
		"store": {"too many clients are connecting at once", func(t *testing.T, step time.Duration, timeout string) *simulated {
			s := simulate(t, timeout, "maxPendingConnects=1")
			s.slowDown(errorfs.OpFileSyncData, step)
			return s
		}},
	} {
		for _, timeout := range []time.Duration{time.Second, 10 * time.Second, time.Minute} {
			testutil.Simulate(t, fmt.Sprint(name, " ", timeout), func(t *testing.T) {
				s := queue.start(t, timeout/10, fmt.Sprintf("connectTimeout=%dms", timeout.Milliseconds()))
				const devices, leastServed = 40, 6 // more than the store's queue holds
				waiting := s.storm(deviceIDs(devices))
				if len(waiting) == 0 || len(waiting) > devices-leastServed {
					t.Fatalf("%d of %d connections were closed", len(waiting), devices)
				}
				s.expectCause(waiting[len(waiting)-1], queue.cause)
				if n := s.Node().Sessions().Stats().Refused[session.RefusedUnavailable].Load(); n != int64(len(waiting)) {
					t.Errorf("%d of %d closed connections were counted", n, len(waiting))
				}

				for len(waiting) > 0 {
					before := len(waiting)
					waiting = s.storm(waiting)
					if len(waiting) == before {
						t.Fatalf("none of %d retries was served", before)
					}
				}
			})
		}
	}
}

func TestConnectWaitsForALaggingSessionLog(t *testing.T) {
	for _, timeout := range []time.Duration{2 * time.Second, 10 * time.Second} {
		testutil.Simulate(t, timeout.String(), func(t *testing.T) {
			c := startUnevenCluster(t)
			s := c.start(0, fmt.Sprint("connectTimeout=", timeout)).simulated
			defer c.System.HoldSessionLog()()
			s.beginConnect("first", withWill)
			time.Sleep(time.Second)

			// While the log lags, a few CONNECTs at a time may use it.
			var last *mqtttest.Client
			for i, id := range deviceIDs(50) {
				c := s.beginConnect(id, withWill)
				if i == 10 { // the newest waiter goes first
					last = c
				}
			}
			if isServed(t, last) {
				t.Error("a CONNECT was accepted without the session log")
			}
			s.expectCause("plug-10", "this node is behind a system log")
		})
	}
}

// A CONNECT ends within its timeout, whether it waits for the store or for its previous connection.
func TestConnectDuringAnOutage(t *testing.T) {
	for _, timeout := range []time.Duration{2 * time.Second, 10 * time.Second} {
		testutil.Simulate(t, timeout.String(), func(t *testing.T) {
			c := startUnevenCluster(t)
			s := c.start(0, fmt.Sprint("connectTimeout=", timeout), "nodeTimeout=5m").simulated
			s.Connect("plug", mqtttest.Persistent)
			defer c.System.HoldSessionLog()()
			again, other := s.beginConnect("plug", mqtttest.Persistent), s.beginConnect("other", mqtttest.Persistent)
			other.ExpectClose()
			if isServed(t, again) || !strings.Contains(s.Log(), "previous connection to end") {
				t.Error("the CONNECT did not wait for the previous connection")
			}
		})
	}
}

func TestLateConnect(t *testing.T) {
	type lateConnect func(delay time.Duration, id string, options ...mqtttest.Option) (served bool)
	start := func(t *testing.T) (s *simulated, watcher *mqtttest.Client, connectAfter lateConnect) {
		s = simulate(t)
		time.Sleep(time.Second) // the first tick of the timeouts is longer
		watcher = s.Connect("watcher")
		watcher.Subscribe("plug/state", 0)
		return s, watcher, func(delay time.Duration, id string, options ...mqtttest.Option) bool {
			c := s.Dial(mqtt.V5)
			time.Sleep(delay)
			c.MustSend(mqtttest.Hello(id, options...))
			return isServed(t, c)
		}
	}
	const slow, tooSlow = 9300 * time.Millisecond, 9600 * time.Millisecond

	testutil.Simulate(t, "is served if it need not wait", func(t *testing.T) {
		_, _, connectAfter := start(t)
		if !connectAfter(slow, "plug", withWill) || !connectAfter(tooSlow, "needs no store") {
			t.Error("a slow device was not served")
		}
	})
	testutil.Simulate(t, "touches no session", func(t *testing.T) {
		s, watcher, connectAfter := start(t)
		old := s.Connect("plug", withWill)
		if connectAfter(tooSlow, "plug") || connectAfter(tooSlow, "new", withWill) {
			t.Error("a CONNECT was served without time for the store")
		}
		old.Ping()
		watcher.Ping() // no will has arrived
		s.expectCause("new", "too little time was left")
	})
	testutil.Simulate(t, "does not blame the store", func(t *testing.T) {
		s, watcher, connectAfter := start(t)
		s.slowDown(errorfs.OpFileSyncData, 900*time.Millisecond)
		if connectAfter(slow, "plug", withWill) {
			t.Error("a CONNECT was served after its timeout")
		}
		time.Sleep(time.Minute)
		watcher.Ping()
	})
}
