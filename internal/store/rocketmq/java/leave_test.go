package java_test

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/java"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/storekit"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// offsetBroker is an lmqBroker that also accepts offset updates and searches by time. The n-th
// entry of an LMQ has the store time 1000+n.
type offsetBroker struct {
	lmqBroker
	old bool // whether searches by time behave as on 4.9
}

func (l *offsetBroker) handle(r *remotingtest.Request) bool {
	name := r.Fields["topic"]
	l.mu.Lock()
	entries, isLMQ := l.entries[name]
	switch {
	case r.Code == 15: // UPDATE_CONSUMER_OFFSET
		n, _ := strconv.ParseInt(r.Fields["commitOffset"], 10, 64)
		l.offsets[r.Fields["consumerGroup"]+" "+name] = n
		l.mu.Unlock()
		r.Reply(0, "", nil, nil)
		return true
	case r.Code == 30 && isLMQ:
		l.mu.Unlock()
		r.Reply(0, "", map[string]string{"offset": strconv.Itoa(len(entries))}, nil)
		return true
	case r.Code == 29 && isLMQ:
		at, _ := strconv.Atoi(r.Fields["timestamp"])
		at = min(max(at-1000, 0), len(entries))
		if l.old {
			at = min(at, len(entries)-1)
		}
		l.mu.Unlock()
		r.Reply(0, "", map[string]string{"offset": strconv.Itoa(at)}, nil)
		return true
	// A lookup of an unfinished message.
	case r.Code == 11 && name == "t1" && r.Fields["maxMsgNums"] == "1":
		l.pullUnfinished(r)
		l.mu.Unlock()
		return true
	}
	l.mu.Unlock()
	return l.lmqBroker.handle(r)
}

// pullUnfinished responds with the message at an offset in a queue of t1. The message in queue 3 is
// not in any LMQ, and is the newest.
func (l *offsetBroker) pullUnfinished(r *remotingtest.Request) {
	for i, e := range append(slices.Clone(l.entries["%LMQ%t1%a%"]), lmqEntry{topic: "t1", queue: 3, offset: 7}) {
		if strconv.Itoa(int(e.queue)) == r.Fields["queueId"] && strconv.Itoa(e.offset) == r.Fields["queueOffset"] {
			body := testkit.AppendStored(nil, e.topic, e.offset, 0, message.BatchEntry{Body: []byte("x")})
			binary.BigEndian.PutUint64(body[56:], uint64(1000+i))
			r.Reply(0, "", map[string]string{
				"nextBeginOffset": strconv.Itoa(e.offset + 1), "minOffset": "0", "maxOffset": "1000", "suggestWhichBrokerId": "0",
			}, body)
			return
		}
	}
	r.Reply(19, "", map[string]string{
		"nextBeginOffset": r.Fields["queueOffset"], "minOffset": "0", "maxOffset": "0", "suggestWhichBrokerId": "0",
	}, nil)
}

