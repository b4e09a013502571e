package admin

import (
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/metrics"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Overview is how the node is.
type Overview struct {
	Node       string    `json:"node"`
	Version    string    `json:"version"`
	Started    time.Time `json:"started"`
	Health     string    `json:"health" enum:"well,look,ill" doc:"well: all is as it should be. look: clients are served, and something needs a look. ill: clients are not served, or messages not taken."`
	Problems   []Problem `json:"problems"`
	Store      string    `json:"store" enum:"embedded,rocketmq"`
	Durability string    `json:"durability" doc:"What acknowledged messages survive."`

	Clients        int64 `json:"clients" doc:"Connected to this node."`
	Sessions       int64 `json:"sessions" doc:"Kept for clients that may come back, of all nodes."`
	Subscriptions  int64 `json:"subscriptions" doc:"Of the clients that are connected."`
	Retained       int64 `json:"retained" doc:"Retained messages."`
	Behind         int64 `json:"behind" doc:"Clients and shared subscriptions that catch up from the log."`
	Lag            int64 `json:"lag" doc:"How far the last of these is behind the end, in records."`
	Unacknowledged int64 `json:"unacknowledged" doc:"Messages that clients have not acknowledged."`

	Rates Rates `json:"rates"`
}

// Rates are a second, over the last seconds.
type Rates struct {
	Received         float64 `json:"received" doc:"Messages that clients publish."`
	Sent             float64 `json:"sent" doc:"Messages that clients are sent."`
	ReceivedBytes    float64 `json:"receivedBytes"`
	SentBytes        float64 `json:"sentBytes"`
	Connects         float64 `json:"connects"`
	Refused          float64 `json:"refused" doc:"Connections that were not let in."`
	PublishesRefused float64 `json:"publishesRefused"`
	Dropped          float64 `json:"dropped" doc:"Messages that did not reach one receiver."`
}

// Problem is what an operator should look at.
type Problem struct {
	Text string `json:"text"`
	Hint string `json:"hint,omitempty" doc:"What to do."`
}

// States of Overview.Health.
const (
	Well = "well"
	Look = "look"
	Ill  = "ill"
)

const (
	lookAgain    = time.Second     // how old an answer about the whole node may be
	leastForRate = 2 * time.Second // over which a rate is told
)

// looks are the last snapshots that were taken for somebody who looks.
type looks struct{ now, before, base sample }

// takeSnapshots returns how the node is now, and at least two seconds ago.
func (a *Admin) takeSnapshots() (now, before sample) {
	a.looking.Lock()
	defer a.looking.Unlock()
	l, at := &a.looks, time.Now()
	if l.now.s != nil && at.Sub(l.now.at) < lookAgain {
		return l.now, l.base
	}
	l.before, l.now = l.now, sample{at, a.opts.Snapshot()}
	if at.Sub(l.before.at) >= leastForRate || l.base.s == nil {
		l.base = l.before
	}
	if recorded := a.opts.History.lastSample(); l.base.s == nil || recorded.at.After(l.base.at) && at.Sub(recorded.at) >= leastForRate {
		l.base = recorded
	}
	return l.now, l.base
}

// Overview says how the node is.
func (a *Admin) Overview() Overview {
	now, before := a.takeSnapshots()
	o := Overview{Node: a.opts.Node, Version: metrics.Version(), Started: a.opts.Started, Store: "embedded", Health: Well, Problems: []Problem{}}
	if err := a.opts.Ready(); err != nil {
		o.Health = Ill
		o.Problems = append(o.Problems, ProblemOf(err.Error()))
	}
	for _, alert := range metrics.Active(now.s, a.opts.History.hourAgo()) {
		o.Problems = append(o.Problems, Problem{alert.Text, alert.Hint})
	}
	for _, w := range a.opts.Warnings() {
		o.Problems = append(o.Problems, ProblemOf(w))
	}
	if len(o.Problems) > 0 && o.Health == Well {
		o.Health = Look
	}
	if now.s == nil {
		return o
	}
	if now.s.RocketMQ != nil {
		o.Store, o.Retained = "rocketmq", now.s.RocketMQ.Retained.Messages
	} else if now.s.Store != nil {
		o.Retained = now.s.Store.Retained
	}
	_, o.Durability = a.opts.Promise()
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

// ProblemOf takes a line apart that says what is wrong, and behind a semicolon what to do.
func ProblemOf(line string) Problem {
	line, full := strings.CutSuffix(line, ": "+store.ErrFull.Error())
	line = strings.Replace(line, "no broker of RocketMQ takes messages; ", "", 1) // what follows says why
	text, hint, _ := strings.Cut(line, "; ")
	if full {
		text = "the disk is full: " + text
	}
	return Problem{text, hint}
}
