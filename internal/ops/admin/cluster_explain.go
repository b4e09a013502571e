package admin

import (
	"context"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
)

// explainRequest is the question that Explain answers.
type explainRequest struct {
	Topic  string `json:"topic,omitempty"`
	Client string `json:"client,omitempty"`
	// Others holds what the nodes other than the one that runs the checks have seen.
	Others []evidence `json:"others,omitempty"`
}

var (
	opEvidence = remote[explainRequest, evidence]{
		name: "explain.evidence", right: operator.View,
		run: func(a *Admin, _ context.Context, in explainRequest) (evidence, error) {
			return a.newExplainer(in).collectEvidence(), nil
		},
	}
	opExplain = remote[explainRequest, Explanation]{
		name: "explain", right: operator.View,
		run: func(a *Admin, _ context.Context, in explainRequest) (Explanation, error) {
			return *a.newExplainer(in).run(), nil
		},
	}
)

// Explain is Admin.Explain for the whole cluster. Every node reports what it has seen of the topic
// and the client, and one node runs the checks on all of that evidence. That is the node with the
// client's connection, or else this one.
func (c *Cluster) Explain(ctx context.Context, name, client string) (*Explanation, error) {
	// JSON cannot carry invalid UTF-8, and no node accepts it in a topic or a client ID.
	if c.IsStandalone() || name+client == "" || !utf8.ValidString(name) || !utf8.ValidString(client) {
		return c.local.Explain(name, client)
	}

	// The session log can name an owner that is not, or no longer, listed as running.
	nodes := c.members()
	if owner, known := c.ownerOf(client); known && !slices.ContainsFunc(nodes, func(m member) bool { return m.id == owner.id }) {
		nodes = append(nodes, owner)
	}

	question := explainRequest{Topic: name, Client: client}
	answers := opEvidence.ask(ctx, c, nodes, question)
	explainOn := func(i int) (Explanation, error) {
		question.Others = evidenceWithout(answers, i)
		return opExplain.askOne(ctx, c, answers[i].node, question)
	}

	const self = 0 // see Cluster.members
	checker := max(self, slices.IndexFunc(answers, func(a answer[evidence]) bool { return a.value.Connected }))
	out, err := explainOn(checker)
	if err != nil {
		answers[checker].err, checker = err, self
		out, err = explainOn(self)
	}

	out.NodeRef = answers[checker].node.NodeRef
	out.rewrite(question.namer(out.NodeRef))
	_, out.Coverage = cover(len(answers), answers)
	if note := strings.TrimSuffix(out.Coverage.Note, "."); note != "" {
		out.Unknown = strings.TrimPrefix(out.Unknown+". "+note, ". ")
	}
	return &out, err
}

// evidenceWithout returns the evidence of all nodes that have answered, except for one.
func evidenceWithout(answers []answer[evidence], except int) (others []evidence) {
	for i, a := range answers {
		if i != except && a.err == nil {
			a.value.Node = a.node.NodeRef
			others = append(others, a.value)
		}
	}
	return others
}

// namer returns a function that replaces "this node" in a node's findings with its name. Findings
// quote problems and reasons that were written for that node's own log.
func (q *explainRequest) namer(node NodeRef) func(string) string {
	const phrase = "this node"
	var pairs []string
	for _, verbatim := range []string{q.Topic, q.Client} {
		if strings.Contains(verbatim, phrase) {
			pairs = append(pairs, verbatim, verbatim)
		}
	}
	return strings.NewReplacer(append(pairs, phrase, node.describe())...).Replace
}

// rewrite changes every text of the explanation.
func (x *Explanation) rewrite(change func(string) string) {
	x.Cause, x.Remedy, x.Unknown = change(x.Cause), change(x.Remedy), change(x.Unknown)
	for i := range x.Steps {
		x.Steps[i].Text = change(x.Steps[i].Text)
	}
}
