package metrics

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

// The Grafana dashboard starts with the panels for everyday use. Below them, collapsed rows show
// every metric with its help text.

type (
	object = map[string]any
	list   = []any
)

// graph is one panel.
type graph struct {
	title, help, unit string
	queries           []query
}

type query struct{ expr, legend string }

const selector = `{job=~"$job", instance=~"$instance"}`

// dateUnit is Grafana's unit for a point in time. It takes milliseconds.
const dateUnit = "dateTimeAsIso"

// overview returns the panels at the top of the dashboard.
func overview() []graph {
	rate := func(name, by string) string {
		return fmt.Sprintf("sum by (%s) (rate(%s_%s%s[$__rate_interval]))", by, namespace, name, selector)
	}
	slowest := func(name string) query {
		return query{
			fmt.Sprintf("histogram_quantile(0.99, sum by (le, instance) (rate(%s_%s_bucket%s[$__rate_interval])))",
				namespace, name, selector), "{{instance}}",
		}
	}
	return []graph{
		{"Connected clients", "", "short", []query{{namespace + "_sessions_connected" + selector, "{{instance}}"}}},
		{
			"Messages", "PUBLISH packets per second, summed over the selected nodes.", "short",
			[]query{{rate("messages_received_total", "job"), "in"}, {rate("messages_sent_total", "job"), "out"}},
		},
		{
			"Payload", "", "Bps", []query{
				{rate("payload_received_bytes_total", "job"), "in"}, {rate("payload_sent_bytes_total", "job"), "out"},
			},
		},
		{
			"Messages dropped or refused", "Messages per second, by reason.", "short", []query{
				{rate("messages_dropped_total", "reason"), "dropped: {{reason}}"},
				{rate("publishes_refused_total", "reason"), "refused: {{reason}}"},
			},
		},
		{
			"Clients refused or disconnected", "Connections per second, by reason.", "short", []query{
				{rate("connections_refused_total", "reason"), "refused: {{reason}}"},
				{rate("connections_closed_total", "reason"), "disconnected: {{reason}}"},
			},
		},
		{
			"Subscriber lag", "Log records between the slowest subscriber and the end of the log.", "short",
			[]query{{namespace + "_catch_up_lag_offsets" + selector, "{{instance}}"}},
		},
		{"Acknowledgment latency, p99", "Embedded log only.", "s", []query{slowest("store_append_seconds")}},
		{
			"Free disk space", "Free space in excess of diskReserve.", "bytes", []query{
				{
					namespace + "_store_disk_free_bytes" + selector + " - " + namespace + "_store_disk_reserve_bytes" + selector,
					"{{instance}}",
				},
			},
		},
	}
}

// rows returns all metrics, grouped by subject.
func rows() []struct {
	title string
	all   []family
} {
	return []struct {
		title string
		all   []family
	}{
		{"Health", nodeHealth()},
		{"Connections", connections()},
		{"Sessions", sessions()},
		{"Messages", messages()},
		{"Delayed messages", delayedMessages()},
		{"Client events", clientEvents()},
		{"Bridges", bridges()},
		{"Topic tree", topicTree()},
		{"Log lines", logging()},
		{"Catch-up", catchUp()},
		{"Shared subscription groups", sharedGroups()},
		{"Embedded log", storeLog()},
		{"Disk", storeDisk()},
		{"RocketMQ: sending", rocketmqSending()},
		{"RocketMQ: reading", rocketmqReading()},
		{"RocketMQ: sessions", rocketmqSessions()},
		{"RocketMQ: retained messages", rocketmqRetained()},
		{"RocketMQ: cluster", rocketmqCluster()},
		{"RocketMQ: nodes", rocketmqNodes()},
	}
}

// graphOf returns the panel for one metric.
func graphOf(f *family) graph {
	name := namespace + "_" + f.name
	g := graph{title: strings.ReplaceAll(strings.TrimSuffix(f.name, "_total"), "_", " "), help: f.help, unit: "short"}
	switch {
	case strings.Contains(f.name, "_timestamp_seconds"):
		g.unit = dateUnit
	case strings.Contains(f.name, "_seconds"):
		g.unit = "s"
	case strings.Contains(f.name, "bytes"):
		g.unit = "bytes"
	}
	legend := "{{instance}}"
	for _, l := range f.labels {
		legend += " {{" + l + "}}"
	}
	switch kindName(f) {
	case "histogram":
		for _, part := range []string{"0.5", "0.99"} {
			g.queries = append(g.queries, query{
				fmt.Sprintf("histogram_quantile(%s, rate(%s_bucket%s[$__rate_interval]))", part, name, selector), legend + " " + part,
			})
		}
	case "counter":
		g.queries = []query{{fmt.Sprintf("rate(%s%s[$__rate_interval])", name, selector), legend}}
		if g.unit == "bytes" {
			g.unit = "Bps"
		}
	default:
		g.queries = []query{{name + selector, legend}}
		if g.unit == dateUnit {
			g.queries[0].expr = "1000 * " + g.queries[0].expr
		}
	}
	return g
}

