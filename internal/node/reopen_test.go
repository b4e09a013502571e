package node

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/crashfs"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// gateway is a standalone broker with a fake disk, network and clock.
type gateway struct {
	*testing.T
	dir    string
	disk   *crashfs.FS
	host   *memnet.Host
	log    testutil.LogBuffer
	reload chan *config.Config
	exited chan error
	stop   context.CancelFunc
	pings  atomic.Int64
}

func onGateway(t *testing.T, test func(g *gateway)) {
	synctest.Test(t, func(t *testing.T) {
		g := &gateway{T: t, dir: t.TempDir(), disk: crashfs.New(1), host: memnet.New().NewHost(), reload: make(chan *config.Config)}
		g.disk.Limit(64 << 20)
		g.start()
		defer func() { g.stop(); testutil.Must(t, <-g.exited) }()
		test(g)
	})
}

func (g *gateway) config(dir string, set ...string) *config.Config {
	cfg, _ := mustLoad(g.T, config.Options{DataDir: dir, Set: append(set,
		"bindAddress=127.0.0.1", "mqttPort=1000", "mqttWsPort=off",
		"consoleAddress=127.0.0.1", "consolePort=1001", "exporterAddress=127.0.0.1", "exporterPort=1002")})
	return cfg
}

func (g *gateway) start() {
	ctx, stop := context.WithCancel(g.Context())
	cfg, exited := g.config(g.dir), make(chan error, 1)
	g.stop, g.exited = stop, exited
	go func() {
		defer close(exited)
		exited <- Run(ctx, cfg, slog.New(slog.NewTextHandler(&g.log, nil)), Control{
			AwaitDisk: true, Reload: g.reload, Watchdog: func() { g.pings.Add(1) },
			Host: Host{Listen: g.host.Listen, Dial: g.host.Dial, Disk: g.disk},
		})
	}()
	<-time.After(time.Second)
}

func (g *gateway) connect(id string) *mqtttest.Client {
	g.Helper()
	conn, err := g.host.Dial(g.Context(), "tcp", "127.0.0.1:1000")
	if err != nil {
		g.Fatal(err, g.log.String())
	}
	c := mqtttest.New(g.T, conn, mqtt.V5)
	c.Handshake(mqtttest.Hello(id, mqtttest.Persistent))
	return c
}

func (g *gateway) expectPage(path string, status int, text string) {
	g.Helper()
	client := http.Client{Transport: &http.Transport{DialContext: g.host.Dial, DisableKeepAlives: true}}
	res, err := client.Get("http://127.0.0.1:" + path)
	testutil.Must(g.T, err)
	defer res.Body.Close()
	if body, _ := io.ReadAll(res.Body); res.StatusCode != status || !strings.Contains(string(body), text) {
		g.Errorf("%s: %s %.300s; want %d and %q", path, res.Status, body, status, text)
	}
}

// breakDisk returns a message that was in flight. It must be neither acknowledged nor refused,
// because recovery may or may not find it.
func (g *gateway) breakDisk(ops crashfs.Op, err error) *mqtt.Publish {
	c := g.connect("sensor")
	g.disk.Set(crashfs.Fault{At: 1, Ops: ops, Err: err, Lasts: true})
	m := c.Message("t", "in flight", 2)
	c.MustSend(m)
	for _, p := range c.ReadToEnd() {
		if _, ok := p.(*mqtt.Disconnect); !ok {
			g.Errorf("the publisher got %+v", p)
		}
	}
	return m
}

func (g *gateway) expectWaiting(cause error) {
	g.Helper()
	pings := g.pings.Load()
	<-time.After(3 * time.Minute)
	g.expectPage("1002/healthz", http.StatusOK, "ok")
	g.expectPage("1002/readyz", http.StatusServiceUnavailable, cause.Error())
	g.expectPage("1002/metrics", http.StatusOK, "rocketmqtt_store_failed 1")
	g.expectPage("1001/api/v1/overview", http.StatusServiceUnavailable, "StoreFailed")
	if lines := strings.Count(g.log.String(), "\n"); lines > 20 || g.pings.Load() < pings+18 {
		g.Errorf("%d pings of the watchdog, and %d log lines:\n%.5000s", g.pings.Load()-pings, lines, g.log.String())
	}
}

func (g *gateway) mendDisk() {
	g.disk.Clear()
	<-time.After(maxReopenDelay + diskPollInterval)
}

func TestNodeOutlivesItsDisk(t *testing.T) {
	for _, f := range []crashfs.Fault{
		{Ops: crashfs.OpWrite, Err: syscall.ENOSPC},
		{Ops: crashfs.OpSync, Err: syscall.EDQUOT},
		{Ops: crashfs.OpSync, Err: syscall.EIO},
		{Ops: crashfs.OpAny, Err: syscall.EROFS},
	} {
		t.Run(fmt.Sprint(f.Err), func(t *testing.T) {
			onGateway(t, func(g *gateway) {
				c := g.connect("reader")
				c.Subscribe("t", 1)
				c.MustSend(&mqtt.Disconnect{})
				c.ReadToEnd()
				g.connect("other").Publish("t", "before", 1)
				m := g.breakDisk(f.Ops, f.Err)
				g.expectWaiting(f.Err)
				g.mendDisk()
				g.expectPage("1002/readyz", http.StatusOK, "ok")
				c, m.Dup = g.connect("sensor"), true
				c.PublishPacket(m)
				c.Publish("t", "after", 2)
				if files := g.disk.Retried(); files != nil {
					g.Errorf("failed syncs were repeated: %v", files)
				}
				// What the failed sync had lost must have been written again.
				g.disk.Crash()
				g.stop()
				<-g.exited //nolint:errcheck // the power has failed
				g.disk = g.disk.Restart()
				g.start()
				c = g.connect("reader")
				for _, payload := range []string{"before", "in flight", "after"} {
					c.ReceiveMessage("t", payload, 1)
				}
			})
		})
	}
}

func TestStartupWaitsForSpace(t *testing.T) {
	onGateway(t, func(g *gateway) {
		g.breakDisk(crashfs.OpAny, syscall.ENOSPC)
		<-time.After(time.Minute)
		g.stop()
		testutil.Must(g.T, <-g.exited)
		g.start()
		g.expectWaiting(syscall.ENOSPC)
		g.mendDisk()
		g.connect("sensor").Publish("t", "x", 1)
	})
}

func TestReopenedNodeHasTheLatestSettingsAndTheSameStore(t *testing.T) {
	onGateway(t, func(g *gateway) {
		g.connect("lamp").PublishRetained("lamp", "on", 1)
		g.breakDisk(crashfs.OpAny, syscall.EIO)
		g.reload <- g.config(g.TempDir(), "diskReserve=5MB")
		g.mendDisk()
		g.expectPage("1002/metrics", http.StatusOK, "reserve_bytes 5.24288e+06")
		c := g.connect("reader")
		c.Subscribe("lamp", 1)
		c.ReceiveMessage("lamp", "on", 1)
	})
}

func TestUnmountedDiskGetsNoNewStore(t *testing.T) {
	onGateway(t, func(g *gateway) {
		g.breakDisk(crashfs.OpAny, syscall.EIO)
		<-time.After(time.Minute)
		testutil.Must(g.T, g.disk.Mem().RemoveAll(g.dir))
		g.mendDisk()
		if err := <-g.exited; err == nil || !strings.Contains(err.Error(), "deleted, moved or replaced") {
			g.Errorf("Run returned %v", err)
		}
	})
}
