//go:build long

package e2e

import (
	"bufio"
	"html"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/setup"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/certtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

var exampleOnPage = regexp.MustCompile(`(?s)<pre id="example-(\w+)"[^>]*>(.*?)</pre>`)

// The examples on the console's Connect page run as they are, with the CA that the page offers.
func TestExamplesOfTheConsole(t *testing.T) {
	const user, password = `o'neil $(x) "7"`, `p$w '"`
	conf, work, console := t.TempDir(), t.TempDir(), porttest.Port(t)
	generated, err := setup.Generate(setup.Options{DataDir: conf, Hosts: []string{"localhost", "127.0.0.1"}, User: "app", Now: time.Now()})
	testutil.Must(t, err)
	paths := map[string]string{}
	for _, f := range generated.Files {
		paths[f.Name] = certtest.Write(t, conf, f.Name, string(f.Content))
	}
	broker.Start(t, broker.Options{Kind: broker.Rocketmqtt, Set: []string{
		"bindAddress=127.0.0.1", "username=" + user, "password=" + password, "aclFile=" + paths[setup.ACLFile],
		"enableTlsServer=true", "mqttTlsPort=" + porttest.Port(t), "mqttWssPort=" + porttest.Port(t),
		"sslServerCertFile=" + paths[setup.CertFile], "sslServerKeyFile=" + paths[setup.KeyFile],
		"consoleAddress=127.0.0.1", "consolePort=" + console, "consolePassword=only-for-this-test",
	}})

	base := "http://admin:only-for-this-test@127.0.0.1:" + console
	get := func(path string) string {
		resp, err := http.Get(base + path)
		testutil.Must(t, err)
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		testutil.Must(t, err)
		return string(body)
	}
	certtest.Write(t, work, "ca.crt", get("/connect/ca.crt"))

	for listener, count := range map[string]int{"tcp": 3, "tls": 3, "ws": 2, "wss": 2} {
		examples := exampleOnPage.FindAllStringSubmatch(get("/connect?listener="+listener+"&user="+url.QueryEscape(user)), -1)
		if len(examples) != count {
			t.Errorf("%s has %d examples, want %d", listener, len(examples), count)
		}
		for _, m := range examples {
			t.Run(listener+"/"+m[1], func(t *testing.T) {
				cmd := exampleCommand(t, m[1], html.UnescapeString(m[2]))
				cmd.Dir, cmd.Env, cmd.Stderr = work, append(cmd.Env, "MQTT_PASSWORD="+password), t.Output()
				expectLine(t, cmd, "devices/"+user+"/hello hello")

				// The session is then deleted, so that the next example cannot get its messages.
				req, err := http.NewRequest(http.MethodDelete, base+"/api/v1/client?id="+url.QueryEscape(user+"-example"), nil)
				testutil.Must(t, err)
				if client := get("/api/v1/client?" + req.URL.RawQuery); !strings.Contains(client, `"session":`) {
					t.Errorf("the example has no persistent session: %s", client)
				}
				resp, err := http.DefaultClient.Do(req)
				testutil.Must(t, err)
				testutil.Must(t, resp.Body.Close())
			})
		}
	}
}

func exampleCommand(t *testing.T, client, code string) *exec.Cmd {
	switch client {
	case "paho":
		return python(t, certtest.Write(t, t.TempDir(), "example.py", code))
	case "mqttjs":
		return node(t, "-e", code)
	}

	// The publisher repeats, because the subscriber does not say when it is ready.
	subscribe, publish, _ := strings.Cut(strings.TrimSpace(code), "\n\n")
	script := subscribe + " -C 1 -W 30 &\nwhile kill -0 $! 2>/dev/null; do " + publish + "; done"
	cmd := exec.CommandContext(t.Context(), "bash", "-c", script)
	cmd.Env = os.Environ()
	return cmd
}

// expectLine runs a command until it prints the given line.
func expectLine(t *testing.T, cmd *exec.Cmd, want string) {
	out, err := cmd.StdoutPipe()
	testutil.Must(t, err)
	testutil.Must(t, cmd.Start())
	stop := func() { _ = cmd.Process.Kill() } // it may have exited
	timeout := time.AfterFunc(testutil.Timeout, stop)
	defer func() {
		timeout.Stop()
		stop()
		_ = cmd.Wait() // it was killed
	}()

	for lines := bufio.NewScanner(out); lines.Scan(); {
		if lines.Text() == want {
			return
		}
		t.Log(lines.Text())
	}
	t.Errorf("the example did not print %q", want)
}
