package server

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

type sessions struct{ *session.Manager }

func (s sessions) Accept(c session.Conn, p session.Peer) Client { return s.Manager.Accept(c, p) }

type allowAll struct{}

func (allowAll) Authenticate(*auth.Request) (auth.Identity, auth.Result) {
	return auth.Identity{}, auth.Allowed
}

// startOnDisk runs real sessions and the embedded store on the given loops, with the scanner
// effectively disabled. Syncs of the log block while stall is locked.
func startOnDisk(t *testing.T, loops int, noSync bool, stall *sync.RWMutex) (dial func() net.Conn, st *local.Store) {
	t.Helper()
	fs := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileSyncData && strings.Contains(op.Path, "/log/") {
			stall.RLock()
			defer stall.RUnlock()
		}
		return nil
	}))
	var s *Server
	log := slog.New(slog.DiscardHandler)
	st, err := local.Open(local.Options{
		Dir: "data", FS: fs, DiskReserve: -1, NoSync: noSync, FlushInterval: time.Millisecond, BeforeWait: func() { s.BeforeWait() },
	})
	testutil.Must(t, err)
	m, err := session.New(session.Options{Store: st, Router: router.New(), Log: log, Auth: allowAll{}})
	testutil.Must(t, err)
	s, err = New(Options{Handler: sessions{m}, Log: log, Batcher: st, loops: loops, tick: time.Hour})
	testutil.Must(t, err)
	addr, err := s.Listen(t.Context(), Listener{Kind: TCP, Addr: "127.0.0.1:0"})
	testutil.Must(t, errors.Join(err, s.Start()))
	t.Cleanup(func() {
		testutil.Must(t, s.Shutdown(context.Background()))
		testutil.Must(t, m.Close(context.Background()))
		testutil.Must(t, st.Close())
	})
	return func() net.Conn {
		c, err := net.Dial("tcp", addr.String())
		testutil.Must(t, err)
		t.Cleanup(func() { _ = c.Close() })
		send(t, c, connect)
		expect(t, c, connack)
		return c
	}, st
}

func publishQoS1(id, size int) []byte {
	return frame(mqtt.PUBLISH, 2, append([]byte{0, 1, 'q', byte(id >> 8), byte(id)}, make([]byte, size)...))
}

func puback(id int) []byte { return []byte{0x40, 2, byte(id >> 8), byte(id)} }

// Pings and QoS 0 messages are still served while other publishers are blocked on a sync, on a full
// batch, or on their own in-flight limit.
func TestStalledSyncDelaysNeitherPingsNorQoS0(t *testing.T) {
	for _, loops := range []int{1, 2, 5} {
		t.Run(strconv.Itoa(loops), func(t *testing.T) { testStalledSync(t, loops) })
	}
}

func testStalledSync(t *testing.T, loops int) {
	var stall sync.RWMutex
	dial, st := startOnDisk(t, loops, false, &stall)
	first, large, many, other := dial(), dial(), dial(), dial()
	send(t, other, frame(mqtt.SUBSCRIBE, 2, []byte{0, 1, 0, 1, 't', 0}))
	expect(t, other, []byte{0x90, 3, 0, 1, 0})
	isServed := func() {
		qos0 := frame(mqtt.PUBLISH, 0, []byte{0, 1, 't', 'x'})
		send(t, other, slices.Concat(pingreq, qos0))
		expect(t, other, slices.Concat(pingresp, qos0))
	}

	stall.Lock()
	resume := sync.OnceFunc(stall.Unlock)
	defer resume()
	send(t, first, publishQoS1(1, 0))
	for range 20 { // nothing hands over the loop that syncs until the next batch is full
		isServed()
	}
	var writers sync.WaitGroup
	for c, load := range map[net.Conn]struct{ count, size int }{large: {100, 50 << 10}, many: {5000, 0}} {
		writers.Go(func() {
			for id := 1; id <= load.count; id++ {
				if _, err := c.Write(publishQoS1(id, load.size)); err != nil {
					t.Error(err)
				}
			}
		})
	}
	testutil.Eventually(t, "the next batch is full", func() bool { isServed(); return st.Stats().Waits > 0 })
	isServed()
	resume()
	expect(t, first, puback(1))
	for id := 1; id <= 5000; id++ {
		expect(t, many, puback(id))
	}
	writers.Wait()
}

func TestStalledSyncDelaysNothingWithAsyncFlush(t *testing.T) {
	var stall sync.RWMutex
	dial, _ := startOnDisk(t, 1, true, &stall)
	c := dial()
	stall.Lock()
	defer stall.Unlock()
	for id := 1; id <= 1000; id++ { // more than enough bytes to start a sync
		send(t, c, publishQoS1(id, 8<<10))
		expect(t, c, puback(id))
	}
}
