package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/base/profile"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// marker is valid Base64, which the secret of a webhook has to be.
const marker = "hush7hush7hush7hush7hush7hush7hu"

func gunzip(t *testing.T, b []byte) []byte {
	t.Helper()
	if r, err := gzip.NewReader(bytes.NewReader(b)); err == nil {
		b, err = io.ReadAll(r)
		testutil.Must(t, err)
	}
	return b
}

// unpackBundle returns the decompressed files by name.
func unpackBundle(t *testing.T, b []byte) map[string]string {
	t.Helper()
	files := map[string]string{}
	for r := tar.NewReader(bytes.NewReader(gunzip(t, b))); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return files
		}
		testutil.Must(t, err)
		content, err := io.ReadAll(r)
		testutil.Must(t, err)
		files[path.Base(h.Name)] = string(gunzip(t, content))
	}
}

func expectNoMarker(t *testing.T, files map[string]string) {
	t.Helper()
	for name, content := range files {
		for _, form := range []string{marker[:10], base64.StdEncoding.EncodeToString([]byte(marker[:9]))} {
			if i := strings.Index(content, form); i >= 0 {
				t.Errorf("%s contains a secret: %q", name, content[max(0, i-200):i+len(form)])
			}
		}
	}
}

// markedSettings puts the marker into every secret key that the preset of the hooks allows. The
// URLs lead to server.
func markedSettings(server, preset string) map[string]string {
	all := map[string]string{
		"username": marker, "rocketmqAccessKey": marker, "bridge.a.username": marker, "bridge.a.topics": "t out 1", "webhook.a.topics": "t",
		"httpPreset": preset, "jwtClaims": "aud=a,iss=b",
	}
	for _, k := range append(config.Keys(), config.SectionKeys()...) {
		switch name, rest := strings.Replace(k.Name, ".NAME.", ".a.", 1), "://"+server+"/"+marker+"?token="+marker; {
		case preset == "rabbitmq" && name == "httpSuperuserUrl", preset == "" && (name == "httpVhostUrl" || name == "httpResourceUrl"):
		case name == "bridge.a.address":
			all[name] = "ws" + rest
		case k.Redact != nil:
			all[name] = "http" + rest
		case !k.Secret:
		case strings.HasSuffix(strings.ToLower(name), "headers"):
			all[name] = "Authorization: Bearer " + marker
		case name == "webhook.a.secret":
			all[name] = "whsec_" + marker
		default:
			all[name] = marker
		}
	}
	return all
}

// markedNode is a process whose secrets and payloads are all the marker.
type markedNode struct {
	t                       *testing.T
	flags, env              []string
	mqtt, console, exporter string // ports
}

func newMarkedNode(t *testing.T, source string, settings map[string]string) *markedNode {
	n, conf := &markedNode{t: t, mqtt: porttest.Port(t), console: porttest.Port(t), exporter: porttest.Port(t)}, t.TempDir()
	n.flags = []string{"--conf", conf, "--data-dir", t.TempDir()}
	file := fmt.Appendf(nil,
		"bindAddress=127.0.0.1\nconsoleAddress=127.0.0.1\nmqttWsPort=off\nmqttPort=%s\nconsolePort=%s\nexporterPort=%s\n",
		n.mqtt, n.console, n.exporter)
	for key, value := range settings {
		switch source {
		case "file":
			file = fmt.Appendf(file, "%s=%s\n", key, value)
		case "env":
			n.env = append(n.env, "ROCKETMQTT_"+strings.ToUpper(strings.ReplaceAll(key, ".", "_"))+"="+value)
		default:
			n.flags = append(n.flags, "--set", key+"="+value)
		}
	}
	testutil.Must(t, os.WriteFile(filepath.Join(conf, config.ConnectConf), file, 0o600))
	return n
}

func (n *markedNode) command(args ...string) *exec.Cmd {
	cmd := rocketmqtt(n.t, append(args, n.flags...)...)
	cmd.Env = append(cmd.Env, n.env...)
	return cmd
}

func (n *markedNode) get(port, path string) (status int, body string) {
	req, err := http.NewRequestWithContext(n.t.Context(), http.MethodGet, "http://admin:"+marker+"@127.0.0.1:"+port+path, http.NoBody)
	testutil.Must(n.t, err)
	resp, err := http.DefaultClient.Do(req)
	testutil.Must(n.t, err)
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	testutil.Must(n.t, err)
	return resp.StatusCode, string(gunzip(n.t, b))
}