var prometheusSource = object{"type": "prometheus", "uid": "${source}"}

// layout assigns IDs and positions to panels.
type layout struct {
	id, y int
}

// place arranges graphs in rows. The width is in Grafana grid columns, and a page is 24 columns
// wide.
func (b *layout) place(graphs []graph, width, height int) list {
	panels := list{}
	for i, g := range graphs {
		b.id++
		x := i * width % 24
		if i > 0 && x == 0 {
			b.y += height
		}
		targets := list{}
		for j, q := range g.queries {
			targets = append(targets, object{
				"refId": string(rune('A' + j)), "expr": q.expr, "legendFormat": q.legend, "datasource": prometheusSource,
			})
		}
		defaults := object{"unit": g.unit, "custom": object{"fillOpacity": 10, "showPoints": "never"}}
		if g.unit != dateUnit { // An axis of dates would start in 1970.
			defaults["min"] = 0
		}
		panels = append(panels, object{
			"id": b.id, "type": "timeseries", "title": g.title, "description": g.help, "datasource": prometheusSource, "targets": targets,
			"gridPos": object{"x": x, "y": b.y, "w": width, "h": height},
			"fieldConfig": object{
				"defaults":  defaults,
				"overrides": list{},
			},
			"options": object{
				"tooltip": object{"mode": "multi", "sort": "desc"}, "legend": object{"displayMode": "list", "placement": "bottom"},
			},
		})
	}
	b.y += height
	return panels
}

func renderDashboard(t *testing.T) string {
	b := &layout{}
	panels := b.place(overview(), 6, 8)
	for _, r := range rows() {
		var graphs []graph
		for i := range r.all {
			graphs = append(graphs, graphOf(&r.all[i]))
		}
		b.id++
		row := object{"id": b.id, "type": "row", "title": r.title, "collapsed": true, "gridPos": object{"x": 0, "y": b.y, "w": 24, "h": 1}}
		b.y++
		inside := *b
		row["panels"] = inside.place(graphs, 8, 7)
		b.id = inside.id
		panels = append(panels, row)
	}
	variable := func(name, label, query string) object {
		return object{
			"name": name, "label": label, "type": "query", "datasource": prometheusSource, "query": query,
			"refresh": 2, "includeAll": true, "multi": true, "allValue": ".*", "current": object{"text": "All", "value": "$__all"},
		}
	}
	out, err := json.Marshal(object{
		"title": "rocketmqtt", "uid": "rocketmqtt", "tags": list{"mqtt", "rocketmq"}, "schemaVersion": 39,
		"editable": true, "refresh": "10s", "time": object{"from": "now-1h", "to": "now"}, "panels": panels,
		"description": "Generated by: go test ./internal/ops/metrics -update",
		"templating": object{"list": list{
			object{"name": "source", "label": "Prometheus", "type": "datasource", "query": "prometheus", "current": object{}},
			variable("job", "Job", "label_values("+namespace+"_build_info, job)"),
			variable("instance", "Node", "label_values("+namespace+`_build_info{job=~"$job"}, instance)`),
		}},
	})
	if err != nil {
		t.Fatal(err)
	}
	// one panel per line
	const panel = `{"datasource":{"type":"prometheus","uid":"${source}"},"description"`
	return strings.ReplaceAll(string(out), panel, "\n"+panel) + "\n"
}

// The dashboard shows every metric, and refers to no metric that does not exist.
func TestDashboard(t *testing.T) {
	text := renderDashboard(t)
	var names []string
	for _, f := range families() {
		names = append(names, namespace+"_"+f.name)
		if !strings.Contains(text, names[len(names)-1]) {
			t.Errorf("%s has no panel: is its group missing from rows?", f.name)
		}
	}
	for _, name := range metricName.FindAllString(text, -1) {
		name = strings.TrimSuffix(name, "_bucket")
		if name != namespace+"_build_info" && !strings.Contains(strings.Join(names, " ")+" ", name+" ") {
			t.Errorf("unknown metric %s", name)
		}
	}
	for panel := range strings.Lines(text) {
		if strings.Contains(panel, dateUnit) && (!strings.Contains(panel, `"expr":"1000 * `) || strings.Contains(panel, `"min":0`)) {
			t.Errorf("a panel shows 1970: %s", panel)
		}
	}
	checkFile(t, "packaging/monitoring/grafana.json", text)
}
