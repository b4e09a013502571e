//go:build long

package truth

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/certtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/nodetest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// monitored is a node with one fault. It runs in this process, so that its disk can be replaced.
type monitored struct {
	set   []string
	disk  vfs.FS
	alert string // the expected alert, its problem if it has one, and its severity

	mqtt, exporter string
}

func (m *monitored) start(t *testing.T) {
	port := porttest.Port(t)
	cfg := nodetest.Config(t, "", append([]string{"exporterPort=" + port}, m.set...)...)
	n := nodetest.Start(t, cfg, nodetest.Options{Control: node.Control{Host: node.Host{Disk: m.disk}}})
	m.mqtt, m.exporter = n.Node().Addr().String(), "127.0.0.1:"+port
}

// startPrometheus scrapes each node as a job, with our rules and the default intervals of a minute.
func startPrometheus(t *testing.T, nodes map[string]*monitored) (addr string) {
	root, err := broker.Root()
	testutil.Must(t, err)
	program, err := exec.LookPath("prometheus")
	if err != nil {
		program = filepath.Join(root, ".tools/prometheus")
	}
	conf := fmt.Appendf(nil, "rule_files: [%q]\nscrape_configs:\n", filepath.Join(root, "packaging/monitoring/alerts.yaml"))
	for name, m := range nodes {
		conf = fmt.Appendf(conf, "- {job_name: %q, static_configs: [{targets: [%q]}]}\n", name, m.exporter)
	}
	addr, dir := porttest.Addr(t), t.TempDir()
	cmd := exec.CommandContext(t.Context(), program, "--config.file", certtest.Write(t, dir, "prometheus.yml", string(conf)),
		"--storage.tsdb.path", dir, "--web.listen-address", addr, "--log.level", "warn")
	cmd.Stderr, cmd.SysProcAttr = os.Stderr, broker.DieWithTest()
	if err := cmd.Start(); err != nil {
		t.Fatalf("%v; install Prometheus with: tests/install long operations", err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // it is killed
	testutil.Eventually(t, "Prometheus is ready", func() bool { _, err := listAlerts(t.Context(), addr); return err == nil })
	return addr
}

type prometheusAlert struct {
	State  string
	Labels struct{ Job, AlertName, Name, Severity string }
}

func listAlerts(ctx context.Context, addr string) ([]prometheusAlert, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/api/v1/alerts", http.NoBody)
	if err != nil {
		return nil, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	var body struct {
		Data struct{ Alerts []prometheusAlert }
	}
	err = json.NewDecoder(resp.Body).Decode(&body)
	return body.Data.Alerts, err
}

func faultyNodes(t *testing.T) map[string]*monitored {
	failing := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) }))
	t.Cleanup(failing.Close)
	slow := errorfs.Wrap(vfs.Default, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileSyncData && strings.HasSuffix(op.Path, ".log") && t.Context().Err() == nil {
			testutil.WaitUntil(time.Now().Add(2 * time.Second))
		}
		return nil
	}))
	daysLeft := func(days int) []string {
		dir, c := t.TempDir(), certtest.Root(t, "root").Issue("broker", certtest.DaysLeft(days, 90))
		return []string{
			"enableTlsServer=true", "mqttTlsPort=0", "mqttWssPort=off",
			"sslServerCertFile=" + certtest.Write(t, dir, "c.pem", certtest.PEM(c)),
			"sslServerKeyFile=" + certtest.Write(t, dir, "k.pem", c.KeyPEM()),
		}
	}
	return map[string]*monitored{
		"healthy":  {set: daysLeft(29)},
		"webhook":  {set: []string{"webhook.a.url=" + failing.URL, "webhook.a.topics=jobs/#"}, alert: "BridgeDown warning"},
		"group":    {set: []string{"orderedGroups=workers"}, alert: "Problem SubscriberStalled warning"},
		"refused":  {set: []string{"username=fleet", "secretKey=key"}, alert: "Problem ConnectsRefused warning"},
		"disk":     {disk: slow, alert: "Problem SlowDisk warning"},
		"expiring": {set: daysLeft(5), alert: "Problem CertificateExpiring warning"},
		"expired":  {set: daysLeft(-1), alert: "Problem CertificateExpired critical"},
	}
}

// In a real Prometheus, each fault fires its alert within ten minutes, and no other one.
func TestAlertsInPrometheus(t *testing.T) {
	t.Parallel()
	nodes, publishers := faultyNodes(t), []*mqtttest.Async(nil)
	noKeepAlive := func(p *mqtt.Connect) { p.KeepAlive = 0 }
	began := time.Now()
	for name, m := range nodes {
		m.start(t)
		if name != "refused" {
			c := mqtttest.ConnectAsync(t, m.mqtt, "worker", new(mqtttest.Inbox), noKeepAlive)
			testutil.Must(t, c.Subscribe(1, "$share/workers/jobs/#"))
			publishers = append(publishers, c)
		}
	}
	mqtttest.Connect(t, nodes["group"].mqtt, mqtttest.Hello("stalled", noKeepAlive)).Subscribe("$share/workers/jobs/#", 1)
	prometheus, fired := startPrometheus(t, nodes), map[string]bool{"healthy": true}
	for i := 0; len(fired) < len(nodes); i++ {
		if time.Since(began) > 10*time.Minute {
			t.Fatalf("only these nodes are as expected: %v", fired)
		}
		testutil.WaitUntil(time.Now().Add(time.Second))
		for _, c := range publishers {
			testutil.Must(t, c.Publish(fmt.Sprint("jobs/", i%30), "x", 1))
		}
		if _, _, err := mqtttest.Open(nodes["refused"].mqtt, mqtttest.Hello(fmt.Sprint("device-", i%10))); err == nil {
			t.Fatal("a device without credentials was accepted")
		}
		alerts, err := listAlerts(t.Context(), prometheus)
		testutil.Must(t, err)
		for _, a := range alerts {
			l := a.Labels
			switch got := strings.TrimSpace(strings.TrimPrefix(l.AlertName, "Rocketmqtt")+" "+l.Name) + " " + l.Severity; {
			case a.State != "firing":
			case got != nodes[l.Job].alert:
				t.Fatalf("%s: got the alert %q, want %q", l.Job, got, nodes[l.Job].alert)
			case !fired[l.Job]:
				fired[l.Job] = true
				t.Logf("%s: %s after %v", l.Job, got, time.Since(began).Round(time.Second))
			}
		}
	}
}
