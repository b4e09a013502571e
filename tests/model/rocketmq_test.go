package model

import (
	"net"
	"sort"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
)

// rocketMQ is testkit's in-memory cluster on the model's network.
type rocketMQ struct {
	testing.TB
	host    *memnet.Host
	cluster *testkit.FakeCluster
}

// Listen implements remotingtest.Network.
func (r *rocketMQ) Listen(_, addr string) (net.Listener, error) { return r.host.Listen(addr) }

func startRocketMQ(w *world) *rocketMQ {
	r := &rocketMQ{TB: w.t, host: w.net.NewHost()}
	r.cluster = testkit.StartFakeCluster(r, 2)
	// The first-level topic c has no RocketMQ topic, so it uses the default one.
	r.cluster.Topics = map[string]int{"a": 1, "b": 1, "MQTT_DEFAULT": 1, "MQTT_SYS_TOPIC": 1}
	for _, b := range r.cluster.Brokers {
		b.Hook = (&longPolls{broker: b, parked: map[*remotingtest.Request]bool{}}).handle
	}
	return r
}

func (r *rocketMQ) settings() []string {
	return []string{"NAMESRV_ADDR=" + r.cluster.NameServer.Addr(), "localAddress=127.0.0.1", "nodeTimeout=4s", "queueFailover=3s"}
}

// longPolls adds long polling and the search by time to a testkit.FakeBroker.
type longPolls struct {
	broker  *testkit.FakeBroker
	serving sync.Map // the requests that are being passed on to the broker

	mu     sync.Mutex
	parked map[*remotingtest.Request]bool
}

const codeSearchByTime = 29

func (l *longPolls) handle(r *remotingtest.Request) (handled bool) {
	if _, ok := l.serving.LoadAndDelete(r); ok {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	switch r.Code {
	case codeSearchByTime:
		log := l.queue(r)
		offset := sort.Search(len(log), func(i int) bool { return log[i].At >= field(r, "timestamp") })
		r.Reply(0, "", map[string]string{"offset": strconv.Itoa(offset)}, nil)
	case testkit.CodePull:
		l.parked[r] = true
		time.AfterFunc(time.Duration(field(r, "suspendTimeoutMillis"))*time.Millisecond, func() {
			l.mu.Lock()
			defer l.mu.Unlock()
			if l.parked[r] {
				l.serveLocked(r)
			}
		})
	default:
		l.serveLocked(r)
	}
	for pull := range l.parked {
		if field(pull, "queueOffset") != int64(len(l.queue(pull))) {
			l.serveLocked(pull)
		}
	}
	return true
}

func (l *longPolls) serveLocked(r *remotingtest.Request) {
	delete(l.parked, r)
	l.serving.Store(r, true)
	l.broker.Handle(r)
}

func (l *longPolls) queue(r *remotingtest.Request) []testkit.Sent {
	l.broker.Mu.Lock()
	defer l.broker.Mu.Unlock()
	return l.broker.Log[r.Fields["topic"]+"/"+r.Fields["queueId"]]
}

func field(r *remotingtest.Request, name string) int64 {
	n, _ := strconv.ParseInt(r.Fields[name], 10, 64) // a missing field is 0
	return n
}
