// Package doctor examines an installation from outside the node's process, for the commands doctor
// and check.
package doctor

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/node/endpoint"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/channel"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// Finding is the result of one diagnostic check.
type Finding = cluster.Finding

// Severity levels of a Finding.
const (
	Fine     = cluster.LevelOK
	Doubtful = cluster.LevelWarning
	Broken   = cluster.LevelError
)

const (
	examineTimeout = 4500 * time.Millisecond
	// part of examineTimeout; a starting node queries the name servers before it responds
	healthTimeout = 3 * time.Second
)

// Examine checks for problems that prevent message delivery. It checks the RocketMQ name servers
// and their registered brokers, the TLS certificate and the health of the local node, and it sends
// one test message through that node, after making sure that the node is what answers on its port.
// The checks on the network run concurrently, and take less than 5 s in total.
func Examine(ctx context.Context, cfg *config.Config, login endpoint.Credentials) []Finding {
	ctx, cancel := context.WithTimeout(ctx, examineTimeout)
	defer cancel()
	aboutFiles, fileProblems := examineCertificates(cfg, time.Now())

	var checks []func() []Finding
	if cfg.Store.Type == config.StoreRocketMQ {
		for _, addr := range cfg.RocketMQ.NameServers {
			checks = append(checks, func() []Finding { return examineRocketMQ(ctx, *cfg, addr) })
		}
	}
	checks = append(checks,
		func() []Finding { return aboutFiles },
		func() []Finding { return examineBroker(ctx, cfg, login, fileProblems) })

	found := make([][]Finding, len(checks))
	var all sync.WaitGroup
	for i, check := range checks {
		all.Go(func() { found[i] = check() })
	}
	all.Wait()
	return firstOfEachKey(slices.Concat(found...))
}

// firstOfEachKey removes the findings whose key an earlier finding has.
func firstOfEachKey(all []Finding) (kept []Finding) {
	seen := map[string]bool{}
	for _, f := range all {
		if f.Key == "" || !seen[f.Key] {
			kept = append(kept, f)
		}
		seen[f.Key] = true
	}
	return kept
}

func examineRocketMQ(ctx context.Context, cfg config.Config, namesrv string) []Finding {
	cfg.RocketMQ.NameServers = []string{namesrv}
	problems := health.NewTracker(nil)
	client, err := node.NewClient(&cfg, problems, nil)
	if err != nil {
		return []Finding{{Key: "client", Level: Broken, Text: err.Error()}}
	}
	defer client.Close()
	need := node.RocketMQResources(&cfg)
	found := cluster.Examine(ctx, client, namesrv)
	if client.IsProxied() {
		found = append(found, cluster.ExamineProxy(ctx, client, need)...)
		found = append(found, channel.Examine(ctx, client, need)...)
		found = append(found, examineFirstTopics(ctx, &cfg, client)...)
	} else if !slices.ContainsFunc(found, func(f Finding) bool { return f.Level == Broken }) {
		found = append(found, cluster.ExamineGroup(ctx, client, need)...)
		found = append(found, channel.Examine(ctx, client, need)...)
		found = append(found, examineFirstTopics(ctx, &cfg, client)...)
	}
	for i, f := range found {
		if f.Cause != nil {
			found[i].Text += ": " + lastCause(f.Cause)
		}
	}
	// Other rejections are ignored, because they concern permissions that only this check needs.
	if addr, p, ok := problems.FirstRaised(health.RocketMQAccountRejected); ok {
		return append([]Finding{{Key: p.Name + " " + addr, Level: Broken, Text: p.Text, Hint: p.Hint}}, found...)
	}
	return found
}

// ExamineStorage reports whether clients can get a RocketMQ topic at all.
func ExamineStorage(ctx context.Context, cfg *config.Config) []Finding {
	client, err := node.NewClient(cfg, health.NewTracker(nil), nil)
	if err != nil {
		return []Finding{{Level: Broken, Text: err.Error()}}
	}
	defer client.Close()
	return examineFirstTopics(ctx, cfg, client)
}

func examineFirstTopics(ctx context.Context, cfg *config.Config, client *remoting.Client) []Finding {
	if !node.LacksFirstTopics(ctx, cfg, client) {
		return nil
	}
	return []Finding{{Key: "no-first-topics", Level: cluster.LevelWarning, Text: node.NoFirstTopicsText, Hint: node.NoFirstTopicsHint}}
}

// lastCause returns the end of an error's text, such as "connection refused". The rest is
// redundant, because each finding already says what was attempted. Unwrapping would not do, because
// the innermost errors of DNS, TLS and RocketMQ have prefixes of their own.
func lastCause(err error) string {
	links := strings.Split(err.Error(), ": ")
	last := links[len(links)-1]
	if last == context.DeadlineExceeded.Error() || last == "i/o timeout" {
		return "timeout"
	}
	return last
}

// ExamineSettings reports the warnings about the configuration, the overridden settings, and a
// console that other settings have turned off.
func ExamineSettings(report *config.Report) (found []Finding) {
	for _, w := range report.Warnings {
		found = append(found, Finding{Level: Doubtful, Text: "configuration: " + w})
	}
	for _, text := range report.Overridden {
		found = append(found, Finding{Text: "configuration: " + text})
	}
	if reason, off := node.ConsoleOffReason(report.Values); off {
		found = append(found, Finding{Text: "the console is off: " + reason, Hint: node.ConsoleOffHint})
	}
	return found
}

// ExamineSecurity reports which ports are reachable from where, and how to fix unsafe settings.
func ExamineSecurity(cfg *config.Config) (found []Finding) {
	for _, e := range cfg.Review(node.ACLUsesClientID) {
		f := Finding{Text: "security: " + e.Text, Hint: e.Remedy}
		if e.Remedy != "" {
			f.Level = Doubtful
		}
		found = append(found, f)
	}
	return found
}
