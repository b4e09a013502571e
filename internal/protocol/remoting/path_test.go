package remoting

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// serveAsProxy holds pulls, and answers everything else.
func serveAsProxy(r *remotingtest.Request) {
	switch r.Code {
	case codeClusterInfo:
		r.Reply(CodeNotSupported, "request type 106 not supported", nil, nil)
	case codePullMessage:
	default:
		r.Reply(CodeSuccess, "", map[string]string{"offset": "0"}, nil)
	}
}

func proxyClient(t *testing.T, o Options) *Client {
	c, err := New(o)
	testutil.Must(t, err)
	t.Cleanup(c.Close)
	if _, err := c.ClusterInfo(t.Context()); !errors.Is(err, ErrProxy) {
		t.Fatalf("got %v, want ErrProxy", err)
	}
	return c
}

func TestLeavingAPathCancelsItsPulls(t *testing.T) {
	for name, fault := range map[string]remotingtest.Handler{
		"hung": func(*remotingtest.Request) {},
		"cut from the broker": func(r *remotingtest.Request) {
			r.Reply(CodeSystemError, "wait response on the channel </10.0.0.1:10911> timeout, 3000(ms)", nil, nil)
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			first := remotingtest.Start(t, func(r *remotingtest.Request) {
				if r.Code == codeMaxOffset && r.Fields["bname"] == "broker-a" {
					fault(r)
				} else {
					serveAsProxy(r)
				}
			})
			second := remotingtest.Start(t, serveAsProxy)
			c := proxyClient(t, Options{Namesrv: []string{first.Addr(), second.Addr()}, Dial: memnet.Localhost(t).Dial})
			pull := startPull(c)
			if _, err := c.MaxOffset(t.Context(), proxiedBroker, "T", 0); err == nil {
				t.Errorf("%s: the request succeeded", name)
			}
			if err := receive(t, pull); !errors.Is(err, errPathLeft) {
				t.Errorf("%s: the pull returned %v", name, err)
			}
			for _, broker := range []string{proxiedBroker, "broker-b@proxy"} {
				_, err := c.MaxOffset(t.Context(), broker, "T", 0)
				testutil.Must(t, err)
			}
			if n := second.Accepted(); n != 1 {
				t.Errorf("%s: %d connections to the second proxy, want only the one for broker-a", name, n)
			}
		})
	}
}

// Behind a load balancer, a long poll can be the only request that depends on a hung proxy.
func TestKeepaliveEndsOnlySilentPolls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		proxies := []*remotingtest.Server{remotingtest.Start(t, serveAsProxy), remotingtest.Start(t, func(*remotingtest.Request) {})}
		var target atomic.Int32
		c := proxyClient(t, Options{Namesrv: []string{"lb:8080"}, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return memnet.Localhost(t).Dial(ctx, network, proxies[target.Load()].Addr())
		}})
		ended := make(chan int32, len(proxies))
		for i := range int32(len(proxies)) {
			target.Store(i)
			r := PullRequest{Topic: "T", Keepalive: Keepalive{Topic: "T", Silence: 6 * time.Second}}
			c.Pull(proxiedBroker, &r, time.Now().Add(time.Hour), func(PullResult, error) { ended <- i })
			synctest.Wait()
		}
		time.Sleep(time.Minute)
		if len(ended) != 1 || <-ended != 1 {
			t.Error("want the end of exactly the poll on the hung proxy")
		}
	})
}
