package admin

import (
	"context"
	"errors"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
)

// explainRequest is the question that Explain answers.
type explainRequest struct {
	Topic  string `json:"topic,omitempty"`
	Client string `json:"client,omitempty"`
	// User replaces Client if no client of that user is connected.
	User string `json:"user,omitempty"`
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

// Explain diagnoses whether messages on a topic reach a client, and if not, why. If either the
// topic or the client ID is empty, only the other one is checked. It may block on the store.
//
// Many devices choose a random client ID, so the client can also be given by its user. An ID that
// no client has is tried as a user name too.
func (c *Cluster) Explain(ctx context.Context, name, client, user string) (*Explanation, error) {
	switch {
	case client != "" && user != "":
		return nil, &Error{Kind: Invalid, Title: "both a client and a user were given", Hint: "specify only one of them"}
	case user != "":
		return c.explainUser(ctx, name, user, c.findUserClients(ctx, name, user))
	case name+client == "":
		return nil, &Error{Kind: Invalid, Title: "nothing to explain", Hint: "specify a topic, a client ID or a user"}
	}

	out, err := c.explain(ctx, explainRequest{Topic: name, Client: client})
	if err != nil || !out.isAbsent {
		return out, err
	}
	return c.explainAsUser(ctx, name, client, out)
}

// explain has every node report what it has seen of the topic and the client, and one node run the
// checks on all of that evidence. That is the node with the client's connection, or else this one.
func (c *Cluster) explain(ctx context.Context, question explainRequest) (*Explanation, error) {
	// JSON cannot carry invalid UTF-8, and no node accepts it in a topic or a name.
	if c.IsStandalone() || !utf8.ValidString(question.Topic) || !utf8.ValidString(question.Client+question.User) {
		return c.local.newExplainer(question).run(), nil
	}

	// The session log can name an owner that is not, or no longer, listed as running.
	nodes := c.members()
	owner, known := c.ownerOf(question.Client)
	if known && !slices.ContainsFunc(nodes, func(m member) bool { return m.id == owner.id }) {
		nodes = append(nodes, owner)
	}

	answers := opEvidence.ask(ctx, c, nodes, question)
	explainOn := func(i int) (Explanation, error) {
		return opExplain.askOne(ctx, c, answers[i].node, question.withEvidence(answers, i))
	}

	const self = 0 // see Cluster.members
	checker := max(self, slices.IndexFunc(answers, func(a answer[evidence]) bool { return a.value.Connected }))
	out, err := explainOn(checker)
	if err != nil {
		answers[checker].err, checker = err, self
		out, err = explainOn(self)
	}

	out.NodeRef = answers[checker].node.NodeRef
	_, out.Coverage = cover(len(answers), answers)
	if note := strings.TrimSuffix(out.Coverage.Note, "."); note != "" {
		out.Unknown = strings.TrimPrefix(out.Unknown+". "+note, ". ")
	}
	return &out, err
}

var errEvidenceTooLarge = errors.New("its findings did not fit into the request to the client's node")

// withEvidence returns the question for the checker, with the evidence of the other nodes. An
// answer that does not fit gets an error, so that its node is named as not covered.
func (q explainRequest) withEvidence(answers []answer[evidence], checker int) explainRequest {
	room := maxAskedListBytes - jsonSize(q)
	for i, a := range answers {
		if i == checker || a.err != nil {
			continue
		}

		a.value.Node = a.node.NodeRef
		if size := jsonSize(a.value); size <= room || answers[checker].node.self {
			q.Others, room = append(q.Others, a.value), room-size
		} else {
			answers[i].err = errEvidenceTooLarge
		}
	}
	return q
}
