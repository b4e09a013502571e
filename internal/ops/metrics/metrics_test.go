package metrics

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil/promlint"
	dto "github.com/prometheus/client_model/go"
	"go.uber.org/goleak"

	"github.com/rocketmqtt/rocketmqtt/internal/session/events"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
)

var update = flag.Bool("update", false, "rewrite docs/reference/metrics.md and packaging/monitoring")

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func gather(t *testing.T, s *Snapshot) []*dto.MetricFamily {
	t.Helper()
	all, err := newRegistry(Options{Snapshot: func() *Snapshot { return s }}).Gather()
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func ours(all []*dto.MetricFamily) []*dto.MetricFamily {
	return slices.DeleteFunc(slices.Clone(all), func(f *dto.MetricFamily) bool { return !strings.HasPrefix(f.GetName(), namespace) })
}

// value returns the value of a metric, or the sum of a histogram.
func value(m *dto.Metric) float64 {
	switch {
	case m.Counter != nil:
		return m.Counter.GetValue()
	case m.Gauge != nil:
		return m.Gauge.GetValue()
	}
	return m.Histogram.GetSampleSum()
}

// Names and help texts pass the Prometheus linter.
func TestLint(t *testing.T) {
	problems, err := promlint.NewWithMetricFamilies(ours(gather(t, numbered()))).Lint()
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range problems {
		t.Errorf("%s: %s", p.Metric, p.Text)
	}
}

// OpenMetrics names a counter's family without the _total suffix, so no other family may use that
// name.
func TestNamesDoNotCollide(t *testing.T) {
	seen := map[string]bool{}
	for _, f := range families() {
		name := strings.TrimSuffix(f.name, "_total")
		if seen[name] {
			t.Errorf("two families are named %s", name)
		}
		seen[name] = true
		if !strings.HasSuffix(f.help, ".") || strings.ContainsAny(f.help, "|\n") {
			t.Errorf("%s: help %q must end with a period and contain no | or newline", f.name, f.help)
		}
	}
}

// Apart from the groups, label values are fixed in the code or come from the configuration, so
// every series of a snapshot exists from startup and no new ones appear.
func TestSeriesAreFixed(t *testing.T) {
	busy, _ := numberedSources()
	count := func(s Sources) (n int) {
		s.Bridges, s.Certificates, s.Groups = nil, nil, nil
		for _, f := range ours(gather(t, s.Snapshot())) {
			n += len(f.Metric)
		}
		return n
	}
	if empty, full := count(Sources{Store: &local.Stats{}, RocketMQ: &RocketMQ{}, Events: &events.Stats{}}),
		count(busy); empty != full || empty > 209 {
		t.Errorf("%d series for an empty snapshot, %d for a full one", empty, full)
	}
}

// The RocketMQ metrics only exist on RocketMQ.
func TestRocketMQ(t *testing.T) {
	of := func(s Sources) (n int) {
		for _, f := range ours(gather(t, s.Snapshot())) {
			if strings.HasPrefix(f.GetName(), namespace+"_rocketmq_") {
				n++
			}
		}
		return n
	}
	if n := of(Sources{Store: &local.Stats{}}); n != 0 {
		t.Errorf("%d families without RocketMQ", n)
	}
	if n, want := of(Sources{RocketMQ: &RocketMQ{}}), len(rocketmqSending())+len(rocketmqReading())+
		len(rocketmqSessions())+len(rocketmqRetained())+len(rocketmqCluster())+len(rocketmqNodes()); n != want {
		t.Errorf("%d families with RocketMQ, want %d", n, want)
	}
}

// The node_info label accepts any address that the operator configures.
func TestNodeInfo(t *testing.T) {
	for address, want := range map[string]string{"10.0.0.1": "10.0.0.1", "node \"a\"\n": "node \"a\"\n", "a\xffb": "a\uFFFDb", "": ""} {
		all, err := newRegistry(Options{Snapshot: func() *Snapshot { return nil }, Address: address}).Gather()
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		for _, f := range all {
			if f.GetName() == namespace+"_node_info" {
				got = f.Metric[0].Label[0].GetValue()
			}
		}
		if got != want {
			t.Errorf("%q is exported as %q, want %q", address, got, want)
		}
	}
}

// The Go and process metrics are available even before the first snapshot.
func TestNoSnapshotYet(t *testing.T) {
	var names []string
	for _, f := range gather(t, nil) {
		names = append(names, f.GetName())
	}
	for _, want := range []string{"go_goroutines", "rocketmqtt_build_info", "process_open_fds"} {
		if !slices.Contains(names, want) {
			t.Errorf("%s is missing from %v", want, names)
		}
	}
	if n := len(ours(gather(t, nil))); n != 1 {
		t.Errorf("%d rocketmqtt families, want 1", n)
	}
}

// docs/reference/metrics.md matches the declared families.
func TestDocs(t *testing.T) { checkFile(t, "docs/reference/metrics.md", docs()) }

// checkFile compares a generated file in the repository with want. With -update, it rewrites the
// file.
func checkFile(t *testing.T, name, want string) {
	t.Helper()
	path := filepath.Join("../../..", name)
	got, err := os.ReadFile(path)
	if string(got) == want {
		return
	}
	if !*update {
		t.Fatalf("%s is out of date (%v); run: go test ./internal/ops/metrics -update", name, err)
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
		t.Fatal(err)
	}
}

const docsHead = `# Metrics and health

<!-- Generated by: go test ./internal/ops/metrics -update -->

The broker serves metrics and health checks over HTTP on ` + "`exporterAddress`" + `:` + "`exporterPort`" + `, by
default ` + "`127.0.0.1:9090`" + `. The port has no authentication, so other machines can only reach it if you
set ` + "`exporterAddress`" + `. It exposes no client IDs, user names or topics. To close it, set
` + "`exporterPort=off`" + ` or ` + "`enablePrometheus=false`" + `.

| Path | Use | Response |
| --- | --- | --- |
| ` + "`/metrics`" + ` | Prometheus | The metrics below, in the Prometheus text format. |
| ` + "`/healthz`" + `, ` + "`/-/healthy`" + ` | liveness probes | 200, or 503 with the reason if the store has failed and the process should be restarted. |
| ` + "`/readyz`" + ` | readiness probes and load balancers of a [cluster](../operate/running.md#health-checks-from-other-machines) | 200 if every listener accepts clients and the store accepts messages. Any lines after ` + "`ok`" + ` are warnings about RocketMQ that do not stop the node from serving clients. 503 with the reason during startup, shutdown and [a drain](../rocketmq/upgrading.md#moving-devices-off-a-running-node), while the node waits for RocketMQ, at ` + "`maxConn`" + ` connections, while the disk is full, and while RocketMQ is not accepting messages. |

To scrape it from a Prometheus on the same machine:

` + "```yaml" + `
scrape_configs:
  - job_name: rocketmqtt
    static_configs:
      - targets: ["127.0.0.1:9090"]
` + "```" + `

A Grafana dashboard and alerting rules are [included](#dashboard-and-alerts).

` + commonMetrics + `
## All metrics

Counters start at zero when the process starts. Apart from the problems and the groups, the number
of series is fixed, and the tables list every value of every label. ` + "`NAME`" + ` stands for each
configured [bridge](../guides/bridges.md).

The ` + "`rocketmqtt_rocketmq_*`" + ` metrics only exist with ` + "`store=rocketmq`" + `. In that mode, the only
` + "`rocketmqtt_store_*`" + ` metrics are ` + "`store_failed`" + ` and ` + "`store_survives_power_loss`" + `.

`

const docsTail = `
The Prometheus client library also exports ` + "`go_*`" + ` and ` + "`process_*`" + ` metrics for memory, garbage
collection, goroutines, CPU time and open files.

## Dashboard and alerts

[packaging/monitoring](../../packaging/monitoring) contains a Grafana dashboard with all of these
metrics, and alerting rules for Prometheus. Import the dashboard into Grafana, and list the rules
file under ` + "`rule_files`" + `. The Helm chart includes the same rules (` + "`prometheusRule.enabled`" + `).

` + "`RocketmqttProblem`" + ` covers each [problem](../reference/problems.md#health-problems) that has no
alert of its own. It fires after five minutes, and ignores gaps of up to two minutes. Route or
silence it by its label ` + "`name`" + `. Its severity is critical if the node is stuck, is not ready or has
an invalid certificate.

An alert on a counter also fires for what a node counted before its first scrape, so a new
Prometheus reports old losses once. ` + "`RocketmqttTargetMissing`" + ` fires while Prometheus knows no
broker, and for a day after a job has lost its last target. With the chart's ServiceMonitor, it
fires while the release has fewer targets than ` + "`replicas`" + `.

`

// citedPage matches the path of a page of the manual, with an optional anchor.
var citedPage = regexp.MustCompile(`docs/([\w/-]+\.md)(#[\w-]+)?`)

func docs() string {
	var b strings.Builder
	b.WriteString(docsHead)
	const section = "### %s\n\n| Metric | Type and labels | Meaning |\n| --- | --- | --- |\n"
	for _, subject := range rows() {
		fmt.Fprintf(&b, section, subject.title)
		for _, f := range subject.all {
			kind := kindName(&f)
			if len(f.labels) > 0 {
				kind += " by " + labelsOf(&f)
			}
			help := citedPage.ReplaceAllString(f.help, "[$1](../$1$2)")
			fmt.Fprintf(&b, "| `%s_%s` | %s | %s |\n", namespace, f.name, kind, help)
		}
		b.WriteString("\n")
	}
	fmt.Fprintf(&b, section, "The process")
	fmt.Fprintf(&b,
		"| `%s_build_info` | gauge by `version`, `go_version` | Always 1. The labels give the versions of the broker and of Go. |\n",
		namespace)
	fmt.Fprintf(&b, "| `%s_node_info` | gauge by `address` | %s |\n", namespace, nodeHelp)
	b.WriteString(docsTail + ruleTable())
	return b.String()
}

func kindName(f *family) string {
	switch {
	case f.histogram != nil:
		return "histogram"
	case f.kind == prometheus.CounterValue:
		return "counter"
	}
	return "gauge"
}

func labelsOf(f *family) string {
	values := make([][]string, len(f.labels))
	s, _ := numberedSources()
	f.values(&s, func(_ int64, labels ...string) {
		for i, label := range labels {
			values[i] = append(values[i], label)
		}
	})
	var parts []string
	for i, name := range f.labels {
		parts = append(parts, strings.TrimSuffix(fmt.Sprintf("`%s`: %s", name, strings.Join(slices.Compact(values[i]), ", ")), ": "))
	}
	return strings.Join(parts, "; ")
}
