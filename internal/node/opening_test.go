package node_test

import (
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/apiclient"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/ctl"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/nodetest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// awaitStatus repeats the command status on the API socket until its output or its error has all
// of the texts.
func awaitStatus(t *testing.T, cfg *config.Config, want ...string) {
	t.Helper()
	var got string
	testutil.Eventually(t, fmt.Sprintf("status says %q", want), func() bool {
		client := apiclient.Local(node.SocketPath(cfg))
		defer client.Close()
		var out strings.Builder
		err := ctl.Run(t.Context(), &ctl.Status{}, &ctl.Env{API: client, Stdout: &out, Stderr: &out})
		got = strings.Join(strings.Fields(fmt.Sprint(out.String(), err)), " ")
		for _, text := range want {
			if !strings.Contains(got, text) {
				return false
			}
		}
		return true
	}, func() string { return got })
}

func TestStatusWhileWaitingForRocketMQ(t *testing.T) {
	cfg := nodetest.Config(t, "", "NAMESRV_ADDR="+porttest.Addr(t))
	nodetest.Launch(t, cfg, nodetest.Options{})
	awaitStatus(t, cfg, "starting: waiting for RocketMQ")
}

func TestStatusWhileReadingTheLog(t *testing.T) {
	cfg := nodetest.Config(t, "")
	nodetest.Start(t, cfg, nodetest.Options{}).Stop()

	readable := make(chan struct{})
	release := sync.OnceFunc(func() { close(readable) })
	defer release()
	disk := errorfs.Wrap(vfs.Default, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpOpen && strings.HasSuffix(op.Path, ".log") {
			<-readable
		}
		return nil
	}))
	nodetest.Launch(t, cfg, nodetest.Options{Control: node.Control{Host: node.Host{Disk: disk}}})
	awaitStatus(t, cfg, "starting: opening the store (current step: check the log")
	release()
	awaitStatus(t, cfg, "Health healthy")
}

func TestSecondNodeLeavesTheSocketAlone(t *testing.T) {
	dir := t.TempDir()
	cfg := nodetest.Config(t, dir)
	nodetest.Start(t, cfg, nodetest.Options{})
	for _, second := range []*config.Config{cfg, nodetest.Config(t, dir, "NAMESRV_ADDR="+porttest.Addr(t))} {
		err := node.Run(t.Context(), second, slog.New(slog.DiscardHandler), node.Control{})
		if !strings.Contains(fmt.Sprint(err), "another process is using") {
			t.Errorf("the second node ended with %v", err)
		}
		awaitStatus(t, cfg, "Health healthy")
	}
}

func TestStatusShowsThePorts(t *testing.T) {
	console, metrics, socket := porttest.Port(t), porttest.Port(t), filepath.Join(t.TempDir(), "mqtt")
	cfg := nodetest.Config(t, "", "consolePort="+console, "consoleAddress=127.0.0.1", "exporterPort="+metrics,
		"listener.local.socket="+socket)
	n := nodetest.Start(t, cfg, nodetest.Options{})
	port := strings.TrimPrefix(n.Node().Addr().String(), "127.0.0.1:")
	awaitStatus(t, cfg, "MQTT tcp, port "+port+" on 127.0.0.1", "MQTT tcp, Unix socket "+socket+" (listener local)",
		"Console http, port "+console+" on 127.0.0.1", "Metrics http, port "+metrics+" on localhost")
}
