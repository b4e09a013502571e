package node

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/crashfs"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// simulated is a standalone node on a fake machine.
type simulated struct {
	*Node
	t       *testing.T
	clients *memnet.Host
	logged  logBuffer

	slowOp, delay atomic.Int64 // see slowDown
	clockAhead    atomic.Int64
}

func simulate(t *testing.T, settings ...string) *simulated {
	return simulateAt(t, time.Now(), settings...)
}

func (s *simulated) wall() time.Time {
	return time.Now().Round(0).Add(time.Duration(s.clockAhead.Load()))
}

func (s *simulated) setClock(to time.Time) { s.clockAhead.Store(int64(time.Until(to))) }

// simulateAt starts a node whose system clock shows the given time.
func simulateAt(t *testing.T, boot time.Time, settings ...string) *simulated {
	network := memnet.New()
	s := &simulated{t: t, clients: network.NewHost()}
	s.setClock(boot)
	cfg, _, err := LoadConfig(config.Options{DataDir: t.TempDir(), Set: append([]string{
		"bindAddress=127.0.0.1", "mqttPort=1883", "mqttWsPort=off", "consolePort=off", "exporterPort=off",
	}, settings...)})
	testutil.Must(t, err)
	files := crashfs.New(1)
	files.Limit(10 << 30)
	disk := errorfs.Wrap(files, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if int64(op.Kind) == s.slowOp.Load() && strings.HasSuffix(op.Path, ".log") {
			for began := time.Now(); time.Since(began) < time.Duration(s.delay.Load()); {
				time.Sleep(time.Second / 10)
			}
		}
		return nil
	}))
	machine := network.NewHost()
	host := Host{Listen: machine.Listen, Dial: machine.Dial, Disk: disk, Wall: s.wall}
	ready, exited := make(chan *Node, 1), make(chan error, 1)
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		exited <- Run(ctx, cfg, slog.New(slog.NewTextHandler(&s.logged, nil)), Control{Host: host, Ready: func(n *Node) { ready <- n }})
	}()
	t.Cleanup(func() {
		s.delay.Store(0)
		cancel()
		testutil.Must(t, <-exited)
		time.Sleep(time.Minute)
	})
	s.Node = testutil.Receive(t, ready)
	return s
}

// slowDown delays one kind of operation on the log.
func (s *simulated) slowDown(op errorfs.OpKind, by time.Duration) {
	s.slowOp.Store(int64(op))
	s.delay.Store(int64(by))
}

// dial sends a CONNECT.
func (s *simulated) dial(p *mqtt.Connect) *mqtttest.Client {
	nc, err := s.clients.Dial(s.t.Context(), "tcp", "127.0.0.1:1883")
	testutil.Must(s.t, err)
	c := mqtttest.New(s.t, nc, p.Version)
	c.MustSend(p)
	return c
}

func (s *simulated) connect(id string, options ...mqtttest.Option) *mqtttest.Client {
	s.t.Helper()
	c := s.dial(mqtttest.Hello(id, options...))
	if a := mqtttest.Expect[mqtt.Connack](c); a.Code != mqtt.Success {
		s.t.Fatalf("%s was refused: %v %s", id, a.Code, a.Reason)
	}
	return c
}
