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

// BenchmarkStart is a fresh node in front of a real RocketMQ until it is ready, and one that has its view.
// Each session connects, subscribes to a filter and ends its connection. Ten times as many messages are beats.
func BenchmarkStart(b *testing.B) {
	c := rocketmqtest.Shared(b)
	sessions := testutil.Scale(b, 2000)
	p := &place{cluster: c, dir: b.TempDir(), clock: storetest.NewClock()}
	one, err := p.open()
	if err != nil {
		b.Fatal(err)
	}
	writeSessions(b, one.Store, sessions)
	writeBeats(b, one, 10*sessions)
	if err := one.Close(); err != nil {
		b.Fatal(err)
	}
	fresh := *p
	fresh.dir = b.TempDir()
	b.Run("fresh", func(b *testing.B) { startNode(b, &fresh, sessions) })
	b.Run("restart", func(b *testing.B) { startNode(b, &fresh, sessions) })
}

// writeSessions has so many sessions begin, and end their connection.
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
			done := make(waited, 2)
			s.Change(&store.Change{Kind: store.Subscribe, Client: client, Subscription: store.Subscription{Filter: "devices/" + client + "/#", QoS: 1, Start: at}}, done, 0)
			s.Change(&store.Change{Kind: store.Detach, Client: client, Expiry: 7 * 86400, ExpiresAt: 1 << 50, Cursor: at, SentUpTo: at}, done, 0)
			for range 2 {
				if err := <-done; err != nil {
					b.Error(err)
				}
			}
		})
	}
	all.Wait()
}

// writeBeats writes what is there of nodes that are long dead: each beat is a message of its own. Here they come in batches of RocketMQ's, which are as many messages.
func writeBeats(b *testing.B, s *openedStore, beats int) {
	b.Helper()
	const size = 100
	names, err := s.registry.LayoutOf(b.Context(), s.opts.Prefix.Sessions())
	testutil.Must(b, err)
	room := make(chan struct{}, 16)
	for i := range beats / size {
		q := s.cluster.FindQueue(names[i%len(names)].Key())
		req := remoting.SendRequest{Topic: q.Name.Topic, QueueID: q.Name.ID, Born: time.Now(), Batch: true}
		for k := range size {
			beat := append([]byte{1, 1, 0, 0, 0, 0, 0, 0, 0, 7}, byte(k), 1, 0, 0)
			var err error
			if req.Body, err = message.AppendBatchEntry(req.Body, 0, append([]byte{byte(len(beat))}, beat...), nil); err != nil {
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
	testutil.Eventually(b, "all is read", func() bool { return s.ChangelogStats().Read.Load() >= int64(beats) })
}

// startNode opens a store, and closes it.
func startNode(b *testing.B, p *place, sessions int) {
	b.Helper()
	for range b.N {
		began := time.Now()
		s, err := p.open()
		if err != nil {
			b.Fatal(err)
		}
		b.ReportMetric(time.Since(began).Seconds(), "s")
		b.ReportMetric(float64(s.ChangelogStats().Read.Load()), "records")
		if n := s.CountSessions(); n != int64(sessions) {
			b.Errorf("%d sessions, want %d", n, sessions)
		}
		if err := s.Close(); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(0, "ns/op")
}
