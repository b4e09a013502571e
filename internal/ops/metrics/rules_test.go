package metrics

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// rule is one Prometheus alerting rule. Its expression may only use metrics that the families
// function declares.
type rule struct {
	name, expr, duration, severity string
	summary, remedy                string
}

// rules returns the alerting rules.
func rules() []rule { return append(metricRules(), groupRule(), deathRule(), problemRule()) }

// groupRule fires once for each group of a cluster. It leaves it to the nodes to tell whether a
// backlog has grown, because a burst can be over before the series has its first sample.
func groupRule() rule {
	return rule{
		"GroupUnattended",
		`max by (job, namespace, group, id) (rocketmqtt_group_lag_messages > 0 and rocketmqtt_group_connected_members == 0 ` +
			`and on (job, instance) rocketmqtt_problem{name="GroupUnattended"})`,
		"5m", "warning", "The group {{ $labels.group }} has a growing backlog and no connected member.",
		"Start its workers, which rocketmqtt groups lists.",
	}
}

// deathRule fires once for a cluster, although every surviving node counts the death.
func deathRule() rule {
	return rule{
		"NodeDied", "count by (job, namespace) (" + hasGrown("rocketmqtt_rocketmq_node_deaths_total") + ")", "0m", "warning",
		"A node of a cluster was declared dead.", "Run rocketmqtt nodes to see which one, and read the end of its log.",
	}
}

// problemRule leaves out the problems that have a rule of their own, which would page twice.
// The range spans the gaps of a problem such as SlowDisk, which shows only around a write.
func problemRule() rule {
	covered := []string{"BridgeDown", "BridgeDroppedMessages", "GroupUnattended"}
	for _, a := range alerts() {
		covered = append(covered, a.Name)
	}
	const critical = "NotReady|NotAcceptingClients|NodeImpaired|NodeStuck|CertificateExpired|CertificateNotYetValid"
	return rule{
		"Problem", fmt.Sprintf(`max_over_time(rocketmqtt_problem{name!~%q}[2m]) > 0`, strings.Join(covered, "|")), "5m",
		quoteYAML(`{{ if match "^(` + critical + `)$" $labels.name }}critical{{ else }}warning{{ end }}`),
		"A node reports the problem {{ $labels.name }}.", "Run rocketmqtt doctor on the node to see the cause and the remedy.",
	}
}

// hasGrown returns an expression that holds for ten minutes after a counter has grown. By itself,
// increase() misses whatever was counted before the first sample in its range.
func hasGrown(counter string) string {
	return strings.ReplaceAll("increase(COUNTER[10m]) > 0"+
		// The series is new, like those of a pod with a new address, or grew while scrapes failed.
		" or (COUNTER > 0 unless COUNTER == last_over_time(COUNTER[1d] offset 10m))"+
		// A restarted process has reached the same count as its predecessor.
		" or (COUNTER > 0 and on (job, instance) time() - process_start_time_seconds < 600)", "COUNTER", counter)
}

