//go:build long

package rocketmq

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/storetest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// BenchmarkStart measures how long a node on a real RocketMQ takes to become ready, with and
// without an existing local view of the session log. Each session in the log connects, subscribes
// to one filter and disconnects. The log also has ten heartbeats per session.
func BenchmarkStart(b *testing.B) {
	c := rocketmqtest.Shared(b)
	sessions := testutil.Scale(b, 2000)
	p := &fixture{cluster: c, dir: b.TempDir(), clock: storetest.NewClock()}
	one, err := p.open()
	if err != nil {
		b.Fatal(err)
	}
	writeSessions(b, one.Store, sessions)
	writeHeartbeats(b, one, 10*sessions)
	if err := one.Close(); err != nil {
		b.Fatal(err)
	}
	fresh := *p
	fresh.dir = b.TempDir()
	b.Run("fresh", func(b *testing.B) { startNode(b, &fresh, sessions) })
	b.Run("restart", func(b *testing.B) { startNode(b, &fresh, sessions) })
}

// writeSessions creates the given number of sessions and disconnects them.
func writeSessions(b *testing.B, s *Store, sessions int) {
	b.Helper()
	var all sync.WaitGroup
	room := make(chan struct{}, 500)
	for i := range sessions {
		room <- struct{}{}
		all.Go(func() {
			defer func() { <-room }()
			client := fmt.Sprintf("vehicle-%08d", i)
			if _, err := s.Connect(&store.Change{Kind: store.Connect, Client: client, Principal: "fleet", Expiry: 7 * 86400}); err != nil {
				b.Error(err)
				return
			}
			at := []store.Position{{Queue: 7, Offset: int64(i)}, {Queue: 8, Offset: int64(i)}}
			done := make(store.Waiter, 2)
			s.Change(&store.Change{
				Kind: store.Subscribe, Client: client,
				Subscription: store.Subscription{Filter: "devices/" + client + "/#", QoS: 1, Start: at},
			}, done, 0)
			s.Change(&store.Change{Kind: store.Detach, Client: client, Expiry: 7 * 86400, ExpiresAt: 1 << 50, Cursor: at, SentUpTo: at},
				done, 0)
			for range 2 {
				if err := done.Wait(); err != nil {
					b.Error(err)
				}
			}
		})
	}
	all.Wait()
}

// writeHeartbeats writes heartbeats as if from nodes that died long ago. Each heartbeat is a
// separate message, although they are sent in RocketMQ batches.
func writeHeartbeats(b *testing.B, s *openedStore, heartbeats int) {
	b.Helper()
	const size = 100
	names, err := s.registry.LayoutOf(b.Context(), s.opts.Prefix.Sessions())
	testutil.Must(b, err)
	room := make(chan struct{}, 16)
	for i := range heartbeats / size {
		q := s.cluster.FindQueue(names[i%len(names)].Key())
		req := remoting.SendRequest{Topic: q.Name.Topic, QueueID: q.Name.ID, Born: time.Now(), Batch: true}
		for k := range size {
			heartbeat := append([]byte{1, 1, 0, 0, 0, 0, 0, 0, 0, 7}, byte(k), 1, 0, 0)
			var err error
			req.Body, err = message.AppendBatchEntry(req.Body, 0, append([]byte{byte(len(heartbeat))}, heartbeat...), nil)
			if err != nil {
				b.Fatal(err)
			}
		}
		room <- struct{}{}
		s.client.Send(q.Broker.Addr(), &req, time.Now().Add(testutil.Timeout), func(_ remoting.SendResult, err error) {
			if err != nil {
				b.Error(err)
			}
			<-room
		})
	}
	for range cap(room) {
		room <- struct{}{}
	}
	testutil.Eventually(b, "all heartbeats are read", func() bool { return s.SessionLogStats().Read.Load() >= int64(heartbeats) })
}

// startNode repeatedly opens and closes a store.
func startNode(b *testing.B, p *fixture, sessions int) {
	b.Helper()
	for range b.N {
		began := time.Now()
		s, err := p.open()
		if err != nil {
			b.Fatal(err)
		}
		b.ReportMetric(time.Since(began).Seconds(), "s")
		b.ReportMetric(float64(s.SessionLogStats().Read.Load()), "records")
		if n := s.CountSessions(); n != int64(sessions) {
			b.Errorf("%d sessions, want %d", n, sessions)
		}
		if err := s.Close(); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(0, "ns/op")
}
