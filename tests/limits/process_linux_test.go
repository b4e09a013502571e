//go:build slow || long

package limits

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// openDescriptors returns the number of file descriptors that the broker has open.
func openDescriptors(t testing.TB, b *broker.Broker) int {
	t.Helper()
	all, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", b.PID()))
	if err != nil {
		t.Fatal(err)
	}
	return len(all)
}

// cpuTime returns the CPU time that the broker has used.
func cpuTime(t testing.TB, b *broker.Broker) time.Duration {
	t.Helper()
	const (
		utime, stime = 11, 12 // field indexes after the parenthesized name; see proc(5)
		tick         = time.Second / 100
	)
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", b.PID()))
	if err != nil {
		t.Fatal(err)
	}
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	var sum time.Duration
	for _, i := range []int{utime, stime} {
		n, err := strconv.ParseInt(fields[i], 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		sum += time.Duration(n) * tick
	}
	return sum
}

// Connections cannot use up the file descriptors that the store needs for new files. If they did,
// the broker would have to stop.
func TestFewDescriptors(t *testing.T) {
	const (
		descriptors = 400
		sockets     = 600
	)
	b := broker.Start(t, broker.Options{
		NoRace: true, MaxOpenFiles: descriptors, Set: []string{"segmentSize=1MB", "maxPacketSizeInByte=64KB"},
	})
	if log := b.Log(); !strings.Contains(log, "ulimit -n") {
		t.Errorf("the log does not warn about the reduced connection limit:\n%s", log)
	}
	first := mqtttest.Connect(t, b.TCP, hello(mqtt.V5, ""))
	fill(t, b)
	for range sockets {
		dial(t, b.TCP)
	}
	// fills ten log segments
	if err := publishOver(first.Conn, "other", 1, 0, 10*mib/payloadSize); err != nil {
		t.Fatal(err)
	}
	if n := openDescriptors(t, b); n >= descriptors {
		t.Errorf("%d file descriptors are open, which reaches the limit", n)
	}
}

// The connections to slow HTTP servers count against the open file limit too.
func TestDescriptorsOfHooks(t *testing.T) {
	const descriptors, sockets = 512, 300
	release := make(chan struct{})
	var held atomic.Int64
	hooks := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); bytes.Contains(body, []byte("slow"+r.URL.Path[1:])) {
			held.Add(1)
			testutil.Hold(t, release)
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `{"result": "allow"}`)
	}))
	defer hooks.Close()
	defer close(release)
	b := broker.Start(t, broker.Options{NoRace: true, MaxOpenFiles: descriptors, Set: []string{
		"httpLoginUrl=" + hooks.URL + "/login", "httpAclUrl=" + hooks.URL + "/acl", "segmentSize=1MB", "maxPacketSizeInByte=64KB",
	}})
	login := func(user string) *mqtt.Connect {
		p := hello(mqtt.V5, user)
		p.HasUsername, p.Username, p.HasPassword, p.Password = true, []byte(user), true, []byte("secret")
		return p
	}
	writer := mqtttest.Connect(t, b.TCP, login("writer"))
	writer.Publish("other", "the answer is cached", 1)
	for i := range sockets {
		c := mqtttest.Dial(t, b.TCP, mqtt.V5)
		_ = c.Send(login(fmt.Sprint([]string{"slowlogin", "slowacl"}[i%2], i)), mqtttest.Subscription(1, 1, "a"))
	}
	testutil.Eventually(t, "the HTTP servers are busy", func() bool { return held.Load() >= descriptors/64 })
	testutil.Must(t, publishOver(writer.Conn, "other", 1, 0, 3*mib/payloadSize))
	const forStore = 200 // the view and the indexes, when they are as large as they get
	if n := openDescriptors(t, b); n > descriptors-forStore {
		t.Errorf("%d of %d file descriptors are open, which leaves too few for the store", n, descriptors)
	}
}

// When the broker runs out of file descriptors, it keeps serving existing connections and does not
// busy-loop. It logs a rate-limited message that says how to fix the problem, and accepts new
// connections once descriptors are available.
func TestNoDescriptors(t *testing.T) {
	const room = 20
	b := start(t)
	limit := uint64(openDescriptors(t, b) + room)
	if err := unix.Prlimit(b.PID(), unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: limit, Max: limit}, nil); err != nil {
		t.Fatal(err)
	}
	conns := fill(t, b)
	used := cpuTime(t, b)
	const watched = 3 * time.Second
	testutil.Within(watched, func() bool {
		if err := echo(conns[0].Conn, "fill"); err != nil {
			t.Fatalf("an existing client was not served: %v", err)
		}
		return false
	})
	used = cpuTime(t, b) - used
	if used > watched/2 {
		t.Errorf("the broker used %s of CPU time in %s", used, watched)
	}
	log := b.Log()
	if !strings.Contains(log, "ulimit -n") {
		t.Errorf("the log does not explain how to raise the limit:\n%s", log)
	}
	// the rate limit allows a burst of ten
	if lines := strings.Count(log, "ulimit -n"); lines > 12 {
		t.Errorf("the warning was logged %d times", lines)
	}
	for _, c := range conns[1:] {
		_ = c.Close()
	}
	testutil.Eventually(t, "new clients are accepted again", func() bool {
		c, err := mqtttest.DialConn(b.TCP, mqtt.V5)
		if err != nil {
			return false
		}
		defer c.Close()
		if err := c.Send(hello(mqtt.V5, "")); err != nil {
			return false
		}
		_, err = c.Read(time.Second)
		return err == nil
	})
}

// fill connects clients until the broker accepts no more. The first client is subscribed to "fill".
func fill(t *testing.T, b *broker.Broker) []*mqtttest.Client {
	t.Helper()
	conns := []*mqtttest.Client{mqtttest.Connect(t, b.TCP, hello(mqtt.V5, ""))}
	conns[0].Subscribe("fill", 1)
	for {
		c := mqtttest.Dial(t, b.TCP, mqtt.V5)
		c.MustSend(hello(mqtt.V5, ""))
		if _, err := c.Read(time.Second); err != nil {
			_ = c.Close()
			return conns
		}
		conns = append(conns, c)
		if len(conns) > 1000 {
			t.Fatal("the file descriptor limit has no effect")
		}
	}
}
