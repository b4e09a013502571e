//go:build long

package rocketmq

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/store/storetest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
)

// serveInstantly acts as a broker that accepts every SEND_BATCH_MESSAGE immediately, reports empty
// queues, and rejects all other requests. It allocates almost nothing, so that a benchmark measures
// only the sender.
func serveInstantly(nc net.Conn) {
	defer func() { _ = nc.Close() }()
	in := bufio.NewReaderSize(nc, 1<<20)
	ok := remotingtest.Encode(&remotingtest.Request{Flag: 1, Fields: map[string]string{"msgId": "x", "queueId": "0", "queueOffset": "7"}})
	none := remotingtest.Encode(&remotingtest.Request{Flag: 1, Fields: map[string]string{"offset": "0"}})
	no := remotingtest.Encode(&remotingtest.Request{Code: 16, Flag: 1})
	const opaque = 8 + 5 // offset in a frame with a binary header, after code, language and version
	var head [opaque + 4]byte
	for {
		if _, err := io.ReadFull(in, head[:]); err != nil {
			return
		}
		answer := no
		switch binary.BigEndian.Uint16(head[8:]) {
		case 320:
			answer = ok
		case 30: // GET_MAX_OFFSET
			answer = none
		}
		copy(answer[opaque:], head[opaque:])
		if _, err := in.Discard(int(binary.BigEndian.Uint32(head[:])) + 4 - len(head)); err != nil {
			return
		}
		if _, err := nc.Write(answer); err != nil {
			return
		}
	}
}

// resultCounter counts completed appends and errors.
type resultCounter struct {
	n, bad atomic.Int64
	room   chan struct{} // holds one element for each message in flight
}

func (c *resultCounter) Appended(_ uint64, _ store.Position, err error) {
	if err != nil {
		c.bad.Add(1)
	}
	c.n.Add(1)
	<-c.room
}

// BenchmarkAppend measures Append against a stub broker that responds instantly, with 64 publishers
// that each have up to 16 messages in flight.
func BenchmarkAppend(b *testing.B) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	var wg sync.WaitGroup
	b.Cleanup(wg.Wait) // Runs after the client is closed.
	wg.Go(func() {
		for {
			nc, err := l.Accept()
			if err != nil {
				return
			}
			wg.Go(func() { serveInstantly(nc) })
		}
	})
	f := testkit.StartFakeCluster(b, 1, "t")
	f.Brokers[0].Server.Stop()
	f.Address = l.Addr().String()
	s := startStore(b, f, Options{})
	b.Cleanup(func() { _ = l.Close() })
	perRequest(b, s.Store, func() { appendAll(b, s.Store, 64) })
}

// appendAll appends b.N messages of 256 bytes from the given number of publishers, and waits for
// the results.
func appendAll(b *testing.B, s *Store, publishers int) {
	b.Helper()
	payload := make([]byte, 256)
	topics := make([]string, publishers)
	for p := range topics {
		topics[p] = "t/" + strconv.Itoa(p)
		if _, err := s.registry.SelectQueue(topics[p]); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportAllocs()
	b.ResetTimer()
	done := make([]resultCounter, publishers)
	var wg sync.WaitGroup
	for p := range publishers {
		done[p].room = make(chan struct{}, 16)
		wg.Go(func() {
			m := store.Message{Topic: topics[p], Payload: payload, QoS: 1, Origin: 1}
			for range b.N/publishers + 1 {
				done[p].room <- struct{}{}
				s.Append(&m, &done[p], 0)
			}
			for range cap(done[p].room) {
				done[p].room <- struct{}{}
			}
		})
	}
	wg.Wait()
	b.StopTimer()
	var bad int64
	for p := range done {
		bad += done[p].bad.Load()
	}
	if bad > 0 {
		b.Fatalf("%d messages failed", bad)
	}
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "messages/s")
}

// BenchmarkRocketMQ compares the store with direct use of the remoting client, on a real broker.
// The store runs with 64 publishers that each have either 1 or 16 messages in flight. The client
// runs once with 64 single messages in flight, and once with 16 batches of 32 messages in flight.
func BenchmarkRocketMQ(b *testing.B) {
	c := rocketmqtest.Shared(b)
	p := &fixture{cluster: c, dir: b.TempDir(), clock: storetest.NewClock()}
	s, err := p.open()
	if err != nil {
		b.Fatal(err)
	}
	defer func() {
		if err := s.Close(); err != nil {
			b.Error(err)
		}
	}()
	for _, run := range []string{"cold", "warm"} {
		b.Run(run+"/store, one each", func(b *testing.B) { perRequest(b, s.Store, func() { appendSync(b, s.Store, 64) }) })
		b.Run(run+"/store, 16 each", func(b *testing.B) { perRequest(b, s.Store, func() { appendAll(b, s.Store, 64) }) })
		b.Run(run+"/single sends", func(b *testing.B) { sendBare(b, s, 64, 1) })
		b.Run(run+"/bare batches of 32", func(b *testing.B) { sendBare(b, s, 16, 32) })
	}
}

// perRequest calls run and reports the average number of messages per request.
func perRequest(b *testing.B, s *Store, run func()) {
	appended, sends := s.stats.Appended.Load(), s.stats.Sends.Load()
	run()
	b.ReportMetric(float64(s.stats.Appended.Load()-appended)/float64(s.stats.Sends.Load()-sends), "messages/request")
}

// appendSync is like appendAll, but each publisher waits for every result.
func appendSync(b *testing.B, s *Store, publishers int) {
	b.Helper()
	payload := make([]byte, 256)
	var wg sync.WaitGroup
	b.ResetTimer()
	for p := range publishers {
		wg.Go(func() {
			m := store.Message{Topic: fmt.Sprint("t/", p), Payload: payload, QoS: 1}
			w := store.NewWaiter()
			for range b.N/publishers + 1 {
				s.Append(&m, w, 0)
				if err := w.Wait(); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "messages/s")
}

// sendBare sends b.N messages, spread over the queues of topic "t", using only the remoting client.
// inFlight is the number of concurrent requests, and size is the number of messages per request.
func sendBare(b *testing.B, s *openedStore, inFlight, size int) {
	b.Helper()
	queues := s.cluster.KnownTopic("t").Writable()
	var enc codec.Encoder
	out, err := enc.Encode(&store.Message{Topic: "t/a", Payload: make([]byte, 256), QoS: 1}, "node", []byte("key"))
	if err != nil {
		b.Fatal(err)
	}
	req := remoting.SendRequest{Topic: "t", Properties: string(out.Props), Body: out.Body}
	if size > 1 {
		req.Batch, req.Properties, req.Body = true, "", nil
		for range size {
			req.Body, err = message.AppendBatchEntry(req.Body, 0, out.Body, out.Props)
			if err != nil {
				b.Fatal(err)
			}
		}
	}
	room := make(chan struct{}, inFlight)
	var bad atomic.Int64
	b.ResetTimer()
	for i := range b.N/size + 1 {
		q := queues[i%len(queues)]
		room <- struct{}{}
		r := req
		r.QueueID = q.Name.ID
		s.client.Send(q.Broker.Addr(), &r, time.Now().Add(10*time.Second), func(_ remoting.SendResult, err error) {
			if err != nil {
				bad.Add(1)
			}
			<-room
		})
	}
	for range inFlight {
		room <- struct{}{}
	}
	// A busy broker rejects some requests, which the store would retry.
	b.ReportMetric(float64(bad.Load()), "refused")
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "messages/s")
}
