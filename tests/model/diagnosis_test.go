package model

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"time"
)

// A diagnosis is what the nodes of the local broker said about their health.
type diagnosis struct {
	span     // of the requests
	problems []problem
	causes   map[string]string  // from explain, by client ID; nil if it was not asked
	withheld map[string]instant // since when each client had been withholding an acknowledgment
}

type problem struct{ Name, Text, Hint string }

// diagnose lets a minute pass, in which banned clients keep trying, and then asks the broker.
func (w *world) diagnose(s step) {
	const rounds = 3
	b := w.brokers[0]
	knock := func() {
		for _, c := range where(b.clients(), func(c *client) bool { return c.bans.overlaps(at(never)) }) {
			c.online()
		}
	}
	knock()
	for range rounds {
		w.sleep(cmp.Or(s.seconds("for"), time.Minute)/rounds + pause)
		w.supervise()
		knock()
	}
	d := w.listProblems()
	if d == nil {
		w.skip("a node is down")
		return
	}
	d.causes, d.withheld = map[string]string{}, map[string]instant{}
	for _, c := range b.clients() {
		if c.conn != nil && len(c.withheld) > 0 {
			d.withheld[c.name] = c.withheldSince
		}
		d.causes[c.name] = b.node(s).explain("", c.name, c.node)
	}
	for _, c := range where(w.consumers, func(c *consumer) bool { return !c.isRemoved() }) {
		d.causes[c.label()] = b.node(s).explain("", "$bridge/"+c.label(), b.nodes...)
	}
	d.to = w.now()
	w.expectDiagnosis(s, d)
	b.survey()
}

// expectDiagnosis checks the options with which a script says what it expects.
func (w *world) expectDiagnosis(s step, d *diagnosis) {
	says := func(text string) bool {
		return !slices.ContainsFunc(strings.Split(s.text("says"), ","), func(word string) bool { return !strings.Contains(text, word) })
	}
	isWanted := func(p problem) bool { return p.Name == s.text("want") && says(p.Text) }
	switch want := s.text("want"); {
	case want == "nothing" && len(d.problems) > 0, want != "nothing" && want != "" && !slices.ContainsFunc(d.problems, isWanted):
		w.abort("wrong diagnosis", "%v found %v", s, d.problems)
	}
	for _, option := range []string{"blocked", "free"} {
		if topic := s.text(option); topic != "" {
			if cause := w.brokers[0].node(s).explain(topic, ""); (option == "free" && cause != "") ||
				(option == "blocked" && !says(cause)) {
				w.abort("wrong explanation", "%v found %q for %s", s, cause, topic)
			}
		}
	}
}

// listProblems adds a diagnosis to the history, unless a node does not respond.
func (w *world) listProblems() *diagnosis {
	d := &diagnosis{span: at(w.now())}
	for _, p := range w.brokers[0].nodes {
		var overview struct{ Problems []problem }
		if !p.query("/overview", &overview) {
			return nil
		}
		w.tracef("node %d has the problems %v", p.port, overview.Problems)
		p.readCounters()
		d.problems = append(d.problems, overview.Problems...)
	}
	d.to, w.diagnoses = w.now(), append(w.diagnoses, d)
	return d
}

// explain returns the cause that the node finds. If a fault keeps it from asking the others, the
// operator follows its advice and asks the owners of the client.
func (p *process) explain(topic, client string, owners ...*process) (cause string) {
	var e struct {
		Cause, Unknown string
		Coverage       *nodeCoverage
	}
	began := p.w.now()
	p.query("/explain?"+url.Values{"topic": {topic}, "client": {client}}.Encode(), &e)
	p.w.tracef("explain says %+v", e)

	if e.Coverage.isPartial() && p.mayLackAnswers(span{began, p.w.now()}) {
		for _, owner := range where(owners, func(other *process) bool { return other != p }) {
			e.Cause += owner.explain(topic, client)
		}
	}
	return e.Cause
}

// query decodes the response to a GET request, which may fail only while a node is down.
func (p *process) query(path string, response any) bool {
	err := p.get(path, response)
	if !p.outages.extend(p.grace()).overlaps(at(p.w.now())) {
		p.w.must("ask for a diagnosis", err)
	}
	return err == nil
}

// addDiagnoses inserts a few diagnoses, mostly soon after something has begun to block messages.
func (g *generator) addDiagnoses(seed uint64, with, without []string) {
	g.Rand = rand.New(rand.NewPCG(seed, 0xd1a6))
	g.enable([]feature{{name: "diagnosis", percent: 20}}, with, without)
	if !g.enabled["diagnosis"] {
		return
	}
	steps, left, percent := g.script, 3, 1
	g.script = nil
	for _, s := range steps {
		if s.verb() == "break-rocketmq" && g.chance(50) {
			s = slices.Insert(slices.Clone(s), 1, "reads")
		}
		g.script = append(g.script, s)
		if s.beginsFault() || s.verb() == "stall" || s.verb() == "ban" {
			percent = 20
		}
		if !s.declares() && left > 0 && g.chance(percent) {
			g.add("diagnose")
			left, percent = left-1, 1
		}
	}
}

func (p problem) String() string { return fmt.Sprintf("%s (%s)", p.Name, p.Text) }
