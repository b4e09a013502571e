package admin

import (
	"encoding/json"
	"regexp"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/base/redact"
	"github.com/rocketmqtt/rocketmqtt/internal/base/textutil"
)

// status is what a node announces. It is a format between releases.
type status struct {
	Name     string `json:"name"`
	Stopping bool   `json:"stopping,omitempty"`
	NodeReport
}

// NodeReport is what a node of a cluster says about itself.
type NodeReport struct {
	Version         string     `json:"version,omitempty" doc:"The version of rocketmqtt that the node runs."`
	Started         *time.Time `json:"started,omitempty" doc:"When the node started, by its own clock."`
	Console         string     `json:"console,omitempty" doc:"The URL of the node's console and API. Absent if its console is off."`
	ConsoleLocal    bool       `json:"consoleLocal,omitempty" doc:"The console is reachable only from the node's own machine."`
	Health          string     `json:"health,omitempty" enum:"well,look,ill" doc:"As in GET /overview. Absent if it is not known, or the node is stopping."`
	Problems        []Problem  `json:"problems,omitempty" doc:"The node's problems, which may be shortened. They have no response and no link."`
	ProblemsOmitted int        `json:"problemsOmitted,omitempty" doc:"The number of further problems, which the node's own GET /overview lists."`
	Load            *Load      `json:"load,omitempty" doc:"The node's counts and rates."`
	Drain           *Drain     `json:"drain,omitempty" doc:"Present while the node is being drained. It then fails /readyz, which does not affect its health."`
	SettingsDigest  string     `json:"settingsDigest,omitempty" doc:"A digest of the node's settings and permissions that must agree. Nodes with different digests still agree if one of them only has further keys."`
}

// Load holds the figures that each node counts for itself.
type Load struct {
	Clients        int64 `json:"clients" doc:"Connected clients."`
	Subscriptions  int64 `json:"subscriptions" doc:"Subscriptions of connected clients."`
	Behind         int64 `json:"behind" doc:"Clients and groups that are catching up from the log. A group counts once for each node on which it is behind."`
	Lag            int64 `json:"lag" doc:"The largest lag among them, in log records."`
	Unacknowledged int64 `json:"unacknowledged" doc:"Messages that clients have not acknowledged yet."`
	Rates          Rates `json:"rates" doc:"The recent traffic."`

	Consumers   int64 `json:"consumers,omitempty" doc:"How many of the clients are bridges, webhooks or subscriptions of an embedding program."`
	ConsumerLag int64 `json:"consumerLag,omitempty" doc:"The largest lag of a bridge or webhook. Unlike lag, it includes the messages that one has read but not passed on."`
}

// Devices returns the number of connected clients that are not a part of the broker.
func (l *Load) Devices() int64 { return max(l.Clients-l.Consumers, 0) }

// LargestLag returns the largest lag of a client, group, bridge or webhook.
func (l *Load) LargestLag() int64 { return max(l.Lag, l.ConsumerLag) }

const (
	// Every node reads every announcement, so the problems in one are limited in number and in the
	// size of their JSON.
	maxAnnouncedProblems = 8
	maxProblemBytes      = 1600
	// maxCountedClients is the number of clients that a node visits just for an announcement. With
	// more, it announces the counts of History's last sample.
	maxCountedClients = 10_000
	// maxRate is far above any real rate. It keeps a sum finite, which JSON requires.
	maxRate = 1e15
)

func (c *Cluster) status() status {
	o, latest := &c.local.opts, c.local.sampleForStatus()
	overview := c.local.overviewOf(latest, o.History.sampleBefore(latest.at, minRateInterval))
	return status{Name: o.Node, Stopping: c.stopping.Load(), NodeReport: c.report(&overview)}
}

func (a *Admin) sampleForStatus() sample {
	now := time.Now()
	latest := a.opts.History.sampleBefore(now, 0)
	isRecent := now.Sub(latest.at) <= 2*RecordInterval // History gets no samples during a shutdown
	if isRecent && latest.s.Value("sessions_connected") > maxCountedClients {
		return latest
	}
	return sample{at: now, s: a.opts.Snapshot()}
}

