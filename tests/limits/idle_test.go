//go:build long

package limits

import (
	"fmt"
	"syscall"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const perIdle = 6 * kib // resident memory per idle connection with one subscription

// An idle TCP connection with one subscription uses little memory regardless of its earlier
// activity, and keeps working.
//
// The test measures resident memory rather than live heap, so memory that was needed only while the
// clients connected counts until the runtime returns it to the operating system. The kernel's
// socket memory does not count.
func TestIdle(t *testing.T) {
	for _, c := range []struct {
		name       string
		persistent bool  // use persistent sessions
		messages   int   // number of QoS 1 messages that each client sends and receives first
		overhead   int64 // additional bytes allowed, independent of the number of clients
	}{
		{"new", false, 0, 0},
		{"persistent, used", true, 2, 16 * mib}, // the tail of the log is cached in memory
	} {
		t.Run(c.name, func(t *testing.T) {
			count := idleCount(t)
			b := start(t)
			before := settledRSS(t, b, afterStart)
			if before > afterStart {
				t.Errorf("%d KiB are resident after startup, want at most %d", before/kib, afterStart/kib)
			}
			conns := connectIdle(t, b.TCP, count, c.persistent, c.messages)
			after := settledRSS(t, b, before+c.overhead+int64(count)*perIdle)
			each := (after - before) / int64(count)
			t.Logf("%d KiB after startup, %d KiB with %d idle connections: %d bytes each", before/kib, after/kib, count, each)
			if limit := c.overhead + int64(count)*perIdle; after-before > limit {
				t.Errorf("%d idle connections cost %d KiB, want at most %d", count, (after-before)/kib, limit/kib)
			}
			for _, c := range []*wire.Conn{conns[0], conns[count/2], conns[count-1]} {
				if err := ping(c); err != nil {
					t.Errorf("ping on an idle connection failed: %v", err)
				}
			}
		})
	}
}

// idleCount returns the number of connections to open. The test and the broker each need one file
// descriptor per connection.
func idleCount(t *testing.T) int {
	t.Helper()
	count := testutil.Scale(t, 15_000)
	const others = 200
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	if limit.Cur < uint64(count+others) {
		t.Fatalf("%d connections need one file descriptor each, but the limit is %d; raise it (ulimit -Hn) or set %s below 1",
			count, limit.Cur, testutil.ScaleEnv)
	}
	return count
}

// connectIdle connects count clients, several at a time, and subscribes each to its own topic.
func connectIdle(t *testing.T, addr string, count int, persistent bool, messages int) []*wire.Conn {
	t.Helper()
	conns := make([]*wire.Conn, count)
	t.Cleanup(func() {
		for _, c := range conns {
			if c != nil {
				_ = c.Close()
			}
		}
	})
	var connecting errgroup.Group
	connecting.SetLimit(16)
	for i := range conns {
		connecting.Go(func() (err error) {
			p := hello(mqtt.V5, fmt.Sprintf("idle%d", i))
			if persistent {
				makePersistent(p)
			}
			conns[i], _, err = mqtttest.Open(addr, p)
			if err != nil {
				return err
			}
			topic := "idle/" + string(p.ClientID)
			if err := subscribeTo(conns[i], topic, 1); err != nil {
				return err
			}
			for range messages {
				if err := echo(conns[i], topic); err != nil {
					return fmt.Errorf("%s: %w", topic, err)
				}
			}
			return nil
		})
	}
	if err := connecting.Wait(); err != nil {
		t.Fatal(err)
	}
	return conns
}
