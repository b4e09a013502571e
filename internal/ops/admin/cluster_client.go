package admin

import (
	"context"
	"errors"
	"unicode/utf8"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
)

// clientRequest is the input of an operation on one client.
type clientRequest struct {
	Client string `json:"client"`
}

var (
	opLocateClient = remote[clientRequest, bool]{
		name: "client.locate", right: operator.View,
		run: func(a *Admin, _ context.Context, in clientRequest) (bool, error) {
			return a.opts.Sessions.Client(in.Client) != nil, nil
		},
	}
	opShowClient = remote[clientRequest, *Client]{
		name: "client.show", right: operator.View,
		run: func(a *Admin, _ context.Context, in clientRequest) (*Client, error) {
			return a.localClient(in.Client)
		},
	}
	opDisconnect = remote[clientRequest, struct{}]{
		name: "client.disconnect", right: operator.Manage,
		run: func(a *Admin, ctx context.Context, in clientRequest) (struct{}, error) {
			err := a.disconnect(in.Client)
			a.audit(ctx, actionDisconnect, aboutClient(in.Client), err)
			return struct{}{}, err
		},
	}
	opEndSession = remote[clientRequest, struct{}]{
		name: "client.delete", right: operator.Manage,
		run: func(a *Admin, ctx context.Context, in clientRequest) (struct{}, error) {
			err := a.awaitEndSession(ctx, in.Client)
			a.audit(ctx, actionEndSession, aboutClient(in.Client), err)
			return struct{}{}, err
		},
	}
)

// followClient calls try for the nodes that may have a client's connection, until it returns true:
// this node, the owner according to the session log, and the node that the search finds. The last
// step is needed because a client can move at any time, and because a clean session gets its
// CONNACK before the log has its record. The result names the nodes that the search has missed.
func (c *Cluster) followClient(ctx context.Context, id string, search *connectionSearch, try func(member) (done bool)) *NodeCoverage {
	// JSON would turn invalid UTF-8 into the ID of a different client.
	if try(c.self()) || c.IsStandalone() || !utf8.ValidString(id) {
		return nil
	}
	if owner, known := c.ownerOf(id); known && try(owner) {
		return nil
	}

	node, gaps := search.find(ctx, c, id)
	if node != nil {
		try(*node)
	}
	return gaps
}

// withGaps adds the result of followClient to an error that says that the client is absent.
func withGaps(err error, gaps *NodeCoverage) error {
	if e, ok := errors.AsType[*Error](err); ok && gaps != nil {
		qualified := *e
		qualified.Detail += ". " + gaps.Note
		return &qualified
	}
	return err
}

// ownerOf returns the other node that a client is connected to, according to the session log.
func (c *Cluster) ownerOf(id string) (owner member, known bool) {
	info, err := c.local.lookUpClient(id)
	if err != nil || info.Node == 0 {
		return member{}, false
	}
	return c.member(info.Node), true
}

// Client returns the details of a client from the node that it is connected to. If a node that may
// have it gives no answer, the result has what the session log knows, and a Coverage.
func (c *Cluster) Client(ctx context.Context, id string) (one *Client, err error) {
	gaps := c.followClient(ctx, id, &c.readSearch, func(node member) bool {
		answers := opShowClient.ask(ctx, c, []member{node}, clientRequest{id})
		got := answers[0]
		if !node.self && got.err != nil && !isAbsent(got.err) {
			if one == nil {
				err = got.err
			} else {
				_, one.Coverage = cover(1, answers)
			}
			return true
		}

		one, err = got.value, got.err
		if one == nil {
			return !isAbsent(err)
		}
		if !node.self && one.State == Online {
			one.State = Elsewhere
		}
		return one.Connection != nil
	})

	if one != nil && gaps != nil {
		one.Coverage = gaps
	}
	return one, withGaps(err, gaps)
}

// Disconnect closes a client's connection to any node, and returns that node.
func (c *Cluster) Disconnect(ctx context.Context, id string) (NodeRef, error) {
	node, err := c.actOnClient(ctx, id, opDisconnect, func() error { return c.local.disconnect(id) })
	c.local.audit(ctx, actionDisconnect, aboutClient(id), err)
	return node, err
}

// EndSession disconnects a client from any node, and deletes its session. It returns the node that
// did so.
func (c *Cluster) EndSession(ctx context.Context, id string) (NodeRef, error) {
	node, err := c.actOnClient(ctx, id, opEndSession, func() error { return c.local.awaitEndSession(ctx, id) })
	c.local.audit(ctx, actionEndSession, aboutClient(id), err)
	return node, err
}

// actOnClient runs an action where the client is connected. here is op without the audit record.
// The action never runs twice, because the next node is tried only after a definite refusal.
func (c *Cluster) actOnClient(ctx context.Context, id string, op remote[clientRequest, struct{}], here func() error) (NodeRef, error) {
	var last member
	var err error
	gaps := c.followClient(ctx, id, &c.actionSearch, func(node member) bool {
		last = node
		if node.self {
			err = here()
		} else {
			_, err = op.askOne(ctx, c, node, clientRequest{id})
		}
		return !isAbsent(err)
	})

	if none, ok := errors.AsType[*noAnswerError](err); ok && !none.mayHaveActed {
		return NodeRef{}, errOnOtherNode(id, last, none.cause)
	}
	if err != nil || c.IsStandalone() {
		return NodeRef{}, withGaps(err, gaps)
	}
	return last.NodeRef, nil
}

// isAbsent reports whether an operation on a client has failed because the node does not have the
// client's connection.
func isAbsent(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && (e.Kind == NotFound || e.Kind == Conflict)
}

// describe names the node in a sentence.
func (r NodeRef) describe() string {
	if r == (NodeRef{}) {
		return "another node"
	}
	return "node " + r.Label()
}

// redirect returns the advice to ask the node directly. Package apiclient relies on its wording.
func (m member) redirect() string {
	if m.console == "" {
		return "send the request to that node"
	}
	return "send the request to that node (" + m.console + ")"
}
