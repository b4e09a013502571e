package testkit

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
)

// ElasticCluster is a name server for in-memory brokers, with which brokers can join and leave,
// and have their own topics.
type ElasticCluster struct {
	testing.TB
	Net        *memnet.Network
	host       *memnet.Host
	NameServer *remotingtest.Server

	mu      sync.Mutex
	brokers map[string]*ElasticBroker // the registered ones
	// hook, if set, sees each request to a broker first, and reports whether it has handled it.
	hook atomic.Pointer[func(*ElasticBroker, *remotingtest.Request) bool]
}

// ElasticBroker is a broker of an ElasticCluster.
type ElasticBroker struct {
	*FakeBroker
	Topics   map[string]int  // number of queues; a test may set it before a node starts
	unmarked map[string]bool // the topics that were created without remoting.SysFlagMQTT
	drained  bool
}

// Listen implements remotingtest.Network.
func (m *ElasticCluster) Listen(_, addr string) (net.Listener, error) { return m.host.Listen(addr) }

// StartElasticCluster starts brokers that have the system topics and the topic t.
func StartElasticCluster(t *testing.T, brokers ...string) *ElasticCluster {
	m := &ElasticCluster{TB: t, Net: memnet.New(), brokers: map[string]*ElasticBroker{}}
	m.host = m.Net.NewHost()
	m.NameServer = remotingtest.Start(m, m.serveRoute)
	for _, name := range brokers {
		m.Add(name).Topics = map[string]int{"t": 1, "MQTT_SYS_TOPIC": 1, "MQTT_SYS_SESSION": 1, "MQTT_SYS_RETAINED": 1, nodesTopic: 1}
	}
	return m
}

// Add starts an empty broker.
func (m *ElasticCluster) Add(name string) *ElasticBroker {
	b := &ElasticBroker{Topics: map[string]int{}, unmarked: map[string]bool{}}
	b.FakeBroker = &FakeBroker{Cluster: new(FakeCluster), Name: name, Log: map[string][]Sent{}}
	b.Server = remotingtest.Start(m, func(r *remotingtest.Request) {
		if hook := m.hook.Load(); (hook == nil || *hook == nil || !(*hook)(b, r)) && !m.serveTopics(b, r) {
			b.Handle(r)
		}
	})
	m.mu.Lock()
	defer m.mu.Unlock()
	m.brokers[name] = b
	return b
}

// On sets the hook, or removes it if it is nil.
func (m *ElasticCluster) On(hook func(*ElasticBroker, *remotingtest.Request) bool) {
	m.hook.Store(&hook)
}

// SetDrained sets whether the routes list a broker as read-only.
func (m *ElasticCluster) SetDrained(name string, drained bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.brokers[name].drained = drained
}

// Remove stops a broker and unregisters it.
func (m *ElasticCluster) Remove(name string) {
	m.mu.Lock()
	b := m.brokers[name]
	delete(m.brokers, name)
	m.mu.Unlock()
	b.Server.Stop()
}

func (m *ElasticCluster) serveTopics(b *ElasticBroker, r *remotingtest.Request) (handled bool) {
	const codeTopicConfig, codeSendBatch = 351, 320
	name := cmp.Or(r.Fields["topic"], r.Fields["b"])
	m.mu.Lock()
	if r.Code == CodeCreateTopic && !strings.Contains(name, "?") { // see DeniesNewTopics
		b.Topics[name], _ = strconv.Atoi(r.Fields["readQueueNums"])
		b.unmarked[name] = r.Fields["topicSysFlag"] == "0"
	}
	queues, sysFlag := b.Topics[name], sysFlagOf(b.unmarked[name])
	m.mu.Unlock()
	switch {
	case r.Code == CodeCreateTopic, r.Code == codeTopicConfig && queues > 0:
		r.Reply(0, "", nil, fmt.Appendf(nil,
			`{"topicName":%q,"readQueueNums":%d,"writeQueueNums":%[2]d,"perm":6,"topicSysFlag":%d}`, name, queues, sysFlag))
	case queues == 0 && (r.Code == CodeSend || r.Code == codeSendBatch || r.Code == CodePull):
		r.Reply(remoting.CodeTopicNotExist, "no topic", nil, nil)
	default:
		return false
	}
	return true
}

func (m *ElasticCluster) serveRoute(r *remotingtest.Request) {
	type object = map[string]any
	var brokers, queues []object
	table := object{}
	m.mu.Lock()
	for name, b := range m.brokers {
		data := object{"brokerAddrs": object{"0": b.Server.Addr()}, "brokerName": name, "cluster": "lab"}
		table[name] = data
		if n, perm := b.Topics[r.Fields["topic"]], 6; n > 0 {
			if b.drained {
				perm = 4
			}
			brokers = append(brokers, data)
			queues = append(queues, object{
				"brokerName": name, "perm": perm, "readQueueNums": n, "writeQueueNums": n,
				"topicSysFlag": sysFlagOf(b.unmarked[r.Fields["topic"]]),
			})
		}
	}
	m.mu.Unlock()
	body, _ := json.Marshal(object{"brokerAddrTable": table, "brokerDatas": brokers, "queueDatas": queues})
	switch {
	case r.Code == CodeGetClusterInfo, queues != nil:
		r.Reply(0, "", nil, body)
	case r.Code == CodeGetRoute:
		r.Reply(remoting.CodeTopicNotExist, "no route", nil, nil)
	default:
		r.Reply(22, "not found", nil, nil)
	}
}

// Broker returns a registered broker.
func (m *ElasticCluster) Broker(name string) *ElasticBroker {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.brokers[name]
}
