package java

import (
	"strings"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/base/textutil"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
)

// Dispatch controls when messages are also written to LMQs, the queues that the clients of Java
// proxies read from.
type Dispatch string

// The values of Dispatch. With Auto, messages are written to LMQs while Java proxies share the
// RocketMQ cluster.
const (
	Auto   Dispatch = "auto"
	Always Dispatch = "always"
	Never  Dispatch = "never"
)

// AddLMQs adds the list of LMQs to the message that e has just encoded. It also returns the number
// of LMQs that had to be omitted from the list.
func (p *Proxies) AddLMQs(e *codec.Encoder, topic string, out codec.Encoded) (with codec.Encoded, left int) {
	table := p.wildcards.Load()
	if table == nil {
		return out, 0
	}
	first := codec.FirstLevel(topic)
	if !p.registry.OwnsTopic(first) {
		// Java proxies read only the RocketMQ topic named after the first level, and this message
		// goes to a different topic.
		return out, 0
	}
	out, left = e.AddLMQs(out, topic, (*table)[first], p.mayWrite)
	if left > 0 {
		p.log.Warn("omitted some LMQs from a message; Java proxy clients may miss it",
			"topic", textutil.Truncate(topic, codec.MaxLMQName), "queues", left,
			"hint", "its topic contains a comma or a control character or is too long, "+
				"it matches more filters than fit into a message, or maxLmqQueues has been reached")
	}
	return out, left
}

// mayWrite reports whether a message may be written to an LMQ, and counts the LMQ toward
// Settings.MaxLMQs.
func (p *Proxies) mayWrite(name string) bool {
	return p.written.add(xxhash.Sum64String(name), time.Now())
}

// ChooseQueue returns the queue for an MQTT topic. It is the same as cluster.ChooseQueue, except
// that while LMQs are being written, only the first queue of each topic is used on RocketMQ 5.0 and
// 5.1 brokers. These versions lose LMQ entries when several queues of a topic are written in
// parallel. All nodes make the same choice.
func (p *Proxies) ChooseQueue(topic string, qs []*cluster.Queue) *cluster.Queue {
	q := cluster.ChooseQueue(topic, qs)
	if q == nil || p.wildcards.Load() == nil || p.stateOf(q.Broker).keepsEntries.Load() {
		return q
	}
	for _, first := range qs { // The queues are sorted by ID within each broker.
		if first.Broker == q.Broker {
			return first
		}
	}
	return q
}

// keepsAllEntries reports whether brokers of the given version are known not to lose LMQ entries.
// version has the format of brokerVersionDesc, such as V5_1_4.
func keepsAllEntries(version string) bool {
	return version != "" && !strings.HasPrefix(version, "V5_0_") && !strings.HasPrefix(version, "V5_1_")
}

// nameSet is a bounded set of client-controlled names that this node has used recently. The bound
// matters because each LMQ takes up files on a broker, and a broker that runs out of file
// descriptors stops dispatching for all topics. A nameSet is safe for concurrent use.
type nameSet struct {
	limit int

	mu        sync.RWMutex
	names     [2]map[uint64]struct{} // hashes of the names; the second map is the older generation
	rotatedAt time.Time
}

// nameTTL is the minimum time for which a name stays in a nameSet. It equals the default
// fileReservedTime, because a broker keeps an LMQ for as long as it keeps the LMQ's messages.
const nameTTL = 72 * time.Hour

// add adds the name with the given hash to the set. It returns false if the name is new and the set
// is full.
func (l *nameSet) add(name uint64, now time.Time) bool {
	l.mu.RLock()
	_, is := l.names[0][name]
	fresh := now.Sub(l.rotatedAt) < nameTTL
	l.mu.RUnlock()
	if is && fresh {
		return true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.names[0] == nil || now.Sub(l.rotatedAt) >= nameTTL {
		l.names[1], l.names[0], l.rotatedAt = l.names[0], map[uint64]struct{}{}, now
	}
	if _, is := l.names[0][name]; is {
		return true
	}
	_, was := l.names[1][name]
	if !was && len(l.names[0])+len(l.names[1]) >= l.limit {
		return false
	}
	delete(l.names[1], name)
	l.names[0][name] = struct{}{}
	return true
}
