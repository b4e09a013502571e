package rocketmq

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/java"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// With a broker that fails at random, the store keeps its guarantees. Each append completes exactly
// once, each message is stored at the reported position, every duplicate is marked as a resend, and
// the originals are in the order in which they were published.
func TestFaults(t *testing.T) {
	for seed := range uint64(4) {
		testutil.Simulate(t, fmt.Sprint("seed ", seed), func(t *testing.T) { runFaults(t, seed, java.Never) })
		testutil.Simulate(t, fmt.Sprint("unbatched, seed ", seed), func(t *testing.T) { runFaults(t, seed, java.Always) })
	}
}

func runFaults(t *testing.T, seed uint64, lmq java.Dispatch) {
	testutil.AllowRaces(t)
	const publishers, each = 8, 150
	f := testkit.StartFakeCluster(t, 1, "t")
	f.Version = "V5_4_0"
	var mu sync.Mutex
	random := rand.New(rand.NewPCG(seed, 0))
	f.Brokers[0].Plan = func(_ int, batch []testkit.Sent) testkit.Reply {
		mu.Lock()
		defer mu.Unlock()
		switch random.IntN(25) {
		case 0:
			return testkit.Reply{Code: 2, Remark: "busy"}
		case 1:
			return testkit.Reply{Lost: true}
		case 2:
			return testkit.Reply{Lost: true, Append: true}
		case 3:
			return testkit.Reply{Code: 14, Remark: "service not available"}
		case 4:
			if len(batch) > 1 {
				return testkit.Reply{Code: 13, Remark: testkit.TooLargeRemark}
			}
		case 5:
			return testkit.Reply{Append: true, Code: 10}
		}
		return testkit.Reply{Append: true}
	}
	s := startStore(t, f, Options{QueueFailover: testutil.Timeout, Java: java.Settings{Dispatch: lmq}})
	a := testkit.NewResults(t)
	var wg sync.WaitGroup
	for p := range publishers {
		wg.Go(func() {
			r := rand.New(rand.NewPCG(seed, uint64(p)+1))
			for i := range each {
				m := &store.Message{Topic: fmt.Sprint("t/", p), Payload: []byte(fmt.Sprint(i)), QoS: byte(1 + p%2)}
				if m.QoS == 2 {
					m.Client, m.PacketID = fmt.Sprint("c", p), uint16(i+1)
				}
				s.Append(m, a, uint64(p*each+i))
				if r.IntN(30) == 0 { // Pause occasionally, so that outboxes drain.
					mark := r.IntN(p*each + i + 1)
					testutil.Eventually(t, "other appends complete", func() bool { return len(a.All()) >= min(mark, i) })
				}
			}
		})
	}
	wg.Wait()
	list := a.WaitAppended(publishers * each)
	checkLog(t, f.Brokers[0])
	for _, one := range list {
		q := s.cluster.FindQueue(one.At.Queue)
		f.Brokers[0].Mu.Lock()
		m := f.Brokers[0].Log[fmt.Sprintf("%s/%d", q.Name.Topic, q.Name.ID)][one.At.Offset]
		f.Brokers[0].Mu.Unlock()
		if p, i := one.Token/each, one.Token%each; m.Topic != fmt.Sprint("t/", p) || m.Payload != fmt.Sprint(i) {
			t.Fatalf("append %d was reported at %v, which holds message %s of %s", one.Token, one.At, m.Payload, m.Topic)
		}
	}
	testutil.Eventually(t, "all bytes are released", func() bool { return s.producer.PendingBytes() == 0 })
}

// checkLog checks that the original messages are in order, and that each duplicate is marked as a
// resend with a search range that includes its original.
func checkLog(t *testing.T, b *testkit.FakeBroker) {
	t.Helper()
	b.Mu.Lock()
	defer b.Mu.Unlock()
	for key, log := range b.Log {
		seen, next := map[string]int{}, map[string]int{}
		for i, m := range log {
			if first, again := seen[m.Key]; again {
				after, ok := codec.ParseResentAfter([]byte(m.After))
				if !ok || after.Offset > int64(first) || after.Since > time.Now().UnixMilli() {
					t.Fatalf("queue %s: offset %d duplicates offset %d, but is marked %q", key, i, first, m.After)
				}
				continue
			}
			seen[m.Key] = i
			if m.Payload != fmt.Sprint(next[m.Topic]) {
				t.Fatalf("queue %s: got message %s of %s, want %d", key, m.Payload, m.Topic, next[m.Topic])
			}
			next[m.Topic]++
		}
	}
}
