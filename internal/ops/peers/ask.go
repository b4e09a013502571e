package peers

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
)

const (
	// repeatInterval is how often a request is sent again until it is answered. Apart from making
	// up for a lost frame, a repeat ends a long poll in which RocketMQ has overlooked one.
	repeatInterval = 250 * time.Millisecond
	// maxRateWait is how long a request waits for the rate limit before it fails.
	maxRateWait = 500 * time.Millisecond
)

// Answer is the result of asking one node. Exactly one field is set.
type Answer struct {
	Output  json.RawMessage
	Failure *Failure
}

// Failure says why there is no result from a node.
type Failure struct {
	Cause string `json:"cause"` // a clause in which "it" is the node
	// MayHaveRun is false only if the operation has not run and never will.
	MayHaveRun bool `json:"mayHaveRun,omitempty"`
}

// call is a request that is waiting for answers. Exchange.mu guards its targets.
type call struct {
	id       uint64
	lane     *lane
	request  requestBody
	deadline time.Time
	targets  []target
	finish   context.CancelFunc // ends the wait, even during a slow write
}

// target is one of the nodes that a call asks.
type target struct {
	node     uint64
	instance uint64    // 0 until the request has been addressed to it
	giveUpAt time.Time // moves on while it reports that the operation is running
	answer   Answer
}

func (t *target) isPending() bool { return t.answer.Output == nil && t.answer.Failure == nil }

// Ask runs an operation on other nodes for the operator in ctx, and returns their answers in the
// same order. Each node runs it at most once, and does not begin it after the timeout.
func (e *Exchange) Ask(ctx context.Context, nodes []uint64, operation string, input any) []Answer {
	if len(nodes) == 0 {
		return nil
	}

	c := &call{id: e.lastID.Add(1), lane: e.laneOf(operation)}
	reason := e.prepare(ctx, c, operation, input)
	if reason == "" && !c.lane.admit(ctx, len(nodes)) {
		reason = "there are too many requests for other nodes"
	}

	c.deadline = time.Now().Add(c.lane.timeout)
	for _, node := range nodes {
		c.targets = append(c.targets, target{node: node, giveUpAt: c.deadline})
	}
	if reason == "" {
		reason = e.await(ctx, c)
	}

	answers := make([]Answer, len(nodes))
	for i, t := range c.targets {
		if t.isPending() {
			t.answer.Failure = &Failure{Cause: reason, MayHaveRun: t.instance != 0}
		}
		if t.answer.Failure != nil {
			e.stats.Unanswered.Add(1)
		} else {
			e.stats.Answered.Add(1)
		}
		answers[i] = t.answer
	}
	return answers
}

// prepare fills in the request, or returns the reason why it must not be sent.
func (e *Exchange) prepare(ctx context.Context, c *call, operation string, input any) (reason string) {
	who := operator.CallerOf(ctx)
	encoded, err := json.Marshal(input)
	c.request = requestBody{Operation: operation, Input: encoded, User: who.Name, Role: who.Role, Address: who.From, Via: e.opts.Name}
	if err != nil || len(encoded) > maxInputBytes {
		return "the request is too large to pass on"
	}
	if reason := e.authorize(&c.request); reason != "" {
		return reason
	}
	if err := e.opts.Channel.Err(); err != nil {
		return "it cannot be asked: " + err.Error()
	}
	return ""
}

// await sends the request until all targets have answered or are overdue. It returns the reason
// for the missing answers.
func (e *Exchange) await(ctx context.Context, c *call) (reason string) {
	ctx, cancel := context.WithTimeout(ctx, c.lane.maxTime)
	defer cancel()
	c.finish = cancel

	e.mu.Lock()
	e.calls[c.id] = c
	e.mu.Unlock()
	defer func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		delete(e.calls, c.id)
	}()

	reason = "it did not answer in time"
	var repeatAt time.Time
	for ctx.Err() == nil && e.ctx.Err() == nil {
		e.mu.Lock()
		left := c.timeLeftLocked()
		e.mu.Unlock()
		if left <= 0 {
			break
		}
		if time.Now().Before(repeatAt) {
			syncutil.Sleep(ctx, min(left, time.Until(repeatAt)))
			continue
		}

		// The timeout may interrupt a repeat, which says nothing about the channel.
		err := e.sendRequest(ctx, c, left)
		if err != nil && (repeatAt.IsZero() || !errors.Is(err, context.DeadlineExceeded)) {
			reason = "the request may not have reached it: " + err.Error()
		}
		repeatAt = time.Now().Add(repeatInterval)
	}
	return reason
}

// timeLeftLocked returns how much longer an answer is worth waiting for.
func (c *call) timeLeftLocked() (left time.Duration) {
	for _, t := range c.targets {
		if t.isPending() {
			left = max(left, time.Until(t.giveUpAt))
		}
	}
	return left
}

func (e *Exchange) sendRequest(ctx context.Context, c *call, timeout time.Duration) error {
	c.request.Deadlines = e.address(c)
	if len(c.request.Deadlines) == 0 {
		return nil // A node that has just started may announce itself before the next attempt.
	}

	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return e.send(ctx, c.lane, encodeFrame(header{Kind: kindRequest, From: e.instance, ID: c.id}, &c.request))
}

// address returns the deadline for each instance whose answer is missing.
func (e *Exchange) address(c *call) map[uint64]time.Duration {
	e.mu.Lock()
	defer e.mu.Unlock()

	instances := make(map[uint64]uint64, len(e.peers))
	for instance, p := range e.peers {
		instances[p.node] = instance
	}

	deadlines := map[uint64]time.Duration{}
	for i := range c.targets {
		t := &c.targets[i]
		instance := cmp.Or(t.instance, instances[t.node])
		switch p := e.peers[instance]; {
		case p == nil || !t.isPending():
		case p.closed:
			t.answer.Failure = &Failure{Cause: "it has stopped", MayHaveRun: t.instance != 0}
		default:
			t.instance, deadlines[instance] = instance, p.clock.at(c.deadline)
		}
	}
	return deadlines
}

func (e *Exchange) receiveAnswer(h header, body []byte) bool {
	var a answerBody
	if !decodeBody(h, body, &a) {
		return false
	}

	e.mu.Lock()
	defer e.mu.Unlock()
	c := e.calls[h.ID]
	if c == nil {
		return true
	}
	for i := range c.targets {
		if t := &c.targets[i]; t.instance == h.From && t.isPending() {
			t.answer, t.giveUpAt = Answer(a), time.Now().Add(c.lane.timeout)
		}
	}
	if c.timeLeftLocked() <= 0 {
		c.finish()
	}
	return true
}
