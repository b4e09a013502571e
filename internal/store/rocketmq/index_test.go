package rocketmq

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// scriptedQueue is the only queue of topic "t". The test writes to it directly, because a real
// broker cannot be made to store a request late.
type scriptedQueue struct {
	t      *testing.T
	farm   *testkit.FakeCluster
	broker *testkit.FakeBroker
	dir    string
	store  *Store
	key    store.Queue
	clock  int64 // store time of the last message
	keys   int
}

func newScriptedQueue(t *testing.T) *scriptedQueue {
	f := testkit.StartFakeCluster(t, 1, "t")
	f.Topics["t"] = 1
	return &scriptedQueue{t: t, farm: f, broker: f.Brokers[0], dir: t.TempDir(), clock: time.Now().Add(-time.Hour).UnixMilli()}
}

// open starts a node that keeps only its index from previous runs.
func (q *scriptedQueue) open(sink func([]store.Record)) {
	// Delete the view of the session log, because it holds the read checkpoints.
	views, err := filepath.Glob(filepath.Join(q.dir, "sessions-*"))
	testutil.Must(q.t, err)
	for _, dir := range views {
		testutil.Must(q.t, os.RemoveAll(dir))
	}
	s, err := Open(Options{
		Client: q.farm.Connect(q.t), Logger: testkit.Logger(), Dir: q.dir,
		MaxRecentBytes: 1, IndexRunRecords: 50, RouteInterval: 20 * time.Millisecond,
	})
	testutil.Must(q.t, err)
	q.t.Cleanup(func() { testutil.Must(q.t, s.Close()) })
	s.Start(store.Events{Records: sink})
	var at []store.Position
	// Watch omits a queue whose broker is slow to respond.
	testutil.Eventually(q.t, "the queue is tailed", func() bool {
		at, err = s.Watch("t/#")
		testutil.Must(q.t, err)
		return len(at) > 0
	})
	q.store, q.key = s, at[0].Queue
}

func (q *scriptedQueue) log() []testkit.Sent {
	q.broker.Mu.Lock()
	defer q.broker.Mu.Unlock()
	return q.broker.Log["t/0"]
}

// newMessage returns a message as a node would write it with the given QoS, or as an application
// would if qos is 0.
func (q *scriptedQueue) newMessage(name string, qos int) testkit.Sent {
	q.keys++
	key := strconv.Itoa(q.keys)
	props := fmt.Sprintf("%s\x01%s\x02%s\x01%s\x02", codec.PropUniqKey, key, codec.PropTopic, name)
	if qos > 0 {
		props += fmt.Sprintf("mqttNode\x01n\x02qosLevel\x01%d\x02", qos)
	}
	return testkit.Sent{Topic: name, Key: key, Raw: message.BatchEntry{Body: []byte(key), Properties: []byte(props)}}
}

// resent returns m marked as a resend.
func (q *scriptedQueue) resent(m testkit.Sent) testkit.Sent {
	m.Raw.Properties = codec.AppendResentAfter(slices.Clone(m.Raw.Properties),
		codec.ResentAfter{Offset: int64(len(q.log())), Since: q.clock})
	return m
}

func (q *scriptedQueue) append(all ...testkit.Sent) {
	defer q.broker.AnswerPulls()
	q.broker.Mu.Lock()
	defer q.broker.Mu.Unlock()
	for _, m := range all {
		q.clock++
		m.At = q.clock
		q.broker.Log["t/0"] = append(q.broker.Log["t/0"], m)
	}
}

func (q *scriptedQueue) awaitEnd() {
	l := q.store.logs.KnownLog(q.key)
	testutil.Eventually(q.t, "the tailer has caught up", func() bool {
		last, log := l.Offsets.LastRead(), q.log()
		return last.Offset == int64(len(log)) && last.Time == log[len(log)-1].At &&
			q.store.Next(q.key) >= l.Offsets.LogicalBefore(last.Offset)
	})
}

func (q *scriptedQueue) read(from int64, filter string) (all []store.Record) {
	query := &store.Query{Filters: []string{filter}, Match: func(name string) bool { return topic.Match(filter, name) }}
	for at := (store.Position{Queue: q.key, Offset: from}); ; {
		var recs []store.Record
		var next int64
		testutil.Eventually(q.t, "the queue can be read", func() bool {
			var err error
			recs, next, _, err = q.store.Read(at, query, 200)
			return err == nil
		})
		if next == at.Offset {
			return all
		}
		all, at.Offset = append(all, recs...), next
	}
}

// scan returns the keys of the original messages that match filter. It starts at the message whose
// key is given in the first argument.
func (q *scriptedQueue) scan(first, filter string) (keys []string) {
	seen := map[string]bool{}
	for _, m := range q.log() {
		if !seen[m.Key] && (seen[first] || m.Key == first) && topic.Match(filter, m.Topic) {
			keys = append(keys, m.Key)
		}
		seen[m.Key] = true
	}
	return keys
}

