package model

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// The kinds of consumers. A handler is a named subscription of a Go program.
const bridgeKind, webhookKind, handlerKind = "bridge", "webhook", "handler"

var kinds = []string{bridgeKind, webhookKind, handlerKind}

// A rule is a rule of the bridge. The filter of another consumer is like an "out" rule.
type rule struct {
	filter, direction string
	qos               int
}

type rules []rule

// unmatched is lower than any QoS.
const unmatched = -1

// qos returns the highest QoS at which the rules forward a topic "in" or "out", or unmatched.
func (all rules) qos(topic, direction string) int {
	qos := unmatched
	for _, r := range all {
		if (r.direction == direction || r.direction == "both") && matches(r.filter, topic) {
			qos = max(qos, r.qos)
		}
	}
	return qos
}

// A consumer is the history of one name, and thus of one session.
type consumer struct {
	kind, name string
	revisions  []*revision
	removals   spans // it was missing from the configuration
}

// A revision is a change of a consumer's rules.
type revision struct {
	rules  rules // nil if the consumer has no session
	serial int   // orders the revisions of all consumers
	began  instant
	done   moment // the change had certainly been applied
}

// A moment is an instant that is also ordered with the messages that were sent at that instant.
type moment struct {
	at          instant
	nextMessage int
}

func (w *world) moment() moment { return moment{w.now(), len(w.messages)} }

func (t moment) precedes(m *message) bool {
	return t.at < m.published.from || (t.at == m.published.from && t.nextMessage <= m.id)
}

func (c *consumer) String() string    { return c.kind + " " + c.name }
func (c *consumer) latest() *revision { return c.revisions[len(c.revisions)-1] }
func (c *consumer) isRemoved() bool   { return c.removals.overlaps(at(never)) }

// label returns the name under which the broker shows the consumer.
func (c *consumer) label() string {
	return map[string]string{webhookKind: "webhook/", handlerKind: "go/"}[c.kind] + c.name
}

func (c *consumer) revise(r rules, t instant) {
	c.revisions = append(c.revisions, &revision{rules: r, began: t, done: moment{at: never}})
}

func (h *history) consumersOf(kind string) []*consumer {
	return where(h.consumers, func(c *consumer) bool { return c.kind == kind })
}

// A plan is what the configuration says about one kind of consumer. A rename swaps its two names.
type plan struct {
	*consumer
	other   *consumer
	rules   rules
	options []string
	omitted bool
}

func (w *world) addPlan(kind, name string, r rules, options ...string) {
	named := func(name string) *consumer {
		return &consumer{kind: kind, name: name, revisions: []*revision{{}}, removals: spans{since(-never)}}
	}
	p := &plan{consumer: named(name), other: named(name + "2"), rules: r, options: options}
	p.removals, p.latest().rules = nil, r
	w.plans[kind], w.consumers = p, append(w.consumers, p.consumer, p.other)
}

// consumerSettings returns the keys of the bridge and the webhook.
func (w *world) consumerSettings() (set []string) {
	for _, kind := range []string{bridgeKind, webhookKind} {
		p := w.plans[kind]
		if p == nil || p.omitted {
			continue
		}
		var topics []string
		for _, r := range p.rules {
			if kind == bridgeKind {
				r.filter += fmt.Sprint(" ", r.direction, " ", r.qos)
			}
			topics = append(topics, r.filter)
		}
		options := append([]string{"topics=" + strings.Join(topics, "; ")}, p.options...)
		if kind == webhookKind {
			options = append(options, "url=http://"+webhookAddress+"/"+p.name)
		}
		for _, option := range options {
			set = append(set, kind+"."+p.name+"."+option)
		}
	}
	return set
}

// manageConsumer performs a step that names a kind of consumer.
func (w *world) manageConsumer(s step) {
	p := w.plans[s.client()]
	switch verb := s.verb(); {
	case p == nil:
		w.skip("there is no such consumer")
	case verb == "discard":
		w.discard(p, s)
	case (verb == "add" && !p.omitted) || (verb == "remove" && p.omitted):
		w.skip("the configuration would stay the same")
	default:
		p.omitted = verb == "remove"
		switch verb {
		case "rename":
			p.consumer, p.other = p.other, p.consumer
		case "edit":
			p.rules = w.editedRules(p, s)
		}
		nodes := w.brokers[0].nodes
		for _, n := range nodes {
			n.collectDrops() // the counters of a name can vanish with it
		}
		end := w.beginChange(p)
		w.brokers[0].reconfigure(s)
		end()
		for _, n := range nodes {
			n.readCounters()
		}
	}
}

