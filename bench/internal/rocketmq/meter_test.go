package rocketmq

import (
	"context"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A client that follows the route is counted, except for its requests to the name server.
func TestMeter(t *testing.T) {
	broker := new(remotingtest.Broker)
	server := remotingtest.Start(t, broker.Handle)
	broker.At(server.Addr())
	broker.AddTopic(First, 1)

	meter, err := startMeter(server.Addr(), server.Addr(), 0)
	testutil.Must(t, err)
	defer meter.Close()
	client, err := remoting.New(remoting.Options{Namesrv: []string{meter.Namesrv}})
	testutil.Must(t, err)
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()

	const size = 3 * meterBuffer
	route, err := client.Route(ctx, First)
	testutil.Must(t, err)
	addr := route.Brokers[0].Addrs[0]
	for _, batch := range []bool{false, true} {
		_, err = remotingtest.SendSync(client.Send, addr, &remoting.SendRequest{Topic: First, Body: make([]byte, size), Batch: batch})
		testutil.Must(t, err)
	}
	_, err = client.PullSync(ctx, addr, &remoting.PullRequest{Topic: First, MaxMsgs: 1})
	testutil.Must(t, err)
	_, err = client.MaxOffset(ctx, addr, First, 0)
	testutil.Must(t, err)

	got := meter.Traffic()
	if got.Requests != 4 || got.Sends != 2 || got.Pulls != 1 || got.Received/size != 1 {
		t.Errorf("got %+v, want 4 requests with 2 sends and 1 pull, and a little more than %d bytes", got, size)
	}
}