// provokeErrors makes the node use its secrets, and waits until it reports the failures.
func (n *markedNode) provokeErrors() {
	testutil.Must(n.t, n.command("messages", "publish", "-r", "t", marker).Run())
	for i := range 5 {
		if _, _, err := mqtttest.Open("127.0.0.1:"+n.mqtt, mqtttest.Hello(fmt.Sprint(i), func(p *mqtt.Connect) {
			p.HasUsername, p.Username, p.HasPassword, p.Password = true, []byte("device"), true, []byte(marker)
		})); err == nil {
			n.t.Fatal("a client was accepted")
		}
	}
	var overview string
	testutil.Eventually(n.t, "the node reports its problems", func() bool {
		_, overview = n.get(n.console, "/api/v1/overview")
		return strings.Contains(overview, "webhook") && strings.Contains(overview, "bridge a") &&
			strings.Contains(overview, "TokenKeysUnavailable") && strings.Contains(overview, "ConnectsRefused")
	}, func() string { return overview })
}

// checkBundle runs doctor, and expects the given text in each file.
func (n *markedNode) checkBundle(code int, want map[string]string, args ...string) {
	t, file := n.t, filepath.Join(n.t.TempDir(), "bundle.tar.gz")
	testutil.Must(t, os.WriteFile(file, nil, 0o644))
	out, err := n.command(append([]string{"doctor", "--bundle", file, "--user", "u", "--password", marker}, args...)...).CombinedOutput()
	if got := exitCode(t, err); got != code {
		t.Errorf("exit status %d, want %d:\n%s", got, code, out)
	}
	if info, err := os.Stat(file); err != nil || info.Mode() != 0o600 {
		t.Errorf("the bundle is not private: %v, %v", info, err)
	}
	b, err := os.ReadFile(file)
	testutil.Must(t, err)
	files := unpackBundle(t, b)
	expectNoMarker(t, files)
	for name, text := range want {
		if !strings.Contains(files[name], text) {
			t.Errorf("%s lacks %q:\n%.2000q\n%s", name, text, files[name], out)
		}
	}
}

func (n *markedNode) checkProfiles() {
	paths := map[string]int{"": http.StatusOK, "cmdline": http.StatusNotFound, "../vars": http.StatusNotFound}
	for _, name := range profile.Names() {
		queries := []string{"", "?debug=1", "?debug=2"}
		if name == "profile" || name == "trace" {
			queries = []string{"?seconds=1"}
		}
		for _, query := range queries {
			paths[name+query] = http.StatusOK
		}
	}
	for name, want := range paths {
		status, body := n.get(n.console, "/debug/pprof/"+name)
		expectNoMarker(n.t, map[string]string{name: body})
		if status != want || body == "" {
			n.t.Errorf("%s: got status %d and %d bytes, want %d", name, status, len(body), want)
		}
		if status, _ := n.get(n.exporter, "/debug/pprof/"+name); status != http.StatusNotFound {
			n.t.Errorf("%s: got status %d on the metrics port", name, status)
		}
	}
}

// No bundle or profile contains a secret or a payload, wherever the secrets were set, and however
// the servers that receive them fail.
func TestNoSecrets(t *testing.T) {
	echo := func(status int) string {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			request, _ := httputil.DumpRequest(r, true)
			w.Header().Set("Location", r.RequestURI)
			http.Error(w, string(request), status)
		}))
		t.Cleanup(s.Close)
		return s.Listener.Addr().String()
	}
	var all sync.WaitGroup // the subtests mostly wait, so they need no core each
	defer all.Wait()
	servers := map[string]string{"file": porttest.Addr(t), "env": echo(http.StatusFound), "set": echo(http.StatusBadGateway)}
	for source, server := range servers {
		for _, preset := range []string{"", "rabbitmq"} {
			check := func(t *testing.T) { newMarkedNode(t, source, markedSettings(server, preset)).check() }
			all.Go(func() { t.Run(source+" "+preset, check) })
		}
	}
}

func (n *markedNode) check() {
	_, stop := serveUntilReady(n.t, n.command("serve"))
	n.provokeErrors()
	n.checkBundle(exitFailed, map[string]string{
		"findings.txt": "[BridgeDown]", "settings.txt": "bridge.a.password = ****", "config.json": "webhook.a.headers",
		"metrics.txt": `rocketmqtt_problem{name="BridgeDown"} 1`, "overview.json": "ConnectsRefused", "bridges.json": "webhook/a",
		"goroutine.txt": "maintain", "goroutine.pprof": "maintain", "heap.pprof": "inuse_space", "cpu.pprof": "nanoseconds",
		"mutex.pprof": "contentions", "history.json": "memory", "storage.json": "embedded", "nodes.json": "name", "groups.json": "[]",
	})
	n.checkProfiles()
	stop(syscall.SIGTERM)
	n.checkBundle(exitFailed, map[string]string{"summary.txt": "missing metrics.txt, ", "settings.txt": "secretKey = ****"})
	n.checkBundle(exitUsage, map[string]string{"summary.txt": "the configuration is invalid"},
		"--set", "webhook.b.url=http://user:"+marker+"@127.0.0.1:"+n.mqtt)
}
