package metrics

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// rule is one alert of Prometheus. Its expression may only have metrics that families declares.
type rule struct {
	name, expr, lasts, severity string
	summary, remedy             string
}

// rules are what somebody should be told of. critical: messages are refused or lost now.
func rules() []rule {
	const critical, warning = "critical", "warning"
	return []rule{
		{"Down", `up{job=~".*rocketmqtt.*"} == 0`, "2m", critical, "A node does not answer.", "Look whether it runs, and at the end of its log."},
		{"StoreFailed", `rocketmqtt_store_failed == 1`, "0m", critical, "A node can store nothing more.", "Its log says why. After the cause is gone, restart it."},
		{"StoreFull", `rocketmqtt_store_full == 1`, "1m", critical, "A node refuses messages, since its disk is full.", "Free space, or lower retentionTime."},
		{"DiskNearlyFull", `rocketmqtt_store_disk_free_bytes < 2 * rocketmqtt_store_disk_reserve_bytes`, "10m", warning, "The disk of a node is nearly full. At diskReserve messages are refused.", "Free space, or lower retentionTime."},
		{"ConnectionsNearLimit", `rocketmqtt_connections_open > 0.9 * rocketmqtt_connections_limit`, "5m", warning, "Soon clients are refused.", "Raise maxConn, and the limit on open files of the process."},
		{"AcceptErrors", `increase(rocketmqtt_accept_errors_total[10m]) > 0`, "0m", warning, "The system refused to accept a connection.", "Raise the limit on open files of the process (LimitNOFILE)."},
		{"ClientIDsShared", `increase(rocketmqtt_connections_closed_total{reason="taken_over"}[10m]) > 100`, "10m", warning, "Connections are taken over again and again.", "Two clients share an id: the log names it. Give each its own."},
		{"SubscribersFallBehind", `min_over_time(rocketmqtt_catch_up_lag_offsets[3h]) > 10000 and delta(rocketmqtt_catch_up_lag_offsets[3h]) > 0`, "0m", warning, "A subscriber has been behind for hours, and falls back further.", "rocketmqtt top names it. It acknowledges too slowly: give it a larger Receive Maximum, or share its subscription among several."},
		{"MessagesMissed", `increase(rocketmqtt_missed_offsets_total[10m]) > 0`, "0m", critical, "Clients were away for longer than messages are kept.", "Raise retentionTime; in front of RocketMQ the brokers' fileReservedTime."},
		{"RocketMQUnavailable", `rocketmqtt_rocketmq_unavailable > 0`, "1m", critical, "RocketMQ takes no messages.", "rocketmqtt doctor says why."},
		{"RocketMQBrokerFailed", `increase(rocketmqtt_rocketmq_brokers_failed_total[10m]) > 0`, "0m", warning, "A broker of RocketMQ did not answer; its topics moved to another.", "rocketmqtt doctor says which, and why."},
		{"RocketMQLogWentBack", `increase(rocketmqtt_rocketmq_log_went_back_total[10m]) > 0`, "0m", critical, "A broker of RocketMQ has lost messages that it had acknowledged.", "Look at its disk, and whether it has flushDiskType=SYNC_FLUSH and a slave."},
		{"RocketMQMessagesExpired", `increase(rocketmqtt_rocketmq_expired_offsets_total[10m]) > 0`, "0m", warning, "RocketMQ has deleted messages before a node had read them.", "Raise fileReservedTime, or give the brokers more disk."},
		{"RocketMQMessagesUnreadable", `increase(rocketmqtt_rocketmq_unreadable_messages_total[10m]) > 0`, "0m", warning, "There are messages in RocketMQ that cannot be read.", "The log names the queue and the offset."},
	}
}

// renderRules has them in Prometheus's form.
func renderRules() string {
	var b strings.Builder
	b.WriteString("# Alerts for Prometheus (rule_files). Written by: go test ./internal/ops/metrics -update\ngroups:\n  - name: rocketmqtt\n    rules:\n")
	for _, a := range rules() {
		fmt.Fprintf(&b, "      - alert: Rocketmqtt%s\n        expr: %s\n        for: %s\n        labels: {severity: %s}\n        annotations:\n          summary: %q\n          description: %q\n",
			a.name, quoteYAML(a.expr), a.lasts, a.severity, a.summary, "{{ $labels.instance }}: "+a.remedy)
	}
	return b.String()
}

// ruleTable is what docs/metrics.md says of them.
func ruleTable() string {
	var b strings.Builder
	b.WriteString("| Alert | Means | What to do |\n| --- | --- | --- |\n")
	for _, a := range rules() {
		fmt.Fprintf(&b, "| `Rocketmqtt%s` | %s | %s |\n", a.name, a.summary, a.remedy)
	}
	return b.String()
}

func quoteYAML(s string) string { return "'" + strings.ReplaceAll(s, "'", "''") + "'" }

var metricName = regexp.MustCompile(namespace + `_\w+`)

// The rules, in the chart too, are what rules declares, and watch metrics that there are.
func TestRules(t *testing.T) {
	var names []string
	for _, f := range families() {
		names = append(names, namespace+"_"+f.name)
	}
	for _, a := range rules() {
		for _, name := range metricName.FindAllString(a.expr, -1) {
			if !slices.Contains(names, name) {
				t.Errorf("%s: there is no metric %s", a.name, name)
			}
		}
	}
	checkFile(t, "packaging/monitoring/alerts.yaml", renderRules())
	checkFile(t, "packaging/helm/rocketmqtt/alerts.yaml", renderRules())
}
