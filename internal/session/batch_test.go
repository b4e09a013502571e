package session

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// batchingStore gives the Manager the embedded store itself, which is a store.BatchLog.
func batchingStore(b *broker) {
	b.wrap = func(s store.Store) store.Store {
		if m, ok := s.(*manyQueues); ok {
			return m.Store
		}
		return s
	}
}

// feedBatch passes the packets in input to c as one read.
func feedBatch(c *Client, input []byte) {
	c.BeginBatch()
	defer c.EndBatch()
	for ok := true; ok && len(input) > 0; {
		h, n, _ := mqtt.ParseHeader(input)
		ok, input = c.Packet(h, input[n:][:h.Length]), input[n+h.Length:]
	}
}

// batch sends packets in one read, and then overwrites the input as the server does.
func (cl *client) batch(packets ...packet) {
	var input []byte
	for _, p := range packets {
		input = p.Append(input, cl.version)
	}
	testutil.Settle(cl.t)
	defer testutil.Settle(cl.t)
	cl.driving.Lock()
	defer cl.driving.Unlock()
	feedBatch(cl.c, input)
	clear(input)
}

func numberedPublish(name string, qos byte, id uint16) *mqtt.Publish {
	return &mqtt.Publish{Topic: []byte(name), QoS: qos, PacketID: id, Payload: fmt.Append(nil, id), CorrelationData: fmt.Append(nil, id)}
}

// Refused messages, large ones and the Receive Maximum interrupt a batch but keep its order.
func TestBatchKeepsOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for seed := range uint64(8) {
			rng, qos, version := rand.New(rand.NewPCG(seed, 0)), byte(1+seed%2), []mqtt.Version{mqtt.V311, mqtt.V5}[seed/2%2]
			b := newBroker(t, func(b *broker) {
				b.rules = rulesOf(t, "topic readwrite t/#")
				if seed >= 4 {
					batchingStore(b)
				}
				if version == mqtt.V311 {
					b.limits.ReceiveMaximum = 7
				}
			})
			sub, _ := b.connect(mqtt.V5, "sub")
			sub.subscribe("t/#", 1)
			pub, _ := b.connect(version, "pub", keep)
			var packets []packet
			for id := range uint16(2 * maxBatchPackets) {
				p := numberedPublish("t/a", qos, id+1)
				if n := rng.IntN(20); id > maxBatchPackets && n == 0 {
					p.Topic = []byte("denied")
				} else if n == 1 {
					p.Payload = make([]byte, store.MaxLentPayload+1)
				}
				packets = append(packets, p)
			}
			pub.batch(packets...)
			for _, sent := range packets {
				p, code := sent.(*mqtt.Publish), mqtt.Success
				if string(p.Topic) == "t/a" {
					got := sub.wantPublish("t/a", string(p.Payload), 1)
					sub.accept(got)
					if version == mqtt.V5 && !slices.Equal(got.CorrelationData, p.CorrelationData) {
						t.Fatalf("seed %d: message %d has the correlation data %q", seed, p.PacketID, got.CorrelationData)
					}
				} else if version == mqtt.V5 {
					code = mqtt.NotAuthorized
				}
				pub.wantAck(mqtt.PUBACK+mqtt.Type(qos-1), p.PacketID, code)
			}
			if n := b.m.Stats().In.Messages[qos].Load(); n != int64(len(packets)) {
				t.Errorf("seed %d: counted %d of %d messages", seed, n, len(packets))
			}
		}
	})
}

// A duplicate is recognized within a batch, and a protocol error spares the messages before it.
func TestBatchWithDuplicateAndError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, batchingStore)
		sub, _ := b.connect(mqtt.V5, "sub")
		sub.subscribe("t", 1)
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.batch(numberedPublish("t", 2, 1), numberedPublish("t", 2, 2), numberedPublish("t", 2, 1), numberedPublish("t", 2, 3),
			numberedPublish("#", 2, 4), numberedPublish("t", 2, 5))
		other, _ := b.connect(mqtt.V5, "other")
		other.send("t", "end", 2)
		for _, want := range []string{"1", "2", "3", "end"} {
			sub.wantPublish("t", want, 1)
		}
	})
}

// fullOnce refuses its second message.
type fullOnce struct {
	store.Store
	appends *atomic.Int32
}

func (s fullOnce) Append(m *store.Message, done store.Completion, token uint64) {
	if s.appends.Add(1) == 2 {
		done.Appended(token, noPosition, store.ErrFull)
		return
	}
	s.Store.Append(m, done, token)
}

// An MQTT 3 client repeats a refused message, so the rest of its batch must not be stored first.
func TestBatchStopsAtRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var appends atomic.Int32
		b := newBroker(t, func(b *broker) { b.wrap = func(s store.Store) store.Store { return fullOnce{s, &appends} } })
		pub, _ := b.connect(mqtt.V311, "pub", keep)
		pub.batch(numberedPublish("t", 1, 1), numberedPublish("t", 1, 2), numberedPublish("t", 1, 3))
		if n := appends.Load(); n != 2 {
			t.Errorf("%d messages reached the store, want 2", n)
		}
	})
}

// acker is a subscriber's connection that collects a PUBACK for each message.
type acker struct {
	sink
	pubacks []byte
	want    int
	full    chan struct{}
}

func (a *acker) SendPublish(header, _ []byte) {
	a.pubacks = append(append(a.pubacks, byte(mqtt.PUBACK)<<4, 2), header[len(header)-2:]...)
	if len(a.pubacks) == 4*a.want {
		a.full <- struct{}{}
	}
}

// BenchmarkQoS1 measures the whole life of a QoS 1 message, from the publisher's read through the
// log file to the subscriber's PUBACK.
func BenchmarkQoS1(b *testing.B) {
	for _, perRead := range []int{1, 64} {
		b.Run(fmt.Sprint(perRead, " per read"), func(b *testing.B) {
			disk, err := local.Open(local.Options{Dir: b.TempDir(), NoSync: true, LendBytes: store.MaxLentPayload})
			testutil.Must(b, err)
			b.Cleanup(func() { testutil.Must(b, disk.Close()) })
			br := newBroker(b, func(br *broker) { br.wrap = func(store.Store) store.Store { return disk } })
			conn := &acker{want: perRead, full: make(chan struct{}, 1)}
			pub, sub := br.bench(&sink{}, "pub"), br.bench(conn, "sub")
			filters := []mqtt.SubscribeFilter{{Filter: []byte("a/#"), QoS: 1}}
			feed(sub, (&mqtt.Subscribe{PacketID: 1, Filters: filters}).Append(nil, mqtt.V311))
			var input []byte
			for id := range uint16(perRead) {
				p := mqtt.Publish{QoS: 1, PacketID: id + 1, Topic: []byte("a/b/c"), Payload: make([]byte, 128)}
				input = p.Append(input, mqtt.V311)
			}
			exchange := func(messages int) {
				for ; messages > 0; messages -= perRead {
					disk.BeginBatch()
					feedBatch(pub, input)
					disk.EndBatch(nil)
					<-conn.full
					feedBatch(sub, conn.pubacks)
					conn.pubacks = conn.pubacks[:0]
				}
			}
			exchange(200_000) // fills the cache of the log
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			b.ReportAllocs()
			b.ResetTimer()
			exchange(b.N)
			runtime.ReadMemStats(&after)
			b.ReportMetric(1000*float64(after.Mallocs-before.Mallocs)/float64(b.N), "allocs/1000op")
		})
	}
}
