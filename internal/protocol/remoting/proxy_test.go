package remoting

import (
	"errors"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const proxiedBroker = "broker-a@proxy"

// startProxy returns a client of a proxy, and the requests that the test has to answer.
func startProxy(t *testing.T, o Options) (*Client, <-chan *remotingtest.Request) {
	requests := make(chan *remotingtest.Request, 100)
	s := remotingtest.Start(t, func(r *remotingtest.Request) {
		if r.Code == codeClusterInfo {
			r.Reply(CodeNotSupported, "request type 106 not supported", nil, nil)
		} else {
			requests <- r
		}
	})
	o.Namesrv, o.DialTimeout, o.BackoffMin = []string{s.Addr()}, testutil.Timeout, time.Nanosecond
	c := client(t, o)
	if _, err := c.ClusterInfo(t.Context()); !errors.Is(err, ErrProxy) {
		t.Fatalf("got %v, want ErrProxy", err)
	}
	return c, requests
}

func startPull(c *Client) <-chan error {
	done := make(chan error, 1)
	c.Pull(proxiedBroker, &PullRequest{Topic: "T", Group: "G"}, time.Now().Add(time.Hour), func(_ PullResult, err error) { done <- err })
	return done
}

func TestProxyPullsHaveTheirOwnConnections(t *testing.T) {
	c, requests := startProxy(t, Options{Namespace: "ns", MaxProxyPulls: 2})
	var results []<-chan error
	pull := func() *remotingtest.Request {
		results = append(results, startPull(c))
		return receive(t, requests)
	}
	first, second, third := pull(), pull(), pull()
	if f := first.Fields; f["bname"] != "broker-a" || f["topic"] != "ns%T" || f["consumerGroup"] != "ns%G" {
		t.Errorf("the request has the fields %v", f)
	}
	if first.Conn == second.Conn || second.Conn == third.Conn || first.Conn == third.Conn {
		t.Error("two pulls share a connection")
	}
	third.Reply(CodeSystemBusy, "", nil, nil)
	_, results = receive(t, results[2]), results[:2]
	if pull().Conn != third.Conn || c.SharedPulls() != 0 {
		t.Error("an idle connection was not reused")
	}
	if pull().Conn != first.Conn || c.SharedPulls() != 1 {
		t.Error("a pull beyond the limit does not share the first connection")
	}
	generation := c.Generation(proxiedBroker, LinkPull)
	second.Conn.Close()
	for _, done := range results {
		if err := receive(t, done); !errors.Is(err, ErrUnknown) {
			t.Errorf("after the loss of a connection, a pull returned %v", err)
		}
	}
	if a, b := pull(), pull(); a.Conn == b.Conn || c.Generation(proxiedBroker, LinkPull) <= generation {
		t.Error("the pool did not start over in a new generation")
	}
}

// Taken as a broker's answer, some of these responses would drop a message for good, or hide a
// restart of the broker.
func TestProxyCannotReachTheBroker(t *testing.T) {
	for _, e := range []struct {
		code   int32
		remark string
		want   error
		lost   bool
	}{
		{1, "connect to 10.0.0.1:10911 failed", ErrNotSent, true},
		{1, "send request to </10.0.0.1:10911> failed", ErrUnknown, true},
		{1, "wait response on the channel </10.0.0.1:10911> timeout, 3000(ms)", ErrUnknown, false},
		{17, "No topic route info in name server for the topic: broker-a", ErrNotSent, true},
		{17, "CODE: 17  DESC: No topic route info in name server for the topic: broker-a\nFor more information", ErrNotSent, true},
		{3, " request type 310 not supported", ErrNotSent, true},
	} {
		c, requests := startProxy(t, Options{})
		startPull(c)
		receive(t, requests)
		done := make(chan error, 1)
		c.Send(proxiedBroker, &SendRequest{Topic: "T"}, time.Now().Add(time.Hour), func(_ SendResult, err error) { done <- err })
		receive(t, requests).Reply(e.code, e.remark, nil, nil)
		err := receive(t, done)
		if lost := c.Generation(proxiedBroker, LinkPull) == 0; !errors.Is(err, e.want) || lost != e.lost {
			t.Errorf("%s: got %v, and the loss of the pulls is %t", e.remark, err, lost)
		}
	}
}
