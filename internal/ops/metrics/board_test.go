package metrics

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

// The board for Grafana begins with what one wants to see each day. Below, folded, is every metric, with its help.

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

const chosen = `{job=~"$job", instance=~"$instance"}`

// overview are the panels on top.
func overview() []graph {
	rate := func(name, by string) string {
		return fmt.Sprintf("sum by (%s) (rate(%s_%s%s[$__rate_interval]))", by, namespace, name, chosen)
	}
	slowest := func(name string) query {
		return query{fmt.Sprintf("histogram_quantile(0.99, sum by (le, instance) (rate(%s_%s_bucket%s[$__rate_interval])))", namespace, name, chosen), "{{instance}}"}
	}
	return []graph{
		{"Connected clients", "", "short", []query{{namespace + "_sessions_connected" + chosen, "{{instance}}"}}},
		{"Messages", "PUBLISH packets a second, of all nodes chosen.", "short", []query{{rate("messages_received_total", "job"), "in"}, {rate("messages_sent_total", "job"), "out"}}},
		{"Payload", "", "Bps", []query{{rate("payload_received_bytes_total", "job"), "in"}, {rate("payload_sent_bytes_total", "job"), "out"}}},
		{"Not delivered, refused", "Messages a second, with the reason.", "short", []query{{rate("messages_dropped_total", "reason"), "dropped: {{reason}}"}, {rate("publishes_refused_total", "reason"), "refused: {{reason}}"}}},
		{"Clients refused, cut off", "A second, with the reason.", "short", []query{{rate("connections_refused_total", "reason"), "refused: {{reason}}"}, {rate("connections_closed_total", "reason"), "cut off: {{reason}}"}}},
		{"Subscribers behind", "Messages between the slowest subscriber and the end of the log.", "short", []query{{namespace + "_catch_up_lag_offsets" + chosen, "{{instance}}"}}},
		{"Time to acknowledge, 99 %", "Of the embedded log.", "s", []query{slowest("store_append_seconds")}},
		{"Free disk", "Above what is kept free: diskReserve.", "bytes", []query{{namespace + "_store_disk_free_bytes" + chosen + " - " + namespace + "_store_disk_reserve_bytes" + chosen, "{{instance}}"}}},
	}
}

// rows are all metrics, by subject.
func rows() []struct {
	title string
	all   []family
} {
	return []struct {
		title string
		all   []family
	}{
		{"Connections", connections()},
		{"Sessions", sessions()},
		{"Messages", messages()},
		{"Client events", clientEvents()},
		{"Log lines", logging()},
		{"Catching up", catchUp()},
		{"Embedded log", storeLog()},
		{"Disk", storeDisk()},
		{"RocketMQ: sending", rocketmqSending()},
		{"RocketMQ: reading", rocketmqReading()},
		{"RocketMQ: sessions", rocketmqSessions()},
		{"RocketMQ: retained messages", rocketmqRetained()},
		{"RocketMQ: cluster", rocketmqCluster()},
	}
}

// graphOf is the panel of one metric.
func graphOf(f *family) graph {
	name := namespace + "_" + f.name
	g := graph{title: strings.ReplaceAll(strings.TrimSuffix(f.name, "_total"), "_", " "), help: f.help, unit: "short"}
	switch {
	case strings.Contains(f.name, "_timestamp_seconds"):
		g.unit = "dateTimeAsIso"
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
			g.queries = append(g.queries, query{fmt.Sprintf("histogram_quantile(%s, rate(%s_bucket%s[$__rate_interval]))", part, name, chosen), legend + " " + part})
		}
	case "counter":
		g.queries = []query{{fmt.Sprintf("rate(%s%s[$__rate_interval])", name, chosen), legend}}
		if g.unit == "bytes" {
			g.unit = "Bps"
		}
	default:
		g.queries = []query{{name + chosen, legend}}
		if f.name == "store_oldest_segment_timestamp_seconds" {
			g.queries[0].expr = "1000 * " + g.queries[0].expr
		}
	}
	return g
}

var prometheusSource = object{"type": "prometheus", "uid": "${source}"}

// board lays panels out.
type board struct {
	id, y int
}

// place lays graphs out in rows of wide/24 of the page.
func (b *board) place(graphs []graph, wide, high int) list {
	panels := list{}
	for i, g := range graphs {
		b.id++
		x := i * wide % 24
		if i > 0 && x == 0 {
			b.y += high
		}
		targets := list{}
		for j, q := range g.queries {
			targets = append(targets, object{"refId": string(rune('A' + j)), "expr": q.expr, "legendFormat": q.legend, "datasource": prometheusSource})
		}
		panels = append(panels, object{
			"id": b.id, "type": "timeseries", "title": g.title, "description": g.help, "datasource": prometheusSource, "targets": targets,
			"gridPos":     object{"x": x, "y": b.y, "w": wide, "h": high},
			"fieldConfig": object{"defaults": object{"unit": g.unit, "min": 0, "custom": object{"fillOpacity": 10, "showPoints": "never"}}, "overrides": list{}},
			"options":     object{"tooltip": object{"mode": "multi", "sort": "desc"}, "legend": object{"displayMode": "list", "placement": "bottom"}},
		})
	}
	b.y += high
	return panels
}

func renderBoard(t *testing.T) string {
	b := &board{}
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
		return object{"name": name, "label": label, "type": "query", "datasource": prometheusSource, "query": query, "refresh": 2, "includeAll": true, "multi": true, "allValue": ".*", "current": object{"text": "All", "value": "$__all"}}
	}
	out, err := json.Marshal(object{
		"title": "rocketmqtt", "uid": "rocketmqtt", "tags": list{"mqtt", "rocketmq"}, "schemaVersion": 39, "editable": true, "refresh": "10s", "time": object{"from": "now-1h", "to": "now"}, "panels": panels,
		"description": "Written by: go test ./internal/ops/metrics -update",
		"templating": object{"list": list{
			object{"name": "source", "label": "Prometheus", "type": "datasource", "query": "prometheus", "current": object{}},
			variable("job", "Job", "label_values("+namespace+"_node_info, job)"),
			variable("instance", "Node", "label_values("+namespace+`_node_info{job=~"$job"}, instance)`),
		}},
	})
	if err != nil {
		t.Fatal(err)
	}
	const panel = `{"datasource":{"type":"prometheus","uid":"${source}"},"description"` // one on a line
	return strings.ReplaceAll(string(out), panel, "\n"+panel) + "\n"
}

// The board has every metric, and none that there is not.
func TestBoard(t *testing.T) {
	text := renderBoard(t)
	var names []string
	for _, f := range families() {
		names = append(names, namespace+"_"+f.name)
		if !strings.Contains(text, names[len(names)-1]) {
			t.Errorf("%s is on no panel: is its group missing in rows?", f.name)
		}
	}
	for _, name := range metricName.FindAllString(text, -1) {
		name = strings.TrimSuffix(name, "_bucket")
		if name != namespace+"_node_info" && !strings.Contains(strings.Join(names, " ")+" ", name+" ") {
			t.Errorf("there is no metric %s", name)
		}
	}
	checkFile(t, "packaging/monitoring/grafana.json", text)
}
