//go:build long

package bridge_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// process is a broker that can be killed and started again.
type process interface {
	Kill()
	Start()
}

// nats runs the NATS server that the module bench pins, which keeps NATS out of our go.mod.
type nats struct {
	t                  *testing.T
	addr, dir, program string
	cmd                *exec.Cmd
}

func startNATS(t *testing.T) *nats {
	root, err := broker.Root()
	testutil.Must(t, err)
	n := &nats{t: t, addr: porttest.Addr(t), dir: t.TempDir(), program: filepath.Join(t.TempDir(), "nats")}
	build := exec.CommandContext(t.Context(), "go", "-C", filepath.Join(root, "bench"), "build", "-trimpath", "-o", n.program,
		"github.com/nats-io/nats-server/v2")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build NATS: %v\n%s", err, out)
	}
	n.Start()
	t.Cleanup(n.Kill)
	return n
}

func (n *nats) Start() {
	conf := filepath.Join(n.dir, "nats.conf")
	testutil.Must(n.t, os.WriteFile(conf, fmt.Appendf(nil, `server_name: test, listen: "127.0.0.1:-1", jetstream { store_dir: %q }
mqtt { listen: %q, ack_wait: "5s" }`, n.dir, n.addr), 0o600))
	n.cmd = exec.CommandContext(context.Background(), n.program, "-c", conf)
	n.cmd.SysProcAttr = broker.DieWithTest()
	testutil.Must(n.t, n.cmd.Start())
	testutil.Eventually(n.t, "NATS accepts clients", func() bool {
		c, _, err := mqtttest.Open(n.addr, mqtttest.Hello("probe", mqtttest.V311))
		return err == nil && c.Close() == nil
	})
}

func (n *nats) Kill() {
	_ = n.cmd.Process.Kill() // it may have been killed already
	_ = n.cmd.Wait()
}

// stream publishes numbered QoS 1 messages to one topic. After a connection loss, it continues with
// the first message that was not acknowledged.
type stream struct {
	limit, acked atomic.Int64
}

func startStream(t *testing.T, addr, topic string, size int) *stream {
	s := &stream{}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	t.Cleanup(func() { cancel(); running.Wait() })
	running.Go(func() {
		for testutil.Poll(ctx, func() bool { return s.acked.Load() < s.limit.Load() }) && ctx.Err() == nil {
			if c, err := mqtttest.OpenAsync(addr, "publisher-"+topic, new(mqtttest.Inbox), mqtttest.V311); err == nil {
				s.publish(c, topic, strings.Repeat(" ", size))
				c.Close()
			} else {
				testutil.Poll(ctx, func() bool { return canConnect(addr) })
			}
		}
	})
	return s
}

func canConnect(addr string) bool {
	nc, err := net.Dial("tcp", addr)
	return err == nil && nc.Close() == nil
}

func (s *stream) publish(c *mqtttest.Async, topic, padding string) {
	const window = 200
	var pending []<-chan mqtttest.Result
	for next := s.acked.Load(); next < s.limit.Load() || len(pending) > 0; {
		if next < s.limit.Load() && len(pending) < window {
			pending = append(pending, c.Send(&mqtt.Publish{Topic: []byte(topic), QoS: 1, Payload: fmt.Append(nil, next, padding)}))
			next++
			continue
		}
		if mqtttest.Wait(pending[0], "publish") != nil {
			return
		}
		pending = pending[1:]
		s.acked.Add(1)
	}
}

// sink is a persistent subscriber that reconnects by itself.
type sink struct {
	t     *testing.T
	inbox mqtttest.Inbox
	// the topic on which a broker other than ours reorders messages, or * for all topics
	unordered string
}

func startSink(t *testing.T, addr, id, filter string) *sink {
	s := &sink{t: t}
	open := func() (*mqtttest.Async, error) {
		return mqtttest.OpenAsync(addr, id, &s.inbox, mqtttest.V311, mqtttest.Persistent)
	}
	c, err := open()
	testutil.Must(t, err)
	testutil.Must(t, c.Subscribe(1, filter))
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	t.Cleanup(func() { cancel(); running.Wait() })
	running.Go(func() {
		for connected := true; connected; connected = ctx.Err() == nil && testutil.Poll(ctx,
			func() bool { c, err = open(); return err == nil }) {
			select {
			case <-c.Ended:
			case <-ctx.Done():
			}
			c.Close()
		}
	})
	return s
}

// numbers returns the numbers that have arrived on a topic, in their order.
func (s *sink) numbers(topic string) (all []int64) {
	for _, d := range s.inbox.Deliveries() {
		if d.Topic == topic {
			n, err := strconv.ParseInt(strings.TrimSpace(d.Payload), 10, 64)
			testutil.Must(s.t, err)
			all = append(all, n)
		}
	}
	return all
}

// count returns how many different messages, numbered from first on, have arrived on a topic, and
// how many duplicates of them.
func (s *sink) count(topic string, first int64) (distinct, duplicates int64) {
	all := slices.DeleteFunc(s.numbers(topic), func(n int64) bool { return n < first })
	slices.Sort(all)
	distinct = int64(len(slices.Compact(all)))
	return distinct, int64(len(all)) - distinct
}

// await waits until the first count messages have arrived, and checks that the first copy of each
// came in order. It returns the number of duplicates.
func (s *sink) await(topic string, count int64, state ...func() string) (duplicates int64) {
	s.t.Helper()
	// wait in steps, so that the timeout applies to a lack of progress
	for distinct := int64(-1); distinct < count; {
		goal := min(distinct+1000, count)
		testutil.Eventually(s.t, "more messages arrive on "+topic, func() bool {
			distinct, duplicates = s.count(topic, 0)
			return distinct >= goal
		}, state...)
	}
	next := int64(0)
	for _, n := range s.numbers(topic) {
		if n > next && s.unordered != topic && s.unordered != "*" {
			s.t.Fatalf("%s: message %d arrived before message %d", topic, n, next)
		} else if n == next {
			next++
		}
	}
	return duplicates
}