// A client's LMQ offset moves to the first entry that its session has not finished with, and never
// moves backward.
func TestMoveOffsets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var entries []lmqEntry
		for i := range 200 {
			entries = append(entries, lmqEntry{topic: "t1", queue: uint32(i % 2), offset: 100 + i/2})
		}
		at := func(queue int32, offset int64) store.Position {
			return store.Position{Queue: cluster.QueueName{Topic: "t1", Broker: "broker-a", ID: queue}.Key(), Offset: offset}
		}
		all := []store.Position{at(0, 200), at(1, 200)}
		const none = -1
		cases := []struct {
			name         string
			old, want    int64
			cursor, open []store.Position
		}{
			{name: "everything is finished", old: 5, cursor: all, want: 200},
			{name: "no stored offset", old: none, cursor: all, want: 200},
			{name: "placeholder offset", old: math.MaxInt64, cursor: all, want: 200},
			{name: "the LMQ's offsets have restarted", old: 777, cursor: all, want: 200},
			{name: "the last entries are unfinished", old: 5, cursor: []store.Position{at(0, 199), at(1, 197)}, want: 195},
			{name: "several pages are unfinished", old: 5, cursor: []store.Position{at(0, 140), at(1, 150)}, want: 80},
			{name: "an unacknowledged message is far back", old: 5, cursor: all, open: []store.Position{at(1, 110)}, want: 21},
			{
				name: "the unfinished message is newer and has another topic",
				old:  5, cursor: all, open: []store.Position{at(3, 7)}, want: 200,
			},
			{name: "the offset does not move backward", old: 198, cursor: []store.Position{at(0, 199), at(1, 197)}, want: 198},
			{name: "the cursor lacks a queue", old: 5, cursor: []store.Position{at(0, 200)}, want: 5},
		}
		for _, old := range []bool{false, true} {
			l := &offsetBroker{
				lmqBroker: lmqBroker{entries: map[string][]lmqEntry{"%LMQ%t1%a%": entries}, offsets: map[string]int64{}}, old: old,
			}
			f := testkit.StartFakeCluster(t, 1, "t1")
			f.Version, f.KV, f.Brokers[0].Hook = "V5_4_0", map[string]string{"t1": "t1/+"}, l.handle
			s := storekit.Open(t, f, rocketmq.Options{Java: java.Settings{Dispatch: java.Always}, StaticFirstTopics: []string{"t1"}})
			for _, c := range cases {
				l.mu.Lock()
				clear(l.offsets)
				if c.old != none {
					l.offsets["%LMQ%c %LMQ%t1%a%"] = c.old
				}
				l.mu.Unlock()
				s.Java().MoveOffsets("c", []string{"t1/a", "t1/#", "a,b", "t1/none"}, c.cursor, c.open)
				s.Java().FinishMoves()
				l.mu.Lock()
				if got := l.offsets["%LMQ%c %LMQ%t1%a%"]; got != c.want || len(l.offsets) != 1 {
					t.Errorf("%s: %v, want %d", c.name, l.offsets, c.want)
				}
				l.mu.Unlock()
			}
		}
	})
}

// An offset does not move past a message whose topic matches the filter only on Java proxies,
// because the client has not received that message from this node.
func TestMoveOffsetsStopsAtOtherSpelling(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		entries := make([]lmqEntry, 300)
		for i := range entries {
			entries[i] = lmqEntry{topic: "t1", offset: 100 + i}
		}
		entries[70].name = "t1/a/"
		l := &offsetBroker{lmqBroker: lmqBroker{entries: map[string][]lmqEntry{"%LMQ%t1%a%": entries}, offsets: map[string]int64{}}}
		f := testkit.StartFakeCluster(t, 1, "t1")
		f.Version, f.Brokers[0].Hook = "V5_4_0", l.handle
		s := storekit.Open(t, f, rocketmq.Options{Java: java.Settings{Dispatch: java.Always}, StaticFirstTopics: []string{"t1"}})
		a := testkit.NewResults(t)
		s.Publish("t1/b/", "x", a, 0)
		testutil.Eventually(t, "a topic with a trailing slash is seen", s.Java().HasTrailingSlashes)
		for old, want := range map[int64]int64{5: 70, 69: 70, 70: 70, 71: 300} {
			l.mu.Lock()
			l.offsets["%LMQ%c %LMQ%t1%a%"] = old
			l.mu.Unlock()
			s.Java().MoveOffsets("c", []string{"t1/a"},
				[]store.Position{{Queue: cluster.QueueName{Topic: "t1", Broker: "broker-a", ID: 0}.Key(), Offset: 1000}}, nil)
			s.Java().FinishMoves()
			l.mu.Lock()
			if got := l.offsets["%LMQ%c %LMQ%t1%a%"]; got != want {
				t.Errorf("starting at offset %d: got %d, want %d", old, got, want)
			}
			l.mu.Unlock()
		}
	})
}

