package retire_test

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
)

// rocketMQ is a name server for testkit's in-memory brokers, with which brokers can join and leave,
// and have their own topics.
type rocketMQ struct {
	testing.TB
	net        *memnet.Network
	host       *memnet.Host
	nameServer *remotingtest.Server

	mu      sync.Mutex
	brokers map[string]*broker // the registered ones
	// hook, if set, sees each request to a broker first, and reports whether it has handled it.
	hook atomic.Pointer[func(*broker, *remotingtest.Request) bool]
}

type broker struct {
	*testkit.FakeBroker
	topics  map[string]int // number of queues; guarded by rocketMQ.mu, like drained
	drained bool
}

// Listen implements remotingtest.Network.
func (m *rocketMQ) Listen(_, addr string) (net.Listener, error) { return m.host.Listen(addr) }

func startRocketMQ(t *testing.T, brokers ...string) *rocketMQ {
	m := &rocketMQ{TB: t, net: memnet.New(), brokers: map[string]*broker{}}
	m.host = m.net.NewHost()
	m.nameServer = remotingtest.Start(m, m.serveRoute)
	for _, name := range brokers {
		m.add(name).topics = map[string]int{"t": 1, "MQTT_SYS_TOPIC": 1, "MQTT_SYS_SESSION": 1, "MQTT_SYS_RETAINED": 1}
	}
	return m
}

// add starts an empty broker.
func (m *rocketMQ) add(name string) *broker {
	b := &broker{topics: map[string]int{}}
	b.FakeBroker = &testkit.FakeBroker{Cluster: new(testkit.FakeCluster), Name: name, Log: map[string][]testkit.Sent{}}
	b.Server = remotingtest.Start(m, func(r *remotingtest.Request) {
		if hook := m.hook.Load(); (hook == nil || !(*hook)(b, r)) && !m.serveTopics(b, r) {
			b.Handle(r)
		}
	})
	m.mu.Lock()
	defer m.mu.Unlock()
	m.brokers[name] = b
	return b
}

func (m *rocketMQ) on(hook func(*broker, *remotingtest.Request) bool) { m.hook.Store(&hook) }

func (m *rocketMQ) setDrained(name string, drained bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.brokers[name].drained = drained
}

func (m *rocketMQ) remove(name string) {
	m.mu.Lock()
	b := m.brokers[name]
	delete(m.brokers, name)
	m.mu.Unlock()
	b.Server.Stop()
}

func (m *rocketMQ) serveTopics(b *broker, r *remotingtest.Request) (handled bool) {
	const codeTopicConfig, codeSendBatch = 351, 320
	name := cmp.Or(r.Fields["topic"], r.Fields["b"])
	m.mu.Lock()
	if r.Code == testkit.CodeCreateTopic {
		b.topics[name], _ = strconv.Atoi(r.Fields["readQueueNums"])
	}
	queues := b.topics[name]
	m.mu.Unlock()
	switch {
	case r.Code == testkit.CodeCreateTopic, r.Code == codeTopicConfig && queues > 0:
		r.Reply(0, "", nil, fmt.Appendf(nil, `{"topicName":%q,"readQueueNums":%d,"writeQueueNums":%[2]d,"perm":6}`, name, queues))
	case queues == 0 && (r.Code == testkit.CodeSend || r.Code == codeSendBatch || r.Code == testkit.CodePull):
		r.Reply(remoting.CodeTopicNotExist, "no topic", nil, nil)
	default:
		return false
	}
	return true
}

func (m *rocketMQ) serveRoute(r *remotingtest.Request) {
	type object = map[string]any
	var brokers, queues []object
	table := object{}
	m.mu.Lock()
	for name, b := range m.brokers {
		data := object{"brokerAddrs": object{"0": b.Server.Addr()}, "brokerName": name, "cluster": "lab"}
		table[name] = data
		if n, perm := b.topics[r.Fields["topic"]], 6; n > 0 {
			if b.drained {
				perm = 4
			}
			brokers = append(brokers, data)
			queues = append(queues, object{"brokerName": name, "perm": perm, "readQueueNums": n, "writeQueueNums": n})
		}
	}
	m.mu.Unlock()
	body, _ := json.Marshal(object{"brokerAddrTable": table, "brokerDatas": brokers, "queueDatas": queues})
	switch {
	case r.Code == testkit.CodeGetClusterInfo, queues != nil:
		r.Reply(0, "", nil, body)
	case r.Code == testkit.CodeGetRoute:
		r.Reply(remoting.CodeTopicNotExist, "no route", nil, nil)
	default:
		r.Reply(22, "not found", nil, nil)
	}
}

func hasTag(r *remotingtest.Request, tag string) bool {
	return r.Code == testkit.CodeSend && strings.Contains(r.Fields["i"], tag)
}

// keyOf returns the key of the first message with an MQTT topic.
func (b *broker) keyOf(name string) string {
	all := b.Appended()
	return all[slices.IndexFunc(all, func(m testkit.Sent) bool { return m.Topic == name })].Key
}

// loseSeals restarts the broker without its seals and the messages after them.
func (b *broker) loseSeals() {
	b.Server.Stop()
	b.Mu.Lock()
	for key, log := range b.Log {
		if i := slices.IndexFunc(log, func(m testkit.Sent) bool { return m.Property("TAGS") == "MQTT_SYS_SEAL" }); i >= 0 {
			b.Log[key] = log[:i:i]
		}
	}
	b.Mu.Unlock()
	b.Server.Restart()
}

// isStep reports whether a request is one of the writes that make up a move.
func isStep(r *remotingtest.Request) bool {
	const kindSnapshot, flagRewritten = 10, 4
	_, n := binary.Uvarint(r.Body) // The second byte of the first record has its kind or its flags.
	switch name := r.Fields["b"]; {
	case r.Code == testkit.CodeCreateTopic, name == "MQTT_SYS_TOPIC", hasTag(r, "MQTT_SYS_SEAL"):
		return true
	case strings.HasPrefix(name, "MQTT_SYS_SESSION_MOVED"):
		return r.Body[n+1] == kindSnapshot
	default:
		return strings.HasPrefix(name, "MQTT_SYS_RETAINED_MOVED") && r.Body[n+1]&flagRewritten != 0
	}
}
