package doctor

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/node/endpoint"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/nodetest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// doctorReport runs Examine and returns one line per finding, starting with its level.
func doctorReport(t *testing.T, cfg *config.Config, login endpoint.Credentials) string {
	t.Helper()
	var b strings.Builder
	for _, f := range Examine(t.Context(), cfg, login) {
		fmt.Fprintf(&b, "%d %s (%s)\n", f.Level, f.Text, f.Hint)
	}
	return b.String()
}

// configWithFreePorts returns a configuration whose ports are reserved for this test.
func configWithFreePorts(t *testing.T, set ...string) *config.Config {
	t.Helper()
	_, mqttPort, _ := net.SplitHostPort(porttest.Addr(t))
	_, healthPort, _ := net.SplitHostPort(porttest.Addr(t))
	cfg, _, err := node.LoadConfig(config.Options{
		Set: append([]string{
			"dataDir=" + t.TempDir(), "mqttPort=" + mqttPort, "mqttWsPort=off", "exporterPort=" + healthPort,
			"bindAddress=localhost", "consolePort=off",
		}, set...),
	})
	if err != nil {
		t.Fatal(err)
	}
	return cfg
}

// runUntilHealthy runs a broker until the test ends. It returns once the health endpoint at path
// responds with 200, and the API socket is open.
func runUntilHealthy(t *testing.T, cfg *config.Config, path string) {
	t.Helper()
	nodetest.Launch(t, cfg, nodetest.Options{})
	testutil.Eventually(t, "the health check succeeds", func() bool {
		n := findLocalNode(t.Context(), cfg)
		if cfg.Metrics.Port != config.Off {
			if code, _, _ := fetch(t.Context(), &n.exporter, n.exporterURL(path), ""); code != http.StatusOK {
				return false
			}
		}
		return n.overview != nil
	})
}

