package rocketmq

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// sendToTwoQueues simulates an application that sends "older" to queue 0 and "newer" to queue 1.
// The broker does not respond to the pulls of queue 0 for which isStuck returns true.
func sendToTwoQueues(t *testing.T, isStuck func(pull *remotingtest.Request) bool) *checkingSink {
	t.Helper()
	f := testkit.StartFakeCluster(t, 1, "t")
	f.Topics["t"] = 2
	b := f.Brokers[0]
	b.Hook = func(r *remotingtest.Request) bool {
		return r.Code == testkit.CodePull && r.Fields["queueId"] == "0" && isStuck(r)
	}
	s := startStore(t, f, Options{StaticFirstTopics: []string{"t"}})
	h := &checkingSink{t: t}
	s.Start(store.Events{Records: h.take})
	_, err := s.Watch("t/#")
	testutil.Must(t, err)
	now := time.Now().UnixMilli()
	defer b.AnswerPulls()
	b.Mu.Lock()
	defer b.Mu.Unlock()
	b.Log["t/0"] = []testkit.Sent{{Raw: message.BatchEntry{Body: []byte("older")}, At: now}}
	b.Log["t/1"] = []testkit.Sent{{Raw: message.BatchEntry{Body: []byte("newer")}, At: now + 1}}
	return h
}

// Order is preserved even if a long poll misses a message, which happens when the message arrives
// while the broker is suspending the poll (PullRequestHoldService).
func TestOrderHoldsWhenALongPollMissesItsMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := sendToTwoQueues(t, func(pull *remotingtest.Request) bool { return pull.Fields["suspendTimeoutMillis"] != "0" })
		testutil.Eventually(t, "the newer message is delivered", func() bool { return h.count("newer") == 1 })
		h.mu.Lock()
		defer h.mu.Unlock()
		if want := []string{"older", "newer"}; !slices.Equal(h.payloads, want) {
			t.Errorf("delivered %q, want %q", h.payloads, want)
		}
	})
}

func TestAQueueThatIsStuckDoesNotStopTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := sendToTwoQueues(t, func(*remotingtest.Request) bool { return true })
		testutil.Eventually(t, "the newer message is delivered", func() bool { return h.count("newer") == 1 })
	})
}

// After a failover, a message waits for an older one of its topic on the other broker, whose tailer
// is slower. A session that catches up reads both queues together.
func TestOrderHoldsAcrossBrokers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 2, "t")
		f.Topics["t"] = 1
		f.Brokers[0].Hook = func(r *remotingtest.Request) bool {
			return r.Code == testkit.CodePull && r.Fields["suspendTimeoutMillis"] != "0"
		}
		s := startStore(t, f, Options{StaticFirstTopics: []string{"t"}})
		h, a := &checkingSink{t: t}, testkit.NewResults(t)
		s.Start(store.Events{Records: h.take})
		topic := topicOn(t, s, "broker-a", 0)
		s.publish(topic, "older", a, 0)
		a.WaitAppended(1)
		s.producer.FailOver(s.queue(t, topic).Broker)
		s.publish(topic, "newer", a, 1)
		if list := a.WaitAppended(2); !slices.Contains(s.Spread(list[0].At.Queue), list[1].At.Queue) {
			t.Error("the two queues are not read together")
		}
		testutil.Eventually(t, "the newer message is delivered", func() bool { return h.count("newer") == 1 })
		h.mu.Lock()
		defer h.mu.Unlock()
		if want := []string{"older", "newer"}; !slices.Equal(h.payloads, want) {
			t.Errorf("delivered %q, want %q", h.payloads, want)
		}
	})
}

// Order also holds on a node that has seen no failure itself, because only the publisher's node has
// failed over.
func TestOrderHoldsWhenAnotherNodeFailsOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 2, "t")
		f.Topics["t"] = 1
		f.Brokers[0].Hook = func(r *remotingtest.Request) bool {
			return r.Code == testkit.CodePull && r.Fields["suspendTimeoutMillis"] != "0"
		}
		reader, writer := startStore(t, f, Options{StaticFirstTopics: []string{"t"}}), startStore(t, f, Options{})
		h, a := &checkingSink{t: t}, testkit.NewResults(t)
		reader.Start(store.Events{Records: h.take})
		topic := topicOn(t, writer, "broker-a", 0)
		writer.publish(topic, "older", a, 0)
		a.WaitAppended(1)
		writer.producer.FailOver(writer.queue(t, topic).Broker)
		writer.publish(topic, "newer", a, 1)
		testutil.Eventually(t, "the newer message is delivered", func() bool { return h.count("newer") == 1 })
		h.mu.Lock()
		defer h.mu.Unlock()
		if want := []string{"older", "newer"}; !slices.Equal(h.payloads, want) {
			t.Errorf("delivered %q, want %q", h.payloads, want)
		}
	})
}
