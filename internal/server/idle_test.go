package server

import (
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const (
	idleAddr  = "TEST_ROCKETMQTT_IDLE_ADDR" // set in the child process that runs the clients
	idleCount = "TEST_ROCKETMQTT_IDLE_COUNT"
)

// idleClients opens connections, prints "connected", and keeps them open until standard input is
// closed.
func idleClients(addr, count string) error {
	n, err := strconv.Atoi(count)
	if err != nil {
		return err
	}
	var answer [4]byte
	for range n {
		c, err := net.Dial("tcp", addr)
		if err != nil {
			return err
		}
		defer c.Close()
		if _, err := c.Write(connect); err != nil {
			return err
		}
		if _, err := io.ReadFull(c, answer[:]); err != nil {
			return err
		}
	}
	fmt.Println("connected")
	_, err = io.Copy(io.Discard, os.Stdin)
	return err
}

// resident returns the resident memory of this process in bytes.
func resident(t testing.TB) int {
	b, err := os.ReadFile("/proc/self/status")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(b), "VmRSS:")
	kb, err := strconv.Atoi(strings.Fields(rest)[0])
	if err != nil {
		t.Fatal(err)
	}
	return kb << 10
}

// useStack uses more than kib KiB of stack.
func useStack(kib int) byte {
	var frame [1 << 10]byte
	if kib > 0 {
		frame[kib%len(frame)] = useStack(kib - 1)
	}
	return frame[0]
}

// A connection does not retain the large stack that handling its CONNECT needed.
func TestConnectStackIsReleased(t *testing.T) {
	const (
		count = 200
		stack = 100 // KiB
	)
	h := start(t, Options{}, func(r *recorder) {
		r.packet = func(r *recorder, hd mqtt.Header, _ []byte) bool {
			useStack(stack)
			return r.answer(hd)
		}
	})
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	before := m.StackInuse
	for range count {
		h.connect()
	}
	runtime.ReadMemStats(&m)
	if each := int64(m.StackInuse-before) / count; each > stack<<10/4 {
		t.Errorf("a connection has %d bytes of stack after a CONNECT that needed more than %d KiB", each, stack)
	}
}

// BenchmarkIdleConnections measures the resident memory per idle connection. That includes a
// recorder of about 500 bytes, but not the clients, which run in another process.
func BenchmarkIdleConnections(b *testing.B) {
	const count = 15_000
	h := start(b, Options{MaxConn: count}, nil)
	runtime.GC()
	before := resident(b)
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), idleAddr+"="+h.addr[TCP], idleCount+"="+strconv.Itoa(count))
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		b.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		b.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		b.Fatal(err)
	}
	if _, err := io.ReadFull(out, make([]byte, len("connected"))); err != nil {
		b.Fatal(err)
	}
	testutil.Eventually(b, "every connection is idle", func() bool { return countIdle(h) == count })
	for b.Loop() {
		b.ReportMetric(float64(resident(b)-before)/count, "B/conn")
	}
	debug.FreeOSMemory()
	b.ReportMetric(float64(resident(b)-before)/count, "B/conn-least")
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	b.ReportMetric(float64(m.StackInuse)/count, "stack/conn")
	b.ReportMetric(float64(m.HeapAlloc)/count, "heap/conn")
	b.ReportMetric(float64(m.OtherSys+m.GCSys+m.BuckHashSys+m.MSpanSys+m.MCacheSys)/count, "rt/conn")
	_ = in.Close()
	if err := cmd.Wait(); err != nil {
		b.Error(err)
	}
}
