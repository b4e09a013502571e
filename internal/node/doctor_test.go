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

// report has a line for each finding, with its level.
func report(t *testing.T, cfg *config.Config, login Login) string {
	t.Helper()
	var b strings.Builder
	for _, f := range Examine(t.Context(), cfg, login) {
		fmt.Fprintf(&b, "%d %s (%s)\n", f.Level, f.Text, f.Hint)
	}
	return b.String()
}

// ownPorts is a configuration for a broker of this test alone.
func ownPorts(t *testing.T, set ...string) *config.Config {
	t.Helper()
	_, mqttPort, _ := net.SplitHostPort(porttest.Addr(t))
	_, healthPort, _ := net.SplitHostPort(porttest.Addr(t))
	cfg, _, err := LoadConfig(config.Options{DataDir: t.TempDir(), Set: append([]string{"mqttPort=" + mqttPort, "mqttWsPort=off", "exporterPort=" + healthPort, "bindAddress=localhost"}, set...)})
	if err != nil {
		t.Fatal(err)
	}
	return cfg
}

// runHere runs a broker until the test ends, and returns when its port for health says yes to path.
func runHere(t *testing.T, cfg *config.Config, path string) {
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
	testutil.Eventually(t, "the broker answers", func() bool {
		code, _ := get(t, net.JoinHostPort("localhost", cfg.Metrics.Port.String()), path)
		return code == http.StatusOK
	})
}

// What is wrong is named, with what to change; nothing else is.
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
		login Login
		off   bool
		want  []string // parts of the lines
	}{
		"all is well":          {want: []string{"0 the broker here is ready", "0 a message to localhost:"}},
		"the signature login":  {set: []string{"username=fleet", "secretKey=s3cret"}, want: []string{"0 the broker", "0 a message"}},
		"a password":           {set: []string{"passwordFile=" + passwords}, login: Login{"alice", "open"}, want: []string{"0 the broker", "0 a message"}},
		"no password is given": {set: []string{"passwordFile=" + passwords}, want: []string{"0 the broker", "1 no message was sent"}},
		"a wrong password":     {set: []string{"passwordFile=" + passwords}, login: Login{"alice", "shut"}, want: []string{"0 the broker", "1 no message was sent"}},
		"nothing runs":         {off: true, want: []string{"2 no broker answers questions about its health at http://localhost:", "2 a message to localhost:"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := ownPorts(t, c.set...)
			if !c.off {
				runHere(t, cfg, "/readyz")
			}
			lines := strings.Split(strings.TrimSpace(report(t, cfg, c.login)), "\n")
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

// An address that takes connections and says nothing holds up no other answer.
func TestExamineSilentNameServer(t *testing.T) {
	cfg := ownPorts(t)
	runHere(t, cfg, "/readyz")
	silent := loopbackListener(t) // its backlog accepts
	defer func() { _ = silent.Close() }()
	asked := *cfg
	asked.Store.Type, asked.RocketMQ.NameServers = config.StoreRocketMQ, []string{silent.Addr().String(), porttest.Addr(t)}
	said := report(t, &asked, Login{})
	for _, want := range []string{
		"2 name server " + asked.RocketMQ.NameServers[0] + " does not answer: timeout (check NAMESRV_ADDR",
		"2 name server " + asked.RocketMQ.NameServers[1] + " does not answer: connection refused (check NAMESRV_ADDR",
		"0 the broker here is ready", "0 a message to localhost:",
	} {
		if !strings.Contains(said, want) {
			t.Errorf("%q is not in\n%s", want, said)
		}
	}
}
