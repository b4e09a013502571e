package node

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func loopbackListener(t *testing.T) net.Listener {
	t.Helper()
	var config net.ListenConfig
	l, err := config.Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// rocketmqConfig returns a configuration with the name server at namesrv and the metrics port at
// exporter.
func rocketmqConfig(t *testing.T, namesrv, exporter string, set ...string) *config.Config {
	t.Helper()
	_, port, _ := net.SplitHostPort(exporter)
	c, _, err := LoadConfig(config.Options{DataDir: t.TempDir(), Set: append([]string{
		"NAMESRV_ADDR=" + namesrv, "enableMetaModule=false", "mqttPort=0", "mqttWsPort=0", "exporterPort=" + port, "localAddress=node-a",
	}, set...)})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// get sends a request to the metrics port. The code is 0 if the request fails.
func get(t *testing.T, addr, path string) (code int, body string) {
	t.Helper()
	client := http.Client{Timeout: testutil.Timeout, Transport: &http.Transport{DisableKeepAlives: true}}
	r, err := client.Get("http://" + addr + path)
	if err != nil {
		return 0, err.Error()
	}
	defer func() { _ = r.Body.Close() }()
	all, err := io.ReadAll(r.Body)
	if err != nil {
		return 0, err.Error()
	}
	return r.StatusCode, string(all)
}

// While RocketMQ is unreachable or unresponsive, the node keeps waiting. It is alive but not ready,
// and gives the reason in the log and at /readyz. A shutdown during that time is immediate and is
// not an error.
func TestRocketMQUnavailable(t *testing.T) {
	for name, peer := range map[string]func(t *testing.T) (addr, why string){
		"refused": func(t *testing.T) (string, string) { return porttest.Addr(t), "connection refused" },
		"silent": func(t *testing.T) (string, string) {
			l := loopbackListener(t) // the kernel completes connections without Accept
			t.Cleanup(func() { _ = l.Close() })
			return l.Addr().String(), "starting: waiting for RocketMQ: "
		},
	} {
		t.Run(name, func(t *testing.T) {
			namesrv, why := peer(t)
			exporter, log := porttest.Addr(t), new(testutil.LogBuffer)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			ended := make(chan error, 1)
			go func() {
				ended <- Run(ctx, rocketmqConfig(t, namesrv, exporter), slog.New(slog.NewTextHandler(log, nil)), Control{})
			}()
			testutil.Eventually(t, "/readyz gives the reason", func() bool {
				code, body := get(t, exporter, "/readyz")
				return code == http.StatusServiceUnavailable && strings.HasPrefix(body,
					"starting: waiting for RocketMQ") && strings.Contains(body, why)
			})
			testutil.Eventually(t, "the log mentions the wait", func() bool {
				return strings.Contains(log.String(), "waiting for RocketMQ")
			})
			if code, body := get(t, exporter, "/healthz"); code != http.StatusOK {
				t.Errorf("/healthz: %d %s", code, body)
			}
			if code, body := get(t, exporter, "/metrics"); code != http.StatusOK || !strings.Contains(body,
				`rocketmqtt_node_info{address="node-a"} 1`) {
				t.Errorf("/metrics: %d %s", code, body)
			}
			cancel()
			select {
			case err := <-ended:
				if err != nil {
					t.Errorf("a requested shutdown failed: %v", err)
				}
			case <-time.After(testutil.Timeout):
				t.Fatal("the node did not stop")
			}
			if out := log.String(); strings.Contains(out, "msg=ready") || !strings.Contains(out, "topics are consumed on demand") ||
				!strings.Contains(out, "shutdown requested during startup") {
				t.Errorf("log:\n%s", out)
			}
		})
	}
}

// Reserved topic names are rejected before the store is opened, and the error names the topic.
func TestReservedTopics(t *testing.T) {
	for set, want := range map[string]string{
		"staticFirstTopics=a,TBW102":    "staticFirstTopics: TBW102 is",
		"defaultTopic=MQTT_SYS_NODES":   "defaultTopic=MQTT_SYS_NODES is reserved",
		"staticFirstTopics=MQTT_SYS_x":  "staticFirstTopics: MQTT_SYS_x is",
		"defaultTopic=RMQ_SYS_anything": "defaultTopic=RMQ_SYS_anything is",
	} {
		err := Run(t.Context(), rocketmqConfig(t, porttest.Addr(t), porttest.Addr(t), set), slog.New(slog.DiscardHandler), Control{})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error containing %q", set, err, want)
		}
	}
}

// A standalone node starts and stops without involving RocketMQ. Each port listens on every
// loopback address of the machine, because clients differ in whether they resolve localhost to IPv4
// or IPv6.
func TestEmbedded(t *testing.T) {
	c, _, err := LoadConfig(config.Options{DataDir: t.TempDir(), Set: []string{"mqttPort=0", "mqttWsPort=0", "exporterPort=0"}})
	if err != nil {
		t.Fatal(err)
	}
	log := new(testutil.LogBuffer)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan error, 1)
	go func() { ended <- Run(ctx, c, slog.New(slog.NewTextHandler(log, nil)), Control{}) }()
	testutil.Eventually(t, "ready", func() bool { return strings.Contains(log.String(), "msg=ready") })
	ports := regexp.MustCompile(`(?:tcp|ws|metrics)=127\.0\.0\.1:(\d+)`).FindAllStringSubmatch(log.String(), -1)
	if len(ports) != 3 {
		t.Errorf("%d ports in the log:\n%s", len(ports), log)
	}
	for _, port := range ports {
		for _, host := range loopbacks(t) {
			nc, err := net.DialTimeout("tcp", net.JoinHostPort(host, port[1]), testutil.Timeout)
			if err != nil {
				t.Error(err)
				continue
			}
			_ = nc.Close()
		}
	}
	cancel()
	if err := <-ended; err != nil || strings.Contains(log.String(), "RocketMQ") {
		t.Errorf("%v, log:\n%s", err, log)
	}
}

// loopbacks returns the loopback addresses of this machine.
func loopbacks(t *testing.T) (all []string) {
	t.Helper()
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		t.Fatal(err)
	}
	for _, host := range []string{"127.0.0.1", "::1"} {
		if slices.ContainsFunc(addrs, func(a net.Addr) bool { return strings.HasPrefix(a.String(), host+"/") }) {
			all = append(all, host)
		}
	}
	return all
}

type address string

func (a address) Network() string { return "ip+net" }
func (a address) String() string  { return string(a) }

// A configured address takes precedence. Otherwise a global unicast address is chosen, preferring
// IPv4.
func TestHostAddress(t *testing.T) {
	for _, tt := range []struct {
		all  []net.Addr
		want string
	}{
		{nil, "invalid IP"},
		{[]net.Addr{address("127.0.0.1/8"), address("::1/128"), address("fe80::1/64"), address("169.254.1.1/16")}, "invalid IP"},
		{[]net.Addr{address("127.0.0.1/8"), address("2001:db8::1/64"), address("10.0.0.5/24"), address("10.0.0.6/24")}, "10.0.0.5"},
		{[]net.Addr{address("?"), address("2001:db8::1/64"), address("2001:db8::2/64")}, "2001:db8::1"},
	} {
		if got := firstAddress(tt.all).String(); got != tt.want {
			t.Errorf("%v: got %s, want %s", tt.all, got, tt.want)
		}
	}
	if said := netip.MustParseAddr("192.0.2.7"); hostAddress(said) != said {
		t.Errorf("got %s, want %s", hostAddress(said), said)
	}
}
