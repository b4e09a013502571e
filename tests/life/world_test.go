//go:build linux && long

package life

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const consolePassword = "a long life of testing"

// A world is a standalone gateway with a bridge to a cluster of two nodes. Each has its own fleet.
type world struct {
	t        *testing.T
	lifetime time.Duration // also the expiry of sessions, retained messages and bans
	perRole  int           // the number of devices with each role, per site and lifetime
	listen   func(addr string) (net.Listener, error)
	dial     func(ctx context.Context, network, addr string) (net.Conn, error)
	namesrv  string
	// expire deletes RocketMQ's old messages, and records the size of the others.
	expire func(sample)

	log         *slog.Logger
	sites       []*site
	connections atomic.Int64
	arrived     sync.Map // the set of payloads that have arrived in this lifetime
}

// A process is a running node.
type process struct {
	w                            *world
	dir                          string
	settings                     []string
	mqttPort, fleetPort, apiPort string
	stop                         func()
	received                     atomic.Int64 // see dial
}

func (w *world) seconds() uint32 { return uint32(w.lifetime.Seconds()) }

func (w *world) noteArrival(payload string) { w.arrived.Store(payload, true) }

// must fails the test and ends the calling goroutine, which must not be the test's own.
func (w *world) must(action string, err error) {
	if err != nil {
		w.t.Errorf("%s: %v", action, err)
		runtime.Goexit()
	}
}

func (w *world) start() {
	file, err := os.Create(w.t.ArtifactDir() + "/nodes.log") // kept with -artifacts
	testutil.Must(w.t, err)
	w.t.Cleanup(func() { _ = file.Close() })
	w.log = slog.New(slog.NewTextHandler(file, nil))
	url := w.serveHooks()
	common := []string{
		"bindAddress=127.0.0.1", "mqttWsPort=off", "exporterPort=off", "consoleAddress=127.0.0.1", "consolePassword=" + consolePassword,
		"allowAnonymous=true", "listener.fleet.trustUsername=true", "listener.fleet.proxyProtocolTrustedIPs=127.0.0.1",
		"memoryLimit=128MB", "delayedPublish=true", "orderedGroups=ordered", "clientEventTopic=events", "flappingLimit=100",
		"httpAclUrl=" + url + "/acl", "webhook.data.url=" + url + "/webhook", "webhook.data.topics=fleet/+/data",
		`httpAclBody={"clientid":"${clientid}"}`, // a request for each topic would take too long
		fmt.Sprintf("maxSessionExpiry=%ds", w.seconds()),
	}
	clustered := slices.Concat(common, []string{
		"NAMESRV_ADDR=" + w.namesrv, "localAddress=127.0.0.1", "staticFirstTopics=fleet", "maxFirstTopics=8", "topicQueueNums=2",
		"nodeHeartbeatInterval=5s", "nodeTimeout=30s", "sessionHandoffTimeout=15s", "queueFailover=30s",
	})
	cluster := &site{w: w, name: "cluster", nodes: []*process{w.run(w.t.TempDir(), clustered), w.run(w.t.TempDir(), clustered)}}
	standalone := slices.Concat(common, []string{fmt.Sprintf("retentionTime=%ds", w.seconds()), "segmentSize=2MB", "diskReserve=16MB"})
	gateway := w.run(w.t.TempDir(), standalone,
		"bridge.up.address=127.0.0.1:"+cluster.nodes[1].mqttPort, "bridge.up.protocolVersion=5", "bridge.up.topics=bridged/# both 1")
	w.sites = []*site{{w: w, name: "gateway", nodes: []*process{gateway}}, cluster}
	w.atEachSite((*site).connectBackEnd)
}

func (w *world) atEachSite(f func(*site)) {
	var sites sync.WaitGroup
	for _, s := range w.sites {
		sites.Go(func() { f(s) })
	}
	sites.Wait()
	if w.t.Failed() {
		w.t.FailNow()
	}
}

// serveHooks starts the server for the webhook and the permissions, and returns its URL.
func (w *world) serveHooks() string {
	l, err := w.listen(porttest.Addr(w.t))
	testutil.Must(w.t, err)
	server := &http.Server{IdleTimeout: 5 * time.Second, Handler: http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		w.noteArrival(r.URL.Path[1:])
		out.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(out, `{"result":"allow"}`)
	})}
	go server.Serve(l) //nolint:errcheck // fails only when it is closed
	w.t.Cleanup(func() { _ = server.Close() })
	return "http://" + l.Addr().String()
}

// run starts a node, and waits until it is ready. The settings in own do not apply to its copies.
func (w *world) run(dir string, settings []string, own ...string) *process {
	p := &process{w: w, dir: dir, settings: settings}
	p.mqttPort, p.fleetPort, p.apiPort = porttest.Port(w.t), porttest.Port(w.t), porttest.Port(w.t)
	p.start(own...)
	w.t.Cleanup(p.stop)
	return p
}

func (p *process) start(own ...string) {
	t := p.w.t
	ports := []string{"mqttPort=" + p.mqttPort, "listener.fleet.port=" + p.fleetPort, "consolePort=" + p.apiPort}
	cfg, _, err := node.LoadConfig(config.Options{DataDir: p.dir, Set: slices.Concat(p.settings, ports, own)})
	testutil.Must(t, err)
	ready, exited := make(chan struct{}), make(chan error, 1)
	control := node.Control{Ready: func(*node.Node) { close(ready) }, Host: node.Host{MaxEvents: 5}}
	if testutil.OnFakeClock() {
		control.Host.Listen, control.Host.Dial = p.w.listen, p.dial
	}
	ctx, cancel := context.WithCancel(context.Background())
	go func() { exited <- node.Run(ctx, cfg, p.w.log.With("port", p.mqttPort), control) }()
	p.stop = func() {
		cancel()
		testutil.Must(t, testutil.Receive(t, exited))
	}
	select {
	case <-ready:
	case err := <-exited:
		t.Fatalf("startup failed: %v", err)
	}
}

// api makes a request that must succeed.
func (p *process) api(method, path, body string, args ...any) {
	r, err := http.NewRequest(method, "http://127.0.0.1:"+p.apiPort+"/api/v1"+path, strings.NewReader(fmt.Sprintf(body, args...)))
	p.w.must(path, err)
	r.Header.Set("Content-Type", "application/json")
	r.SetBasicAuth("admin", consolePassword)
	res, err := (&http.Transport{DialContext: p.w.dial, DisableKeepAlives: true, DisableCompression: true}).RoundTrip(r)
	p.w.must(path, err)
	defer res.Body.Close()
	answer, err := io.ReadAll(res.Body)
	if res.StatusCode >= http.StatusMultipleChoices {
		err = fmt.Errorf("%s: %s", res.Status, answer)
	}
	p.w.must(method+" "+path, err)
}

// dial counts what the node receives on the fake network, which the kernel does not see.
func (p *process) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	c, err := p.w.dial(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	return countingConn{c, &p.received}, nil
}

type countingConn struct {
	net.Conn
	received *atomic.Int64
}

func (c countingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.received.Add(int64(n))
	return n, err
}
