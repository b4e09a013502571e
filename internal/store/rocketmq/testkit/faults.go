package testkit

import (
	"sort"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
)

// faults holds what is wrong with a FakeBroker. FakeBroker.Mu guards it.
type faults struct {
	everySend *Reply // overrides Plan
	noPulls   bool
	served    map[string]int // the topics with another number of queues than FakeCluster.Topics
}

// LoseSlave makes the broker store each message, and answer FLUSH_SLAVE_TIMEOUT after the given
// time. It answers other requests in the meantime.
func (b *FakeBroker) LoseSlave(slaveTimeout time.Duration) {
	b.StoreWithStatus(remoting.FlushSlaveTimeout, slaveTimeout)
}

// StoreWithStatus is like LoseSlave, for any status.
func (b *FakeBroker) StoreWithStatus(status remoting.SendStatus, delay time.Duration) {
	b.answerSends(&Reply{Append: true, Code: int32(status), Delay: delay})
}

// FillDisk makes the broker refuse all messages. It can still be read.
func (b *FakeBroker) FillDisk() {
	b.answerSends(&Reply{Code: remoting.CodeServiceNotAvailable, Remark: "service not available now. the broker's disk is full"})
}

// RefusePulls makes the clients' topics unreadable until repair is called. They can still be
// written, and the system logs still work.
func (b *FakeBroker) RefusePulls() (repair func()) {
	set := func(on bool) {
		b.Mu.Lock()
		defer b.Mu.Unlock()
		b.faults.noPulls = on
	}
	set(true)
	return func() { set(false) }
}

// refusePull answers r, and returns true, if RefusePulls applies to it.
func (b *FakeBroker) refusePull(r *remotingtest.Request) bool {
	b.Mu.Lock()
	refused := b.faults.noPulls && r.Code == CodePull && !strings.HasPrefix(r.Fields["topic"], systemPrefix)
	b.Mu.Unlock()
	if refused {
		r.Reply(1, "store getMessage return null", nil, nil) // SYSTEM_ERROR
	}
	return refused
}

// LoseTail restarts the broker without the last n messages of each queue whose topic has the given
// prefix. Messages that were stored before oldest survive. It returns the number of lost messages.
func (b *FakeBroker) LoseTail(prefix string, n int, oldest time.Time) (lost int) {
	b.Server.Stop()
	defer b.Server.Restart()
	b.Mu.Lock()
	defer b.Mu.Unlock()

	for key, log := range b.Log {
		if strings.HasPrefix(key, prefix) {
			end := max(len(log)-n, sort.Search(len(log), func(i int) bool { return log[i].At >= oldest.UnixMilli() }))
			b.Log[key] = log[:end:end]
			lost += len(log) - end
		}
	}
	return lost
}

// Repair undoes LoseSlave, StoreWithStatus and FillDisk.
func (b *FakeBroker) Repair() { b.answerSends(nil) }

func (b *FakeBroker) answerSends(r *Reply) {
	b.Mu.Lock()
	defer b.Mu.Unlock()
	b.faults.everySend = r
}

// Promote replaces the broker with a slave at another address. The slave has all messages, but
// knows only the given number of queues of the clients' topics, until a node creates them again.
func (b *FakeBroker) Promote(t testing.TB, queues int) {
	served := map[string]int{}
	b.Cluster.Mu.Lock()
	for topic := range b.Cluster.Topics {
		if !strings.HasPrefix(topic, systemPrefix) {
			served[topic] = queues
		}
	}
	b.Cluster.Mu.Unlock()
	b.Server.Stop()
	slave := remotingtest.Start(t, b.Handle)
	b.Mu.Lock()
	defer b.Mu.Unlock()
	b.Server, b.faults = slave, faults{served: served}
}

// RestoreTopics creates the topics that the broker has lacked since Promote, as an operator would.
func (b *FakeBroker) RestoreTopics() {
	b.Mu.Lock()
	defer b.Mu.Unlock()
	clear(b.faults.served)
}

// servedQueues returns how many queues of a topic the broker serves, given the usual number.
func (b *FakeBroker) servedQueues(topic string, usual int) int {
	b.Mu.Lock()
	defer b.Mu.Unlock()
	if n, differs := b.faults.served[topic]; differs {
		return n
	}
	return usual
}

// handleAfterPromotion serves the requests whose answer Promote has changed, and reports whether r
// was one of them.
func (b *FakeBroker) handleAfterPromotion(r *remotingtest.Request) bool {
	topic := r.Fields["topic"] + r.Fields["b"] // sends have short field names
	id, _ := strconv.Atoi(r.Fields["queueId"] + r.Fields["e"])
	usesQueue := r.Code == CodePull || r.Code == CodeSend || r.Code == 320
	switch n := b.servedQueues(topic, -1); {
	case n < 0:
		return false
	case r.Code == CodeCreateTopic:
		b.Mu.Lock()
		b.faults.served[topic], _ = strconv.Atoi(r.Fields["readQueueNums"])
		b.Mu.Unlock()
		r.Reply(0, "", nil, nil)
	case r.Code == 351 && n > 0: // GET_TOPIC_CONFIG
		count := strconv.Itoa(n)
		r.Reply(0, "", nil, []byte(`{"topicName":"`+topic+`","perm":6,"readQueueNums":`+count+`,"writeQueueNums":`+count+`}`))
	case usesQueue && n == 0:
		r.Reply(remoting.CodeTopicNotExist, "topic["+topic+"] not exist", nil, nil)
	case usesQueue && id >= n:
		r.Reply(remoting.CodeInvalidParameter, "queueId["+strconv.Itoa(id)+"] is illegal", nil, nil)
	default:
		return false
	}
	return true
}
