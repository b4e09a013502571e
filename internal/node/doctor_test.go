package node

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// doctorReport runs Examine and returns one line per finding, starting with its level.
func doctorReport(t *testing.T, cfg *config.Config, login Credentials) string {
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
	cfg, _, err := LoadConfig(config.Options{
		DataDir: t.TempDir(), Set: append([]string{
			"mqttPort=" + mqttPort, "mqttWsPort=off", "exporterPort=" + healthPort, "bindAddress=localhost",
		}, set...),
	})
	if err != nil {
		t.Fatal(err)
	}
	return cfg
}

// runUntilHealthy runs a broker until the test ends. It returns once the health endpoint at path
// responds with 200.
func runUntilHealthy(t *testing.T, cfg *config.Config, path string) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- Run(ctx, cfg, slog.New(slog.DiscardHandler), Control{}) }()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	testutil.Eventually(t, "the health check succeeds", func() bool {
		code, _ := get(t, net.JoinHostPort("localhost", cfg.Metrics.Port.String()), path)
		return code == http.StatusOK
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
	for name, c := range map[string]struct {
		set   []string
		login Credentials
		off   bool
		want  []string // prefix of each line
	}{
		"healthy": {want: []string{"0 the local broker is ready", "0 a test message was delivered through localhost:"}},
		"signature authentication": {
			set: []string{"username=fleet", "secretKey=s3cret"}, want: []string{"0 the local broker", "0 a test message"},
		},
		"password": {
			set: []string{"passwordFile=" + passwords}, login: Credentials{"alice", "open"},
			want: []string{"0 the local broker", "0 a test message"},
		},
		"missing password": {
			set: []string{"passwordFile=" + passwords}, want: []string{"0 the local broker", "1 no test message was sent"},
		},
		"wrong password": {
			set: []string{"passwordFile=" + passwords}, login: Credentials{"alice", "shut"},
			want: []string{"0 the local broker", "1 no test message was sent"},
		},
		"broker not running": {
			off: true, want: []string{
				"2 no broker responds to the health check at http://localhost:", "2 a test message was not delivered through localhost:",
			},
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

// A name server that accepts connections but never responds does not block the other checks.
func TestExamineSilentNameServer(t *testing.T) {
	cfg := configWithFreePorts(t)
	runUntilHealthy(t, cfg, "/readyz")
	silent := loopbackListener(t) // the kernel completes connections without Accept
	defer func() { _ = silent.Close() }()
	asked := *cfg
	asked.Store.Type, asked.RocketMQ.NameServers = config.StoreRocketMQ, []string{silent.Addr().String(), porttest.Addr(t)}
	said := doctorReport(t, &asked, Credentials{})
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
