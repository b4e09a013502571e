package model

import (
	"net"
	"sort"
	"strconv"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
)

const (
	usersTopic  = "MQTT_SYS_USERS"
	nodeTimeout = 4 * time.Second
)

// rocketMQ is testkit's in-memory cluster on the model's network.
type rocketMQ struct {
	testing.TB
	host     *memnet.Host
	cluster  *testkit.FakeCluster
	failover string
	channel  channel
	listed   string // staticFirstTopics

	forgetting forgetting
	hasRetired bool // one of the two brokers is read-only or gone
}

// Listen implements remotingtest.Network.
func (r *rocketMQ) Listen(_, addr string) (net.Listener, error) { return r.host.Listen(addr) }

func startRocketMQ(w *world) *rocketMQ {
	r := &rocketMQ{TB: w.t, host: w.net.NewHost(), failover: "3s"}
	r.cluster = testkit.StartFakeCluster(r, 2)
	// The first-level topic c has no RocketMQ topic, so it uses the default one.
	r.cluster.Topics = map[string]int{"a": 1, "b": 1, "MQTT_DEFAULT": 1, "MQTT_SYS_TOPIC": 1}
	if w.setup.has("spread") {
		r.cluster.Topics["MQTT_SYS_SESSION"], r.cluster.Topics[retainedTopic] = 1, 1
	}
	if w.hasUsers {
		r.cluster.Topics[usersTopic] = 1
	}
	if w.setup.has("foreign") {
		r.addForeignTopics()
	}
	if w.setup.has("pinned") {
		r.failover = "never"
	}
	for _, b := range r.cluster.Brokers {
		search, forgets := r.searchByTime(b), w.setup.has("forgetful")
		b.Hook = func(req *remotingtest.Request) bool {
			return search(req) || r.channel.intercept(b, req) || (forgets && r.forgetting.intercept(b, req))
		}
	}
	return r
}

func (r *rocketMQ) settings(nodeName string) []string {
	return []string{
		"NAMESRV_ADDR=" + r.cluster.NameServer.Addr(), "localAddress=" + nodeName,
		"nodeTimeout=" + nodeTimeout.String(), "queueFailover=" + r.failover, "staticFirstTopics=" + r.listed,
	}
}

const codeSearchByTime = 29

// searchByTime returns a hook that adds the search by time to a broker.
func (r *rocketMQ) searchByTime(b *testkit.FakeBroker) func(*remotingtest.Request) bool {
	return func(req *remotingtest.Request) (handled bool) {
		if req.Code != codeSearchByTime {
			return false
		}
		b.Mu.Lock()
		log := b.Log[req.Fields["topic"]+"/"+req.Fields["queueId"]]
		b.Mu.Unlock()
		from := max(field(req, "timestamp"), r.forgetting.deletedBefore.Load())
		offset := sort.Search(len(log), func(i int) bool { return log[i].At >= from })
		req.Reply(0, "", map[string]string{"offset": strconv.Itoa(offset)}, nil)
		return true
	}
}

func field(r *remotingtest.Request, name string) int64 {
	n, _ := strconv.ParseInt(r.Fields[name], 10, 64) // a missing field is 0
	return n
}