// The offset of the retry LMQ moves past the messages that the client has acknowledged on this
// node, but not past unacknowledged ones.
func TestMoveOffsetsOfRetryLMQ(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const name = "%LMQ%c %LMQ%%retry%c%"
		var entries []lmqEntry
		for i := range 10 {
			entries = append(entries, lmqEntry{topic: "retry", queue: uint32(i % 4), offset: i})
		}
		l := &offsetBroker{
			lmqBroker: lmqBroker{
				entries: map[string][]lmqEntry{"%LMQ%%retry%c%": entries, "%LMQ%t1%a%": {{topic: "t1", offset: 100}}},
				offsets: map[string]int64{},
			},
		}
		f := testkit.StartFakeCluster(t, 1, "t1", "retry")
		f.Version, f.Brokers[0].Hook = "V5_4_0", l.handle
		s := storekit.Open(t, f, rocketmq.Options{
			Java: java.Settings{Dispatch: java.Always, RetryTopic: "retry"}, StaticFirstTopics: []string{"t1"},
		})
		open := []store.Position{{Queue: cluster.QueueName{Topic: "retry", Broker: "broker-a", ID: 2}.Key(), Offset: 6}}
		cursor := []store.Position{{Queue: cluster.QueueName{Topic: "t1", Broker: "broker-a", ID: 0}.Key(), Offset: 101}}
		for _, c := range []struct {
			old, want int64
			open      []store.Position
		}{{2, 10, nil}, {2, 6, open}, {8, 10, open}, {10, 10, nil}, {-1, 0, nil}} {
			l.mu.Lock()
			clear(l.offsets)
			if c.old >= 0 {
				l.offsets[name] = c.old
			}
			l.mu.Unlock()
			s.Java().MoveOffsets("c", []string{"t1/a"}, cursor, c.open)
			s.Java().FinishMoves()
			l.mu.Lock()
			if got := l.offsets[name]; got != c.want || l.offsets["%LMQ%c %LMQ%t1%a%"] != 1 {
				t.Errorf("starting at offset %d with %d unacknowledged: %v, want %d", c.old, len(c.open), l.offsets, c.want)
			}
			l.mu.Unlock()
		}
	})
}

// No offsets move while LMQs are not being written. Otherwise, both the number of queued sessions
// and the number of distinct offsets are bounded.
func TestMoveOffsetsIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &offsetBroker{lmqBroker: lmqBroker{entries: map[string][]lmqEntry{"%LMQ%t1%a%": {{topic: "t1"}}}, offsets: map[string]int64{}}}
		f := testkit.StartFakeCluster(t, 1, "t1")
		f.Version, f.KV, f.Brokers[0].Hook = "V5_4_0", map[string]string{}, l.handle
		s := storekit.Open(t, f, rocketmq.Options{
			Java: java.Settings{Dispatch: java.Never, MaxLMQs: 10}, StaticFirstTopics: []string{"t1"},
		})
		cursor := []store.Position{{Queue: cluster.QueueName{Topic: "t1", Broker: "broker-a", ID: 0}.Key(), Offset: 1}}
		s.Java().MoveOffsets("c", []string{"t1/a"}, cursor, nil)
		s.Java().FinishMoves()
		l.mu.Lock()
		if len(l.asked) > 0 {
			t.Errorf("unexpected offset requests %q", l.asked)
		}
		l.mu.Unlock()
		s.Java().EnableLMQs()
		for i := range 30 {
			s.Java().MoveOffsets(fmt.Sprint("c", i), []string{"t1/a"}, cursor, nil)
		}
		s.Java().FinishMoves()
		l.mu.Lock()
		if len(l.offsets) != 10 || s.Stats().LMQNotMoved.Load() != 20 {
			t.Errorf("%d offsets, %d not moved; want 10, 20", len(l.offsets), s.Stats().LMQNotMoved.Load())
		}
		l.mu.Unlock()
		s.Java().SetWaiting(java.MaxQueuedMoves)
		s.Java().MoveOffsets("c", []string{"t1/a"}, cursor, nil)
		if n := s.Java().CountWaiting(); n != java.MaxQueuedMoves || s.Stats().LMQNotMoved.Load() != 21 {
			t.Errorf("%d sessions queued, %d not moved", n, s.Stats().LMQNotMoved.Load())
		}
		s.Java().SetWaiting(0)
	})
}