func (c *Cluster) report(o *Overview) NodeReport {
	r := NodeReport{Version: o.Version, Started: &o.Started, Load: new(o.load), Drain: c.drainer.get()}
	if cluster := c.local.opts.Cluster; cluster != nil {
		r.Console, r.ConsoleLocal = cluster.Console, cluster.ConsoleLocal
		r.SettingsDigest = cluster.SharedSettings().Digest
	}
	if !c.stopping.Load() { // a node that stops refuses clients, which is not a problem
		r.Health, r.Problems = o.Health, summarizeProblems(o.Problems)
		r.ProblemsOmitted = len(o.Problems) - len(r.Problems)
	}
	return r
}

// ReachableConsole returns the URL of the console, unless it is of no use on another machine.
func (r *NodeReport) ReachableConsole() string {
	if r.ConsoleLocal {
		return ""
	}
	return r.Console
}

func (r *NodeReport) isImpaired() bool {
	return slices.ContainsFunc(r.Problems, func(p Problem) bool { return p.Is(health.NodeImpaired) })
}

// summarizeProblems returns the problems that fit into an announcement. It prefers the first one of
// each kind, so that twenty failed bridges do not hide an expired certificate.
func summarizeProblems(all []Problem) []Problem {
	var firsts, repeats []Problem
	seen := map[string]bool{}
	for _, p := range all {
		if seen[p.Name] {
			repeats = append(repeats, p)
		} else {
			firsts, seen[p.Name] = append(firsts, p), true
		}
	}

	chosen := slices.Concat(firsts, repeats)[:min(len(all), maxAnnouncedProblems)]
	for i := range chosen {
		chosen[i] = withoutSecrets(chosen[i])
	}

	fits := func() bool {
		encoded, _ := json.Marshal(chosen) // strings always encode
		return len(encoded) <= maxProblemBytes
	}
	for len(chosen) > len(firsts) && !fits() {
		chosen = chosen[:len(chosen)-1]
	}
	for limit := maxProblemBytes; limit > 0 && !fits(); limit = limit * 3 / 4 {
		for i := range chosen {
			p := &chosen[i]
			if len(p.Text) > limit {
				p.Text = textutil.Truncate(p.Text, limit) + "…"
			}
			if len(p.Hint) > limit { // half a remedy could mislead
				p.Hint = ""
			}
			if s := &p.Subject; len(s.Kind)+len(s.Name)+len(s.User)+len(s.Topic)+len(s.Cause) > limit {
				p.Subject = health.Subject{}
			}
		}
	}
	return slices.Clone(chosen)
}

// consoleURL matches the URLs that are safe to link to.
var consoleURL = regexp.MustCompile(`^https?://[\w.:\[\]-]+$`)

func withoutSecrets(p Problem) Problem {
	p = p.WithoutPrivateCause()
	p.Text, p.Hint = redact.KeepOrigins(p.Text), redact.KeepOrigins(p.Hint)
	p.Response, p.Link = "", ""
	return p
}

// parseStatus decodes an announcement, and applies the limits that its sender should have applied.
// The texts still have to be escaped where they are shown.
func parseStatus(encoded []byte) (s status, ok bool) {
	if json.Unmarshal(encoded, &s) != nil {
		return s, false
	}

	s.Name, s.Version = cloneTruncated(s.Name), cloneTruncated(s.Version)
	s.SettingsDigest = cloneTruncated(s.SettingsDigest)
	if len(s.Console) > maxText || !consoleURL.MatchString(s.Console) {
		s.Console = ""
	}
	if !slices.Contains([]string{HealthOK, HealthWarning, HealthCritical}, s.Health) {
		s.Health = ""
	}
	if s.Drain != nil && s.Drain.Phase != drainWaiting && s.Drain.Phase != drainDone {
		s.Drain.Phase = drainMoving
	}
	if s.Drain != nil && s.Drain.WaitingFor != waitingForStore && s.Drain.WaitingFor != waitingForNodes {
		s.Drain.WaitingFor = ""
	}
	if s.Load != nil {
		for _, rate := range s.Load.Rates.perSecond() {
			*rate = min(max(*rate, 0), maxRate)
		}
	}
	total := s.ProblemsOmitted + len(s.Problems)
	s.Problems = slices.DeleteFunc(s.Problems, func(p Problem) bool { return len(p.Name) > maxText })
	s.Problems = summarizeProblems(s.Problems)
	s.ProblemsOmitted = total - len(s.Problems)

	_, err := json.Marshal(s.Started) // some times that can be decoded cannot be encoded
	return s, err == nil
}
