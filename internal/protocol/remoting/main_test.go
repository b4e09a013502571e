package remoting

import (
	"context"
	"testing"

	"go.uber.org/goleak"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// client creates a client that is closed when the test ends. The request timeout is long unless the
// test sets it.
func client(t testing.TB, o Options) *Client {
	t.Helper()
	if o.RequestTimeout == 0 {
		o.RequestTimeout = testutil.Timeout
	}
	c, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// fake starts a broker that is also its own name server, and returns a client for it and its
// address.
func fake(t testing.TB, b *remotingtest.Broker) (*Client, string) {
	t.Helper()
	s := remotingtest.Start(t, b.Handle)
	b.At(s.Addr())
	return client(t, Options{Namesrv: []string{s.Addr()}}), s.Addr()
}

// receive waits for a value.
func receive[T any](t testing.TB, ch <-chan T) T {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
	defer cancel()
	select {
	case v := <-ch:
		return v
	case <-ctx.Done():
		t.Fatal("timed out waiting for a value")
		panic("unreachable")
	}
}

// sent holds the arguments of a Send callback.
type sent struct {
	n      int // index of the send
	result SendResult
	err    error
}

// okSend responds to a send with success.
func okSend(r *remotingtest.Request) {
	r.Reply(0, "", map[string]string{"msgId": "M", "queueId": r.Fields["e"], "queueOffset": "7"}, nil)
}
