package admin

import (
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/metrics"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Overview summarizes the health and load of the node.
type Overview struct {
	Node       string    `json:"node"`
	Version    string    `json:"version"`
	Started    time.Time `json:"started"`
	Health     string    `json:"health" enum:"well,look,ill" doc:"well: healthy. look: serving clients, but a problem needs attention. ill: not serving clients, or not accepting messages."`
	Problems   []Problem `json:"problems"`
	Store      string    `json:"store" enum:"embedded,rocketmq"`
	Durability string    `json:"durability" doc:"Describes which failures an acknowledged message survives."`

	Clients        int64 `json:"clients" doc:"Clients connected to this node."`
	Sessions       int64 `json:"sessions" doc:"Persistent sessions across all nodes."`
	Subscriptions  int64 `json:"subscriptions" doc:"Subscriptions of connected clients."`
	Retained       int64 `json:"retained" doc:"Retained messages."`
	Behind         int64 `json:"behind" doc:"Clients and shared subscription groups that are catching up from the log."`
	Lag            int64 `json:"lag" doc:"The largest lag among the clients and groups that are catching up, in log records."`
	Unacknowledged int64 `json:"unacknowledged" doc:"Messages that clients have not acknowledged yet."`

	Rates Rates `json:"rates"`
}

// Rates are per-second averages over the last few seconds.
type Rates struct {
	Received         float64 `json:"received" doc:"Messages received from clients per second."`
	Sent             float64 `json:"sent" doc:"Messages sent to clients per second."`
	ReceivedBytes    float64 `json:"receivedBytes"`
	SentBytes        float64 `json:"sentBytes"`
	Connects         float64 `json:"connects"`
	Refused          float64 `json:"refused" doc:"Connections refused per second."`
	PublishesRefused float64 `json:"publishesRefused"`
	Dropped          float64 `json:"dropped" doc:"Messages dropped per second, counted once per receiver."`
}

// Problem is a condition that needs an operator's attention.
type Problem struct {
	Text string `json:"text"`
	Hint string `json:"hint,omitempty" doc:"A suggested remedy."`
}

// The values of Overview.Health.
const (
	HealthOK       = "well"
	HealthWarning  = "look"
	HealthCritical = "ill"
)

const (
	snapshotMaxAge  = time.Second     // how long a metrics snapshot is reused
	minRateInterval = 2 * time.Second // the shortest interval over which a rate is computed
)

// snapshots caches the metrics snapshots that were taken on demand. The now field holds the latest
// snapshot, and the before field holds the previous one. Rates are computed against the base field.
type snapshots struct{ now, before, base sample }

// takeSnapshots returns a current snapshot, and an earlier one for computing rates. Where possible,
// the earlier one is at least minRateInterval old.
func (a *Admin) takeSnapshots() (now, before sample) {
	a.snapshotMu.Lock()
	defer a.snapshotMu.Unlock()
	l, at := &a.snapshots, time.Now()
	if l.now.s != nil && at.Sub(l.now.at) < snapshotMaxAge {
		return l.now, l.base
	}
	l.before, l.now = l.now, sample{at, a.opts.Snapshot()}
	if at.Sub(l.before.at) >= minRateInterval || l.base.s == nil {
		l.base = l.before
	}
	if recorded := a.opts.History.lastSample(); l.base.s == nil || recorded.at.After(l.base.at) && at.Sub(recorded.at) >= minRateInterval {
		l.base = recorded
	}
	return l.now, l.base
}

// Overview returns the health and load of the node.
func (a *Admin) Overview() Overview {
	now, before := a.takeSnapshots()
	o := Overview{
		Node: a.opts.Node, Version: metrics.Version(), Started: a.opts.Started, Store: "embedded", Health: HealthOK, Problems: []Problem{},
	}
	if err := a.opts.Ready(); err != nil {
		o.Health = HealthCritical
		o.Problems = append(o.Problems, ProblemOf(err.Error()))
	}
	for _, alert := range metrics.Active(now.s, a.opts.History.hourAgo()) {
		o.Problems = append(o.Problems, Problem{alert.Text, alert.Hint})
	}
	for _, w := range a.opts.Warnings() {
		o.Problems = append(o.Problems, ProblemOf(w))
	}
	if len(o.Problems) > 0 && o.Health == HealthOK {
		o.Health = HealthWarning
	}
	if now.s == nil {
		return o
	}
	if now.s.RocketMQ != nil {
		o.Store, o.Retained = "rocketmq", now.s.RocketMQ.Retained.Messages
	} else if now.s.Store != nil {
		o.Retained = now.s.Store.Retained
	}
	_, o.Durability = a.opts.Durability()
	s := &now.s.Sessions
	o.Clients, o.Sessions, o.Subscriptions = s.Connected, s.Stored, s.Subscriptions
	o.Behind, o.Lag, o.Unacknowledged = s.Behind, s.FurthestBehind, s.Sending
	rates := map[string]float64{}
	for i := range allSeries {
		rates[allSeries[i].name] = allSeries[i].value(&now, &before)
	}
	o.Rates = Rates{
		Received: rates["received"], Sent: rates["sent"], ReceivedBytes: rates["receivedBytes"], SentBytes: rates["sentBytes"],
		Connects: rates["connects"], Refused: rates["refused"], PublishesRefused: rates["publishesRefused"], Dropped: rates["dropped"],
	}
	return o
}

// ProblemOf parses a line of the form "problem; remedy".
func ProblemOf(line string) Problem {
	line, full := strings.CutSuffix(line, ": "+store.ErrFull.Error())
	// the rest of the line is more specific
	line = strings.Replace(line, "no RocketMQ broker is accepting messages; ", "", 1)
	text, hint, _ := strings.Cut(line, "; ")
	if full {
		text = "the disk is full: " + text
	}
	return Problem{text, hint}
}
