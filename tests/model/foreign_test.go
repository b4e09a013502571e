package model

import (
	"bytes"
	"fmt"
	"slices"
)

// With "world foreign", applications have created two RocketMQ topics. The nodes list b in
// staticFirstTopics, except during the fault "break-rocketmq unlisted", and never list pay. A
// message of pay has no ID, so the oracle rejects it wherever it arrives. These rules follow
// docs/rocketmq/setup.md.

func (g *generator) addForeignTopics() {
	if !g.enabled["rocketmq"] {
		g.enabled["foreign-topics"] = false
		return
	}

	// A will or a delayed message is dropped if its topic is closed when it is due.
	mayUnlist := !slices.ContainsFunc(g.script, func(s step) bool {
		return s.has("will") || s.text("delay") != "" || s.verb() == "program"
	})
	steps := g.script
	g.script = nil
	for _, s := range steps {
		if s.verb() == "world" {
			s = append(slices.Clip(s), "foreign")
		}
		g.script = append(g.script, s)
		if mayUnlist && !s.declares() && g.chance(5) {
			g.fault("break-rocketmq unlisted")
		}
	}
}

func (r *rocketMQ) addForeignTopics() {
	r.cluster.AddUnmarked("b")
	r.cluster.AddUnmarked("pay")
	r.listed = "b"
	r.sendPayment()
}

func (r *rocketMQ) sendPayment() {
	for _, b := range r.cluster.Brokers {
		b.Produce("pay", "pay/1", fmt.Sprint("payment ", len(b.Appended())))
	}
}

// unlistTopic removes b from staticFirstTopics until the next repair.
func (b *broker) unlistTopic() {
	r := b.rocketmq
	if r.listed == "" {
		b.w.skip("no topic is listed")
		return
	}

	list := func(topics string) {
		r.listed = topics
		for _, p := range b.nodes {
			if !isClosed(p.exited) {
				p.reloadConfig()
			}
		}
	}
	ends := []func(){b.beginOutage(), b.w.record(&b.unreachable)}
	list("")
	b.probeForeignTopics()
	b.repairs = append(b.repairs, func() { list("b") })
	b.repairs = append(b.repairs, ends...)
}

// probeForeignTopics asks each node for the messages of both topics, which also makes it learn the
// route of pay while clients subscribe to #.
func (b *broker) probeForeignTopics() {
	for _, p := range b.nodes {
		for _, first := range []string{"b", "pay"} {
			body, err := p.api("GET", "/messages/history?filter="+first+"/%23", nil)
			if err == nil && bytes.Contains(body, []byte(`"payload"`)) {
				b.w.abort("foreign topic read", "%s lists %s", p.nodeName(), body)
			}
		}
	}
	b.rocketmq.sendPayment()
}