// metricRules returns the rules for single metrics. The severity is critical if messages are being
// refused or lost.
func metricRules() []rule {
	const critical, warning = "critical", "warning"
	return []rule{
		{
			// A job with any name is covered for a day after its last successful scrape. The Helm
			// chart adds its own job to the pattern, which also covers a node that never started.
			"Down", `up{job=~".*rocketmqtt.*"} == 0 or up == 0 and on (job, instance) last_over_time(rocketmqtt_build_info[1d])`,
			"2m", critical, "A node is not responding.",
			"Check that it is running, and read the end of its log.",
		},
		{
			// A pod without an address is not a target, so it has no up series for Down to match.
			// The first part finds a job that has lost all targets, and the second a broker that
			// never had one. With a ServiceMonitor, the Helm chart counts its pods instead.
			"TargetMissing",
			`(count by (job, namespace) (last_over_time(rocketmqtt_build_info[1d])) ` +
				`unless on (job, namespace) (up or rocketmqtt_build_info)) ` +
				`or absent(up{job=~".*rocketmqtt.*"} or last_over_time(rocketmqtt_build_info[1d]))`,
			"5m", critical, "Prometheus has no target for a broker, so no other alert can fire for it.",
			"Check that its pod is scheduled and has its volume, and that Prometheus discovers it.",
		},
		{
			"StoreFailed", `rocketmqtt_store_failed == 1`, "0m", critical, "A node's store has failed.",
			"Check the node's log for the cause, and fix it.",
		},
		{
			"StoreFull", `rocketmqtt_store_full == 1`, "1m", critical, "A node is refusing messages because its disk is full.",
			"Free up disk space, or lower retentionTime. With persistence=false, raise maxMemoryStoreBytes.",
		},
		{
			"DiskNearlyFull", `rocketmqtt_problem{name="DiskNearlyFull"} > 0`, "10m",
			warning, "A node's disk is nearly full. Messages will be refused when free space falls to diskReserve.",
			"Free up disk space, or lower retentionTime. With persistence=false, raise maxMemoryStoreBytes.",
		},
		{
			"ConnectionsNearLimit", `rocketmqtt_connections_open > 0.9 * rocketmqtt_connections_limit`, "5m",
			warning, "A node is close to its connection limit and will soon refuse clients.",
			"Raise maxConn and the process's open file limit.",
		},
		{
			"AcceptErrors", hasGrown(`rocketmqtt_accept_errors_total`), "0m", warning,
			"The operating system failed to accept a connection.", "Raise the process's open file limit (LimitNOFILE).",
		},
		{
			"ClientIDsShared", `increase(rocketmqtt_connections_closed_total{reason="taken_over"}[10m]) > 100`,
			"10m", warning, "Sessions are being taken over repeatedly.",
			"Two clients share a client ID, which the log names. Give each client a unique ID.",
		},
		{
			"SubscribersFallBehind",
			// The offset requires three hours of history, which a range alone does not.
			`min_over_time(rocketmqtt_catch_up_lag_offsets[3h]) > 10000 and ` +
				`rocketmqtt_catch_up_lag_offsets > rocketmqtt_catch_up_lag_offsets offset 3h`,
			"0m", warning, "A subscriber has been lagging for hours and is falling further behind.",
			"Run rocketmqtt top to find it. It acknowledges too slowly: give it a larger Receive Maximum, " +
				"or split the load with a shared subscription.",
		},
		{
			"BridgeDown", `rocketmqtt_bridge_down == 1`, "5m", warning, "A bridge cannot connect to its remote broker.",
			"Run rocketmqtt doctor to find the cause. QoS 1 and 2 messages wait in the log meanwhile.",
		},
		{
			"BridgeDropsMessages",
			hasGrown(`rocketmqtt_bridge_dropped_messages_total{reason=~"refused|too_large|unmapped|queue_limit"}`),
			"0m", warning, "A bridge is dropping messages that it cannot forward.", "Read the node's log, which names the topics.",
		},
		{
			"MessagesMissed", hasGrown(`rocketmqtt_missed_offsets_total`), "0m", critical,
			"Clients were offline for longer than messages are kept, or the log is damaged.",
			"Raise retentionTime, or on RocketMQ the brokers' fileReservedTime, unless the node reports DataDamaged.",
		},
		{
			"RocketMQUnavailable", `rocketmqtt_rocketmq_unavailable > 0`, "1m", critical, "RocketMQ is not accepting messages.",
			"Run rocketmqtt doctor to find the cause.",
		},
		{
			"RocketMQBrokerFailed", hasGrown(`rocketmqtt_rocketmq_brokers_failed_total`), "0m", warning,
			"A RocketMQ broker stopped responding, and its topics moved to another broker.",
			"Run rocketmqtt doctor to find the broker and the cause.",
		},
		{
			"RocketMQLogWentBack", hasGrown(`rocketmqtt_rocketmq_log_went_back_total`), "0m", critical,
			"A RocketMQ broker has lost messages that it had acknowledged.",
			"Check the broker's disk, and that it has flushDiskType=SYNC_FLUSH and a slave.",
		},
		{
			"RocketMQMessagesExpired", hasGrown(`rocketmqtt_rocketmq_expired_offsets_total`), "0m", warning,
			"RocketMQ deleted messages before a node had read them.", "Raise fileReservedTime, or give the brokers more disk space.",
		},
		{
			"RocketMQMessagesUnreadable", hasGrown(`rocketmqtt_rocketmq_unreadable_messages_total`),
			"0m", warning, "RocketMQ contains messages that cannot be read.", "Check the node's log for the queue and the offset.",
		},
	}
}

// renderRules returns the rules as a Prometheus rule file.
func renderRules() string {
	var b strings.Builder
	b.WriteString(
		"# Prometheus alerting rules (rule_files). Generated by: go test ./internal/ops/metrics -update\ngroups:\n" +
			"  - name: rocketmqtt\n    rules:\n")
	const subject = "{{ or $labels.instance $labels.job `rocketmqtt` }}: "
	for _, a := range rules() {
		fmt.Fprintf(&b,
			"      - alert: Rocketmqtt%s\n        expr: %s\n        for: %s\n        labels: {severity: %s}\n"+
				"        annotations:\n          summary: %q\n          description: %q\n",
			a.name, quoteYAML(a.expr), a.duration, a.severity, a.summary, subject+a.remedy)
	}
	return b.String()
}

var labelReference = regexp.MustCompile(`{{ \$labels\.(\w+) }}`)

// ruleTable returns the table of alerts for docs/reference/metrics.md.
func ruleTable() string {
	var b strings.Builder
	b.WriteString("| Alert | Meaning | What to do |\n| --- | --- | --- |\n")
	for _, a := range rules() {
		fmt.Fprintf(&b, "| `Rocketmqtt%s` | %s | %s |\n", a.name, labelReference.ReplaceAllString(a.summary, "`$1`"), a.remedy)
	}
	return b.String()
}

func quoteYAML(s string) string { return "'" + strings.ReplaceAll(s, "'", "''") + "'" }

var metricName = regexp.MustCompile(namespace + `_\w+`)

// The rule files, including the one in the Helm chart, match the rules defined here and only use
// metrics that exist.
func TestRules(t *testing.T) {
	names := []string{namespace + "_build_info"}
	for _, f := range families() {
		names = append(names, namespace+"_"+f.name)
	}
	for _, a := range rules() {
		for _, name := range metricName.FindAllString(a.expr, -1) {
			if !slices.Contains(names, name) {
				t.Errorf("%s: unknown metric %s", a.name, name)
			}
		}
	}
	checkFile(t, "packaging/monitoring/alerts.yaml", renderRules())
	checkFile(t, "packaging/helm/rocketmqtt/alerts.yaml", renderRules())
}