func keysOf(recs []store.Record) (keys []string) {
	for i := range recs {
		keys = append(keys, string(recs[i].Payload))
	}
	return keys
}

// The index finds the same messages as a scan of the queue, in the presence of other producers,
// resends, late originals, truncations, restarts and lost index files.
func TestIndexEqualsScan(t *testing.T) {
	for _, seed := range testutil.Sample(1, testutil.Seeds(t, 3, 60)) {
		testutil.Simulate(t, fmt.Sprint("seed ", seed), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 0))
			q := newScriptedQueue(t)
			var late []testkit.Sent
			write := func() {
				for range 1 + rng.IntN(80) {
					m := q.newMessage(fmt.Sprintf("%s/%d/%s",
						[]string{"t", "t", "t", "u"}[rng.IntN(4)], rng.IntN(6), []string{"cmd", "data"}[rng.IntN(2)]), 2)
					switch rng.IntN(12) {
					case 0:
						q.append(q.newMessage(m.Topic, 0))
					case 1:
						q.append(m, q.newMessage("t/between", 1), q.resent(m))
					case 2:
						q.append(q.resent(m))
						late = append(late, m)
					case 3:
						q.append(append(late, m)...)
						late = nil
					default:
						q.append(m)
					}
				}
			}
			truncate := func() {
				q.broker.TruncateQueue(max(1, len(q.log())-rng.IntN(60)), "", 0, 0)
				late = nil
			}
			write()
			q.open(func([]store.Record) {})
			for range 25 {
				time.Sleep(500 * time.Millisecond) // lets cached pulls expire during the test
				switch rng.IntN(8) {
				case 0:
					q.broker.Server.Stop()
					truncate()
					write()
					q.broker.Server.Restart()
				case 1:
					testutil.Must(t, q.store.Close())
					// The pattern is valid, so Glob cannot fail.
					files, _ := filepath.Glob(filepath.Join(q.dir, "index", "*.run"))
					if len(files) > 0 && rng.IntN(2) == 0 {
						testutil.Must(t, os.Remove(files[rng.IntN(len(files))]))
					}
					if rng.IntN(2) == 0 {
						truncate()
					}
					write()
					q.open(func([]store.Record) {})
				default:
					write()
				}
				q.awaitEnd()
				all := q.read(0, "t/#")
				from := all[rng.IntN(len(all))*rng.IntN(2)]
				filter := fmt.Sprintf([]string{"t/%d/cmd", "+/%d/cmd", "t/%d/#", "+/%d/+"}[rng.IntN(4)], rng.IntN(6))
				if got, want := keysOf(q.read(from.Offset, filter)), q.scan(string(from.Payload), filter); !slices.Equal(got, want) {
					t.Fatalf("%s from offset %d:\n got %v\nwant %v", filter, from.Offset, got, want)
				}
			}
		})
	}
}

// If a tailer starts after a resend but before the late-arriving original, it still drops the
// original as a duplicate. Only QoS 2 messages make it reread a large part of the queue.
func TestTailerLooksBackOnDemand(t *testing.T) {
	for _, c := range []struct {
		name           string
		qos, between   int
		lowest, oldest int // lowest offset that may be pulled, and offset of the resend
	}{
		{"QoS 1 on a quiet queue", 1, 10, 0, 0},
		{"QoS 2 on a busy queue", 2, 2000, 0, 0},
		{"QoS 1 on a busy queue", 1, 100, 1700, 1900},
	} {
		testutil.Simulate(t, c.name, func(t *testing.T) {
			q := newScriptedQueue(t)
			var lowest atomic.Int64
			lowest.Store(1 << 30)
			q.broker.Hook = func(r *remotingtest.Request) bool {
				// Ignore the small pulls of a search by time.
				if limit, _ := strconv.Atoi(r.Fields["maxMsgNums"]); r.Code == testkit.CodePull && limit > 2 {
					offset, _ := strconv.ParseInt(r.Fields["queueOffset"], 10, 64)
					lowest.Store(min(lowest.Load(), offset))
				}
				return false
			}
			fill := func(n int) {
				for range n {
					q.append(q.newMessage("t/other", 1))
				}
			}
			fill(c.oldest)
			m, fresh := q.newMessage("t/a", c.qos), q.newMessage("t/a", c.qos)
			q.append(q.resent(m))
			fill(c.between)
			h := &checkingSink{t: t}
			q.open(h.take)
			q.append(m, fresh)
			testutil.Eventually(t, "the new message is delivered", func() bool { return h.count(fresh.Key) > 0 })
			if n := h.count(""); n != 1 || lowest.Load() < int64(c.lowest) {
				t.Errorf("%d messages were delivered, and the queue was read from offset %d", n, lowest.Load())
			}
		})
	}
}
