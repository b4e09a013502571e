package node

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestAddressAppearsLater(t *testing.T) {
	for _, others := range []string{"", "b.port=0"} {
		t.Run(others, func(t *testing.T) {
			t.Parallel()
			var exists atomic.Bool
			late := make(chan net.Addr, 1)
			control := Control{Host: Host{Listen: func(addr string) (net.Listener, error) {
				isLate := strings.HasPrefix(addr, "127.0.0.9:")
				if isLate && !exists.Load() {
					return nil, syscall.EADDRNOTAVAIL
				}
				l, err := net.Listen("tcp", "127.0.0.1:0")
				if isLate && err == nil {
					late <- l.Addr()
				}
				return l, err
			}}}
			dir := confDir(t, config.ConnectConf, siteConf("a.port=0 a.bindAddress=127.0.0.9 "+others))
			cfg, _ := mustLoad(t, config.Options{ConfDir: dir, DataDir: t.TempDir()})
			ctx, cancel := context.WithCancel(t.Context())
			log, ready, ended := slog.New(slog.DiscardHandler), make(chan *Node, 1), make(chan error, 1)
			if err := Run(ctx, cfg, log, control); !errors.Is(err, syscall.EADDRNOTAVAIL) {
				t.Errorf("without AwaitAddresses: %v", err)
			}

			control.AwaitAddresses, control.Ready = true, func(n *Node) { ready <- n }
			go func() { ended <- Run(ctx, cfg, log, control) }()
			defer func() { cancel(); testutil.Must(t, <-ended) }()
			s := &site{t: t, Node: testutil.Receive(t, ready)}
			warned := func() bool { return strings.Contains(strings.Join(s.warnings(), ""), "listener.a.port is not open") }
			if err := s.checkReadiness(); (err == nil) != (others != "") || !warned() {
				t.Errorf("readiness %v, warnings %q", err, s.warnings())
			}
			if others != "" {
				s.connect("b", "early")
			}
			exists.Store(true)
			mqtttest.Connect(t, testutil.Receive(t, late).String(), mqtttest.Hello("late"))
			testutil.Eventually(t, "the problem to clear", func() bool { return !warned() && s.checkReadiness() == nil })
		})
	}
}