// editedRules replaces the bridge's rule for one first-level topic, or another consumer's filters.
func (w *world) editedRules(p *plan, s step) (edited rules) {
	if p.kind == bridgeKind {
		r := rule{filter: cmp.Or(s.text("filter"), "a/#"), qos: 2}
		i := strings.Index(levels, r.filter[:1])
		r.direction = cmp.Or(s.text("direction"), bridgeRules[i].direction)
		if s.text("qos") != "" {
			r.qos = s.number("qos")
		}
		return slices.Replace(slices.Clone(p.rules), i, i+1, r)
	}
	for filter := range strings.SplitSeq(cmp.Or(s.text("filter"), "#"), ",") {
		edited = append(edited, rule{filter, "out", 1})
	}
	if p.kind == webhookKind && w.setup.has("events") {
		edited = append(edited, rule{eventPrefix + "#", "out", 1})
	}
	return edited
}

// beginChange records that the broker is about to get a plan. Call end once it has been applied.
func (w *world) beginChange(p *plan) (end func()) {
	for _, c := range []*consumer{p.consumer, p.other} {
		if c == p.consumer && !p.omitted {
			c.revise(p.rules, w.now())
		} else if !c.isRemoved() {
			c.removals = append(c.removals, since(w.now()))
		}
	}
	endReset := w.beginReset(p)
	return func() {
		// A handler's change is complete only when Subscribe has succeeded.
		endReset()
		if !p.omitted && p.kind != handlerKind {
			w.confirm(p.consumer)
		}
	}
}

func (w *world) confirm(c *consumer) {
	c.removals.end(w.now())
	if c.latest().done.at == never {
		w.revised++
		c.latest().done, c.latest().serial = w.moment(), w.revised
	}
}

// beginReset records an action that restarts a consumer.
func (w *world) beginReset(p *plan) (end func()) {
	if p.kind == bridgeKind {
		return w.record(&w.bridgeResets)
	}
	return w.record(&w.webhookResets)
}

// discard deletes the session of a consumer. To the oracle, that is a rewind to the present.
func (w *world) discard(p *plan, s step) {
	b, c := w.brokers[0], p.consumer
	if s.has("former") {
		c = p.other
	}
	if c.isRemoved() {
		c.revise(nil, w.now())
	}
	defer w.beginReset(p)()
	r := &rewind{span: since(w.now()), target: c.String(), discards: true}
	a := b.node(s).forward("DELETE", "/client?id="+url.QueryEscape("$bridge/"+c.label()), "")
	r.confirmed = a.err == nil
	if !errors.Is(a.err, errOutOfReach) {
		b.finishRewind(r, 0)
	}
}

// restoreConsumers configures the removed consumers again, so that they deliver their backlogs.
func (w *world) restoreConsumers() {
	b := w.brokers[0]
	for _, c := range w.consumers {
		if last := c.latest(); c.isRemoved() && c.kind != handlerKind && last.rules != nil && !b.clustered &&
			last.done.at != never && !b.disturbed(at(last.done.at)) && w.room() <= 0 {
			overview, err := b.nodes[0].api("GET", "/overview", nil)
			w.must("get the overview", err)
			if !bytes.Contains(overview, []byte("BridgeRemoved")) {
				w.unreported = append(w.unreported, c)
			}
		}
	}
	for _, kind := range kinds {
		if p := w.plans[kind]; p != nil && p.omitted {
			w.perform(step{"add", kind})
		}
	}
	// The former name of a handler fills a small disk, like a client that never returns.
	if p := w.plans[handlerKind]; p != nil && p.other.latest().rules != nil && w.room() > 0 {
		w.perform(step{"discard", handlerKind, "former"})
	}
}