// Examine reports exactly the expected findings.
func TestExamine(t *testing.T) {
	hash, err := auth.HashPassword("open", 1000)
	if err != nil {
		t.Fatal(err)
	}
	passwords := filepath.Join(t.TempDir(), "passwords")
	if err := os.WriteFile(passwords, []byte("alice:"+hash+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	acl := filepath.Join(t.TempDir(), "acl")
	testutil.Must(t, os.WriteFile(acl, []byte("user alice\ntopic fleet/#\n"), 0o600))
	const throughStore = "0 a test message was delivered through the broker's store"
	for name, c := range map[string]struct {
		set   []string
		login endpoint.Credentials
		off   bool
		want  []string // prefix of each line
	}{
		"healthy": {want: []string{"0 the local broker is ready", "0 a test message was delivered through localhost:"}},
		"signature authentication": {
			set: []string{"username=fleet", "secretKey=s3cret"}, want: []string{"0 the local broker", "0 a test message"},
		},
		"password": {
			set: []string{"passwordFile=" + passwords}, login: endpoint.Credentials{User: "alice", Password: "open"},
			want: []string{"0 the local broker", "0 a test message"},
		},
		"missing password": {
			set: []string{"passwordFile=" + passwords}, want: []string{"0 the local broker", "0 localhost:", throughStore},
		},
		"wrong password": {
			set: []string{"passwordFile=" + passwords}, login: endpoint.Credentials{User: "alice", Password: "shut"},
			want: []string{"0 the local broker", "1 no test message was sent", throughStore},
		},
		"an ACL without a rule for doctor": {
			set: []string{"passwordFile=" + passwords, "aclFile=" + acl}, login: endpoint.Credentials{User: "alice", Password: "open"},
			want: []string{"0 the local broker", "0 the broker accepted a client at localhost:", throughStore},
		},
		"no metrics port": {set: []string{"exporterPort=off"}, want: []string{"0 the local broker is ready: /", "0 a test message"}},
		"only a Unix socket": {
			set:  []string{"mqttPort=off", "listener.local.socket=" + filepath.Join(t.TempDir(), "s")},
			want: []string{"0 the local broker", "0 a test message was delivered through /"},
		},
		"only WebSocket": {
			set: []string{"mqttPort=off", "mqttWsPort=0"}, want: []string{"0 the local broker", "0 no client was tested", throughStore},
		},
		"broker not running": {
			off: true, want: []string{"2 no broker responds to the health check at http://localhost:"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := configWithFreePorts(t, c.set...)
			if !c.off {
				runUntilHealthy(t, cfg, "/readyz")
			}
			lines := strings.Split(strings.TrimSpace(doctorReport(t, cfg, c.login)), "\n")
			if len(lines) != len(c.want) {
				t.Fatalf("%q", lines)
			}
			for i, want := range c.want {
				if !strings.HasPrefix(lines[i], want) {
					t.Errorf("line %d is %q, want %q", i, lines[i], want)
				}
			}
		})
	}
}

func TestExamineSilentRefusal(t *testing.T) {
	t.Parallel()
	cfg := configWithFreePorts(t, "maxConnPerAddress=1")
	runUntilHealthy(t, cfg, "/readyz")
	_, addr := dialAddress(testListener(cfg))
	mqtttest.Connect(t, addr, mqtttest.Hello("other"))
	if got := doctorReport(t, cfg, endpoint.Credentials{}); !strings.Contains(got, errClosedSilently.Error()) {
		t.Error(got)
	}
}

// Doctor notices if a port is answered by something other than the node.
func TestExamineHeldPort(t *testing.T) {
	t.Parallel()
	running, other := configWithFreePorts(t), configWithFreePorts(t)
	runUntilHealthy(t, running, "/readyz")
	runUntilHealthy(t, other, "/readyz")
	web := httptest.NewServer(http.NotFoundHandler())
	defer web.Close()
	_, webPort, _ := net.SplitHostPort(web.Listener.Addr().String())
	othersPort := "mqttPort=" + other.Listeners.TCP.Port.String()
	for name, c := range map[string]struct {
		set  []string
		want string
	}{
		"by a broker":     {[]string{othersPort}, `(mqttPort), so clients do not reach this broker: it calls itself "rocketmqtt version`},
		"by a web server": {[]string{"mqttWsPort=" + webPort}, "2 another program holds localhost:" + webPort + " (mqttWsPort)"},
		"for metrics":     {[]string{"exporterPort=" + webPort}, "another program holds exporterPort " + webPort},
		"seen by the API": {[]string{othersPort, "exporterPort=off", "dataDir=" + running.Store.DataDir}, "2 another program holds"},
		"seen by metrics": {[]string{othersPort, "exporterPort=" + running.Metrics.Port.String()}, "2 another program holds"},
		"without a login": {
			[]string{othersPort, "login=users", "exporterPort=" + running.Metrics.Port.String()}, "2 another program holds",
		},
		"cannot be known": {[]string{othersPort, "exporterPort=off"}, "1 cannot tell whether the broker is running"},
	} {
		cfg := configWithFreePorts(t, c.set...)
		var said string
		testutil.Eventually(t, name, func() bool {
			said = doctorReport(t, cfg, endpoint.Credentials{})
			return strings.Contains(said, c.want)
		}, func() string { return said })
		if strings.Contains(said, "delivered through localhost") {
			t.Errorf("%s: doctor took another program for the node:\n%s", name, said)
		}
	}
}

// A name server that accepts connections but never responds does not block the other checks.
func TestExamineSilentNameServer(t *testing.T) {
	cfg := configWithFreePorts(t)
	runUntilHealthy(t, cfg, "/readyz")
	// the kernel completes connections without Accept
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	testutil.Must(t, err)
	defer func() { _ = silent.Close() }()
	asked := *cfg
	asked.Store.Type, asked.RocketMQ.NameServers = config.StoreRocketMQ, []string{silent.Addr().String(), porttest.Addr(t)}
	said := doctorReport(t, &asked, endpoint.Credentials{})
	for _, want := range []string{
		"2 name server " + asked.RocketMQ.NameServers[0] + " does not answer: timeout (check NAMESRV_ADDR",
		"2 name server " + asked.RocketMQ.NameServers[1] + " does not answer: connection refused (check NAMESRV_ADDR",
		"0 the local broker is ready", "0 a test message was delivered through localhost:",
	} {
		if !strings.Contains(said, want) {
			t.Errorf("%q is not in\n%s", want, said)
		}
	}
}
