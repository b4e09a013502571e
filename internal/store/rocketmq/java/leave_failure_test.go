package java_test

import (
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/java"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/storekit"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
)

// If the lookup of a session's oldest unfinished message fails for one filter, the offset of the
// next filter must not move past that message. The broker is normally skipped after the failure,
// but another session's success ends that backoff.
func TestMoveOffsetsAfterFailedLookup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const offsetKey = "%LMQ%c %LMQ%t1%a%"
		var entries []lmqEntry
		for i := range 200 {
			entries = append(entries, lmqEntry{topic: "t1", queue: uint32(i % 2), offset: 100 + i/2})
		}
		a := &offsetBroker{lmqBroker: lmqBroker{
			entries: map[string][]lmqEntry{"%LMQ%t1%a%": entries}, offsets: map[string]int64{offsetKey: 5},
		}}
		b := &offsetBroker{}

		// Each broker holds one offset query, so that the test decides when a move continues.
		held, failures := make(chan *remotingtest.Request, 1), make(chan struct{}, 1)
		failures <- struct{}{}
		f := testkit.StartFakeCluster(t, 2, "t1")
		f.Version, f.KV = "V5_4_0", map[string]string{"t1": "t1/+"}
		f.Brokers[0].Hook = func(r *remotingtest.Request) bool {
			isLookup := r.Code == testkit.CodePull && r.Fields["topic"] == "t1" && r.Fields["maxMsgNums"] == "1"
			switch {
			case r.Fields["consumerGroup"] == "%LMQ%other" && r.Code == 14: // QUERY_CONSUMER_OFFSET
				held <- r
			case isLookup && r.Fields["queueOffset"] == "110" && len(failures) > 0:
				<-failures
				r.Reply(1, "broken", nil, nil)
			default:
				return a.handle(r)
			}
			return true
		}
		f.Brokers[1].Hook = func(r *remotingtest.Request) bool {
			if r.Code == 14 && r.Fields["topic"] == "%LMQ%t1%first%" {
				held <- r
				return true
			}
			return b.lmqBroker.handle(r)
		}
		s := storekit.Open(t, f, rocketmq.Options{Java: java.Settings{Dispatch: java.Always}, StaticFirstTopics: []string{"t1"}})

		s.Java().MoveOffsets("other", []string{"t1/other"}, nil, nil)
		otherOnA := <-held

		// Entry 21 is unacknowledged. The lookup fails on broker-a, and c goes on to broker-b.
		at := func(queue int32, offset int64) store.Position {
			return store.Position{Queue: cluster.QueueName{Topic: "t1", Broker: "broker-a", ID: queue}.Key(), Offset: offset}
		}
		s.Java().MoveOffsets("c", []string{"t1/first", "t1/a"}, []store.Position{at(0, 200), at(1, 200)}, []store.Position{at(1, 110)})
		firstOnB := <-held
		if len(failures) > 0 {
			t.Fatal("the lookup has not failed")
		}

		a.handle(otherOnA)
		synctest.Wait()
		b.lmqBroker.handle(firstOnB)
		s.Java().FinishMoves()

		a.mu.Lock()
		defer a.mu.Unlock()
		if got := a.offsets[offsetKey]; got != 21 {
			t.Errorf("the offset has moved to %d, want 21", got)
		}
	})
}
