package hook

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Only the statuses of a restarting server are retried, and only once.
func TestRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(t, reply{})
		l := newLogin(t, Options{Login: Hook{URL: s.url}})
		for status, want := range map[int]int{429: 1, 500: 1, 501: 1, 502: 2, 503: 2, 504: 2, 505: 1} {
			s.set("", reply{status: status})
			_, result := l.Authenticate(connectAs("u", "p"))
			if got := len(s.take()); result != auth.HookUnavailable || got != want {
				t.Errorf("status %d: %v after %d requests, want %d", status, result, got, want)
			}
		}
	})
}

// slowServer allows each request after a delay, and counts the requests.
func slowServer(t *testing.T, delay time.Duration) (url string, requests *atomic.Int64) {
	requests = new(atomic.Int64)
	return serve(t, func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		<-time.After(delay)
		w.WriteHeader(http.StatusNoContent)
	}), requests
}

// A CONNECT waits for its turn until its own deadline, and the server then has the whole timeout.
// For other requests, the timeout includes the wait.
func TestWaitingForATurn(t *testing.T) {
	const delay, timeout = 4 * time.Second, 5 * time.Second
	for name, tt := range map[string]struct {
		mayWait  time.Duration // 0 if the request is not for a CONNECT
		isGone   bool
		want     auth.Result
		requests int64
	}{
		"in time":    {mayWait: time.Minute, want: auth.Allowed, requests: 1},
		"too late":   {mayWait: time.Second, want: auth.Busy},
		"gone":       {mayWait: time.Minute, isGone: true, want: auth.Busy},
		"no CONNECT": {want: auth.HookUnavailable, requests: 1},
	} {
		testutil.Simulate(t, name, func(t *testing.T) {
			url, requests := slowServer(t, delay)
			l := newLogin(t, Options{MaxConnections: 1, Login: Hook{URL: url, Timeout: timeout}})
			go l.Authenticate(connectAs("first", "p"))
			synctest.Wait()

			client := connectAs("u", "p")
			if tt.mayWait > 0 {
				client.WaitUntil, client.Gone = time.Now().Add(tt.mayWait), func() bool { return tt.isGone }
			}
			who, result := l.Authenticate(client)
			if got := requests.Load() - 1; result != tt.want || got != tt.requests {
				t.Errorf("%v (%v) after %d requests", result, who.Err, got)
			}
			if result == auth.Busy && !strings.Contains(auth.HintOf(who.Err, noHint), "raise httpMaxConnections") {
				t.Errorf("the hint is %q", auth.HintOf(who.Err, noHint))
			}

			<-time.After(time.Minute)
			if who, result := l.Authenticate(connectAs("last", "p")); result != auth.Allowed {
				t.Errorf("the slot was not freed: %v, %v", result, who.Err)
			}
		})
	}
}

// Clients share their part of httpMaxConnections if they have the same verified user name. Without
// one, they share it if they have the same address.
func TestWhoSharesConnections(t *testing.T) {
	type client struct{ user, addr string }
	const host, neighbor = "192.0.2.1", "192.0.2.2"
	for name, tt := range map[string]struct {
		clients        [2]client
		inLogin, inACL bool
	}{
		"one user":            {[2]client{{"u", host}, {"u", neighbor}}, false, true},
		"one address":         {[2]client{{"u", host}, {"v", host}}, true, false},
		"anonymous":           {[2]client{{"", host}, {"", neighbor}}, false, false},
		"mapped to IPv6":      {[2]client{{"", "::ffff:" + host}, {"", "::ffff:" + neighbor}}, false, false},
		"one IPv6 network":    {[2]client{{"", "2001:db8::1"}, {"", "2001:db8::2"}}, true, true},
		"other IPv6 networks": {[2]client{{"", "2001:db8::1"}, {"", "2001:db8:0:1::1"}}, false, false},
	} {
		testutil.Simulate(t, name, func(t *testing.T) {
			loginURL, logins := slowServer(t, time.Second)
			aclURL, checks := slowServer(t, time.Second)
			o := Options{MaxConnections: 2, Login: Hook{URL: loginURL}, ACL: Hook{URL: aclURL}}
			l, p := newLogin(t, o), newPermissions(t, o)

			var all sync.WaitGroup
			defer all.Wait()
			for _, c := range tt.clients {
				q := publishAs(c.user, "a")
				q.Client.Remote = netip.AddrPortFrom(netip.MustParseAddr(c.addr), 4711)
				all.Go(func() { l.Authenticate(q.Client) })
				all.Go(func() { _, _ = p.Authorize(t.Context(), q) })
			}
			synctest.Wait()
			if (logins.Load() == 1) != tt.inLogin || (checks.Load() == 1) != tt.inACL {
				t.Errorf("%d logins and %d permission checks are in flight", logins.Load(), checks.Load())
			}
		})
	}
}

func TestWaitingGroupsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, served := newFairLimiter(1), make(chan string, 10)
		var all sync.WaitGroup
		for _, name := range strings.Split("xaaabbc", "") {
			all.Go(func() {
				g, _ := l.acquire(t.Context(), name)
				served <- name
				<-time.After(time.Second)
				l.release(g)
			})
			synctest.Wait()
		}
		all.Wait()
		close(served)

		var order strings.Builder
		for name := range served {
			order.WriteString(name)
		}
		if got := order.String(); got != "xabcaba" {
			t.Errorf("the groups were served in the order %s", got)
		}
	})
}

// Whichever requests end, no request waits while its group has fewer in flight than slots are free.
func TestNoRequestWaitsNeedlessly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const slots, groups = 8, 3
		type request struct {
			group   int
			started atomic.Bool
			end     context.CancelFunc
		}
		l, random := newFairLimiter(slots), rand.New(rand.NewPCG(testutil.Seed(t), 0))
		var requests []*request
		for step := range 1000 {
			if i := random.IntN(3 * slots); i < len(requests) {
				requests[i].end()
				requests = slices.Delete(requests, i, i+1)
			} else {
				ctx, end := context.WithCancel(t.Context())
				r := &request{group: random.IntN(groups), end: end}
				requests = append(requests, r)
				go func() {
					if g, err := l.acquire(ctx, fmt.Sprint(r.group)); err == nil {
						r.started.Store(true)
						<-ctx.Done()
						l.release(g)
					}
				}()
			}
			synctest.Wait()

			free, inFlight := slots, [groups]int{}
			for _, r := range requests {
				if r.started.Load() {
					free--
					inFlight[r.group]++
				}
			}
			for _, r := range requests {
				if !r.started.Load() && inFlight[r.group] < free {
					t.Fatalf("step %d: group %d waits with %v in flight and %d free", step, r.group, inFlight, free)
				}
			}
		}
	})
}

// Dials that outlive their requests count toward httpMaxConnections, or an unreachable server would
// use up the node's file descriptors.
func TestHangingDialsAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var dials atomic.Int64
		hang := func(context.Context, string, string) (net.Conn, error) {
			dials.Add(1)
			<-t.Context().Done()
			return nil, errors.New("unreachable")
		}
		l := newLogin(t, Options{MaxConnections: 2, Dial: hang, Login: Hook{URL: serve(t, neverRespond), Timeout: time.Second}})
		for range 5 {
			l.Authenticate(connectAs("u", "p"))
		}
		if n := dials.Load(); n != 2 {
			t.Errorf("%d dials are in flight, want 2", n)
		}
	})
}

func TestNoConnectionOutlivesClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var open atomic.Int64
		s := unstartedServer(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, keySetWith("a").body) })
		s.Config.ConnState = func(_ net.Conn, state http.ConnState) {
			open.Add(map[http.ConnState]int64{http.StateNew: 1, http.StateClosed: -1}[state])
		}
		s.Start()

		l, k := newLogin(t, Options{Login: Hook{URL: s.URL}}), newKeySet(t, KeySetOptions{URL: s.URL})
		l.Authenticate(connectAs("u", "p"))
		testutil.WhenIdle(t, "a connection is kept for the next login", func() bool { return open.Load() > 0 })
		l.Close()
		k.Close()
		testutil.WhenIdle(t, "all connections are closed", func() bool { return open.Load() == 0 })
	})
}

// A client that disconnects says nothing about the health of the server.
func TestCanceledRequestIsNoFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPermissions(t, Options{ACL: Hook{URL: serve(t, neverRespond)}})
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, cancel)
		if got, err := p.Authorize(ctx, publishAs("u", "a")); got.Allowed || err == nil || p.Stats().Failed.Load() != 0 {
			t.Errorf("%+v, %v, %d failures", got, err, p.Stats().Failed.Load())
		}
	})
}
