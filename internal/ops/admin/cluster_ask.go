package admin

import (
	"context"
	"encoding/json"
	"errors"
	"reflect"
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/peers"
)

// remote declares an operation that can run on any node. It must be listed in remoteOperations.
type remote[In, Out any] struct {
	name  string
	right operator.Right // the same as for the routes that use it
	// run must not ask further nodes. For a request of another node, the caller in its context has
	// Via set.
	run func(*Admin, context.Context, In) (Out, error)
}

type remoteOperation interface {
	addTo(served map[string]peers.Operation, a *Admin)
}

// remoteResult is the result of remote.run on its way between the nodes.
type remoteResult[Out any] struct {
	Value *Out   `json:"value"`
	Err   *Error `json:"error,omitempty"`
}

func (op remote[In, Out]) addTo(served map[string]peers.Operation, a *Admin) {
	served[op.name] = peers.Operation{Right: op.right, Run: func(ctx context.Context, input json.RawMessage) (any, error) {
		var in In
		if err := json.Unmarshal(input, &in); err != nil {
			return nil, err
		}

		var result remoteResult[Out]
		out, err := op.run(a, ctx, in)
		if err == nil {
			result.Value = &out
		} else if !errors.As(err, &result.Err) {
			result.Err = errStoreUnavailable(err)
		}
		return result, nil
	}}
}

// answer is the result of an operation on one node.
type answer[Out any] struct {
	node  member
	value Out
	err   error // from remote.run, or a *noAnswerError
}

// noAnswerError means that a node gave no result. It wraps an Error of the kind Unavailable.
type noAnswerError struct {
	node         member
	cause        string // a clause in which "it" is the node
	mayHaveActed bool   // the operation changes something, and may have run
}

func (e *noAnswerError) Error() string { return e.Unwrap().Error() }

// Unwrap returns the error that the operator sees.
func (e *noAnswerError) Unwrap() error {
	title, advice := "no answer from another node", "try again"
	if e.mayHaveActed {
		title, advice = "the outcome is unknown", "check whether the action has taken effect before you try again"
	}
	return &Error{Kind: Unavailable, Title: title, Detail: e.node.describe() + ": " + e.cause, Hint: advice + ", or " + e.node.redirect()}
}

// ask runs the operation on the nodes, which may include this one, and returns their answers in the
// same order.
func (op remote[In, Out]) ask(ctx context.Context, c *Cluster, nodes []member, in In) []answer[Out] {
	answers := make([]answer[Out], len(nodes))
	var own *answer[Out]
	var asked []*answer[Out]
	var ids []uint64
	for i, m := range nodes {
		answers[i].node = m
		switch {
		case m.self:
			own = &answers[i]
		case m.unreachable != "":
			answers[i].err = &noAnswerError{node: m, cause: m.unreachable}
		default:
			asked, ids = append(asked, &answers[i]), append(ids, m.id)
		}
	}

	var others sync.WaitGroup
	if len(ids) > 0 {
		others.Go(func() {
			for i, raw := range c.exchange.Ask(ctx, ids, op.name, in) {
				asked[i].value, asked[i].err = op.decode(asked[i].node, raw)
			}
		})
	}
	if own != nil {
		own.value, own.err = op.run(c.local, ctx, in)
	}
	others.Wait()
	return answers
}

func (op remote[In, Out]) decode(node member, raw peers.Answer) (out Out, _ error) {
	var result remoteResult[Out]
	failure := raw.Failure
	if failure == nil && (json.Unmarshal(raw.Output, &result) != nil || !result.isValid()) {
		failure = &peers.Failure{Cause: "its answer is malformed", MayHaveRun: true}
	}

	switch {
	case failure != nil:
		return out, &noAnswerError{node, failure.Cause, failure.MayHaveRun && !operator.Viewer.May(op.right)}
	case result.Err != nil:
		return out, result.Err
	case result.Value != nil:
		out = *result.Value
	}
	return out, nil
}

// isValid reports whether r has a value, or an error of a kind that operations return. Only a list
// may be null.
func (r *remoteResult[Out]) isValid() bool {
	if r.Err != nil {
		return r.Err.Kind >= Invalid && r.Err.Kind <= Unavailable
	}
	return r.Value != nil || reflect.TypeFor[Out]().Kind() == reflect.Slice
}

// askOne runs the operation on one node.
func (op remote[In, Out]) askOne(ctx context.Context, c *Cluster, node member, in In) (Out, error) {
	one := op.ask(ctx, c, []member{node}, in)[0]
	return one.value, one.err
}

// gather runs the operation on the selected nodes, and returns the answers that have a value. It
// fails only if there is none.
func (op remote[In, Out]) gather(ctx context.Context, c *Cluster, selector string, in In) ([]answer[Out], *NodeCoverage, error) {
	all := c.members()
	chosen, err := choose(all, selector)
	if err != nil {
		return nil, nil, err
	}

	answers := op.ask(ctx, c, chosen, in)
	values, coverage := cover(len(all), answers)
	switch {
	case len(values) == 0:
		return nil, nil, answers[0].err
	case c.IsStandalone():
		return values, nil, nil
	}
	return values, coverage, nil
}

// cover returns the answers that have a value, and their coverage of total nodes.
func cover[Out any](total int, answers []answer[Out]) (values []answer[Out], _ *NodeCoverage) {
	var covered []NodeRef
	var missing []MissingNode
	for _, a := range answers {
		if a.err == nil {
			values, covered = append(values, a), append(covered, a.node.NodeRef)
			continue
		}

		reason := a.err.Error()
		if none, ok := errors.AsType[*noAnswerError](a.err); ok {
			reason = none.cause
			if none.mayHaveActed {
				reason += ", but may have acted"
			}
		}
		missing = append(missing, MissingNode{NodeRef: a.node.NodeRef, Reason: reason, Console: a.node.console})
	}
	return values, newCoverage(total, covered, missing)
}
