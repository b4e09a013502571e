package rocketmq

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/logical"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
)

// A queue that ends before the checkpoint counts as truncated only if the master reported that end,
// because a slave may be lagging.
func TestSlaveIsBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, other := testkit.StartPeer(t), testkit.StartPeer(t)
		p.AddTopic("log", 1)
		s := openRoutingStore(t, p.Server.Addr(), Options{})
		route, err := s.cluster.FetchTopic(t.Context(), "log")
		if err != nil {
			t.Fatal(err)
		}
		q := s.logs.LogOf(route.Queues()[0])
		// The queue is empty, so this is beyond its end.
		read := &logical.Checkpoint{Offset: 10, Time: time.Now().UnixMilli()}
		for _, c := range []struct {
			what, brokers string
			truncated     bool
		}{
			{"the master", fmt.Sprintf(`{0:%q,1:%q}`, p.Server.Addr(), other.Server.Addr()), true},
			{"a broker that is not registered yet", `{}`, true},
			{"a slave that acts as master", fmt.Sprintf(`{1:%q}`, p.Server.Addr()), false},
			{"a former master", fmt.Sprintf(`{0:%q,1:%q}`, other.Server.Addr(), p.Server.Addr()), false},
		} {
			p.On(func(r *remotingtest.Request) bool {
				if r.Code == testkit.CodeGetClusterInfo {
					r.Reply(0, "", nil, fmt.Appendf(nil, `{"brokerAddrTable":{%q:{"brokerAddrs":%s,"brokerName":%q}}}`,
						q.Name.Broker, c.brokers, q.Name.Broker))
				}
				return r.Code == testkit.CodeGetClusterInfo
			})
			got, err := s.logs.CompareCheckpoint(t.Context(), q, read)
			if (c.truncated && (err != nil || got.Truncated != 0)) || (!c.truncated && !errors.Is(err, store.ErrUnavailable)) {
				t.Errorf("%s: truncated at %d, %v", c.what, got.Truncated, err)
			}
		}
		if addr := q.Broker.Addr(); addr != other.Server.Addr() {
			t.Errorf("the master is still at %s", addr)
		}
	})
}
