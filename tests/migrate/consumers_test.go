//go:build long

package migrate_test

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/rocketmqtt/rocketmqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// Version 0.4 leaves backlogs for a bridge, a webhook and a Go subscription. This version delivers
// them, also if their filters are widened with the upgrade.
func TestConsumerBacklogsOf04(t *testing.T) {
	const same, wider = "shop/+/orders", "shop/#"
	old, embedding := broker.Released(t, "51a2f37e"), broker.ReleasedWith(t, "51a2f37e", "testdata/backlogs/main.go")
	source, files := standalone(t), t.TempDir()
	leaveBacklogs(t, embedding, source)()
	execute := func(t *testing.T, cmd *exec.Cmd) {
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %v\n%s", cmd.Args, err, out)
		}
	}
	for _, how := range []string{"backup", "export"} {
		execute(t, exec.CommandContext(t.Context(), old, how, filepath.Join(files, how), "--data-dir", source.Dir))
	}
	for _, filter := range []string{same, wider} {
		t.Run("data directory", func(t *testing.T) { startConsumers(t, broker.Options{Dir: copyDir(t, source.Dir)}, filter)() })
		for how, file := range map[string]string{"restore": "backup", "import": "export"} {
			t.Run(how, func(t *testing.T) {
				o := standalone(t)
				execute(t, command(t, o, how, filepath.Join(files, file)))
				startConsumers(t, o, filter)()
			})
		}
	}
	t.Run("cluster", func(t *testing.T) {
		o := standalone(t, "localAddress=127.0.0.1")
		o.Cluster = rocketmqtest.Shared(t)
		stop := leaveBacklogs(t, embedding, o)
		o.Dir = t.TempDir()
		await := startConsumers(t, o, wider)
		stop()
		await()
	})
	t.Run("import into a running cluster", func(t *testing.T) {
		// The topic exists, because version 0.4 has created it for the other cluster above.
		o := standalone(t, "localAddress=127.0.0.1", "staticFirstTopics=shop")
		o.Cluster = rocketmqtest.Shared(t)
		await := startConsumers(t, o, same)
		o.Dir = t.TempDir()
		importAll(t, o, filepath.Join(files, "export"))
		await()
	})
}

func consumerSettings(o broker.Options, filter, remote, url string) []string {
	return append(o.Settings(), "webhook.app.url="+url, "webhook.app.topics="+filter,
		"bridge.up.address="+remote, "bridge.up.topics="+filter+" out 2", "bridge.up.notifications=false")
}

func leaveBacklogs(t *testing.T, program string, o broker.Options) (stop func()) {
	down := porttest.Addr(t)
	args := append([]string{o.Dir}, consumerSettings(o, "shop/+/orders", down, "http://"+down)...)
	cmd := exec.CommandContext(t.Context(), program, args...)
	in, err := cmd.StdinPipe()
	testutil.Must(t, err)
	out, err := cmd.StdoutPipe()
	testutil.Must(t, err)
	cmd.Stderr = t.Output()
	testutil.Must(t, cmd.Start())
	_, err = bufio.NewReader(out).ReadString('\n')
	testutil.Must(t, err)
	return func() { testutil.Must(t, errors.Join(in.Close(), cmd.Wait())) }
}

// startConsumers starts this version with working receivers. await waits for all the messages.
func startConsumers(t *testing.T, o broker.Options, filter string) (await func()) {
	var posted, handled sync.Map
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var m struct{ Payload string }
		if json.NewDecoder(r.Body).Decode(&m) == nil {
			posted.Store(m.Payload, nil)
		}
	}))
	t.Cleanup(server.Close)
	remote, forwarded := broker.Start(t, standalone(t)), new(mqtttest.Inbox)
	testutil.Must(t, mqtttest.ConnectAsync(t, remote.TCP, "archive", forwarded).Subscribe(2, "shop/#"))
	set := map[string]string{}
	for _, s := range consumerSettings(o, filter, remote.TCP, server.URL) {
		key, value, _ := strings.Cut(s, "=")
		set[key] = value
	}
	b, err := rocketmqtt.Start(t.Context(), rocketmqtt.Options{Dir: o.Dir, Set: set, Log: slog.New(slog.NewTextHandler(t.Output(), nil))})
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, b.Close()) })
	testutil.Must(t, b.Subscribe(t.Context(), filter, "app", func(_ context.Context, m rocketmqtt.Message) error {
		handled.Store(string(m.Payload), nil)
		return nil
	}))
	return func() {
		for i := range 600 {
			payload := strconv.Itoa(i)
			testutil.Eventually(t, "all three deliver message "+payload, func() bool {
				_, wasPosted := posted.Load(payload)
				_, wasHandled := handled.Load(payload)
				return wasPosted && wasHandled && forwarded.Count(payload) == 1
			})
		}
	}
}
