package peers

import (
	"context"
	"encoding/json"
	"errors"
	"runtime/debug"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
)

// rememberFor is how long a node keeps its answer. All repeats of a request have expired by then,
// which is why a request cannot run twice.
const rememberFor = 2 * ActionTimeout

// UnknownOperation is how every release refuses an operation that it lacks, so it must not change.
const UnknownOperation = "it is too old for this request"

// authorize returns the reason why a request must not run, or "". Both nodes call it.
func (e *Exchange) authorize(r *requestBody) (reason string) {
	switch op, known := e.opts.Operations[r.Operation]; {
	case !known:
		return UnknownOperation
	case !r.Role.May(op.Right):
		return "the operator's role does not allow this"
	}
	return ""
}

func (e *Exchange) receiveRequest(h header, body []byte) bool {
	var r requestBody
	if !decodeBody(h, body, &r) {
		return false
	}

	e.mu.Lock()
	defer e.mu.Unlock()
	deadline, isAsked := r.Deadlines[e.instance]
	l, key := e.laneOf(r.Operation), requestKey{h.From, h.ID}
	switch left := deadline - e.clock.now(); {
	case !isAsked || e.ctx.Err() != nil:
	case l.served[key] != nil:
		syncutil.Wake(l.served[key])
	case left <= 0:
		e.stats.Refused.Add(1)
		e.Announce() // With a fresh reading of this clock, a repeat may still be in time.
	case left > rememberFor || len(l.served) >= maxServed:
		// A refusal that is not remembered must not be sent, because a repeat could still run.
		e.stats.Refused.Add(1)
	default:
		repeats := make(chan struct{}, 1)
		l.served[key] = repeats
		e.tasks.Go(func() { e.serve(l, key, &r, repeats) })
	}
	return true
}

// serve runs a request, and responds to its repeats until it can be forgotten.
func (e *Exchange) serve(l *lane, key requestKey, r *requestBody, repeats <-chan struct{}) {
	defer func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		delete(l.served, key)
	}()

	h := header{Kind: kindAnswer, From: e.instance, To: key.instance, ID: key.id}
	result := make(chan []byte, 1)
	go func() { result <- encodeFrame(h, e.run(l, r)) }() // see lane.close

	frame := encodeFrame(h, answerBody{})
	var forget <-chan time.Time
	for {
		select {
		case <-e.ctx.Done():
			return
		case <-forget:
			return
		case <-repeats:
		case frame = <-result:
			forget = time.After(rememberFor)
		}

		ctx, cancel := context.WithTimeout(e.ctx, l.timeout)
		if err := e.send(ctx, l, frame); errors.Is(err, errTooMuchData) && forget != nil {
			// Giving up the answer also bounds the memory of the remembered ones.
			e.stats.Dropped.Add(1)
			frame = encodeFrame(h, answerBody{Failure: &Failure{Cause: "its answer is too large; ask for less", MayHaveRun: true}})
			_ = e.send(ctx, l, frame) // After any failure, the other node repeats its request.
		}
		cancel()
	}
}

func (e *Exchange) run(l *lane, r *requestBody) (answer answerBody) {
	defer e.recoverFrom(r.Operation, &answer)

	const busy = "it is busy with other requests"
	if reason := e.authorize(r); reason != "" {
		return e.refuse(reason)
	}
	if !l.serves.Allow() {
		return e.refuse(busy)
	}

	deadline := r.Deadlines[e.instance]
	select {
	case l.running <- struct{}{}:
		defer func() { <-l.running }()
	case <-e.ctx.Done():
	case <-time.After(deadline - e.clock.now()):
		return e.refuse(busy)
	}
	if e.clock.now() >= deadline || e.ctx.Err() != nil {
		return e.refuse("it could not begin in time")
	}

	who := operator.Caller{Name: r.User, Role: r.Role, From: r.Address, Via: r.Via}
	ctx, cancel := context.WithTimeout(operator.WithCaller(e.ctx, who), l.maxTime)
	defer cancel()
	output, err := e.opts.Operations[r.Operation].Run(ctx, r.Input)
	if err != nil {
		return e.refuse("it does not understand the request")
	}

	e.stats.Served.Add(1)
	encoded, err := json.Marshal(output)
	if err != nil {
		return answerBody{Failure: &Failure{Cause: "it cannot encode its answer: " + err.Error(), MayHaveRun: true}}
	}
	return answerBody{Output: encoded}
}

// recoverFrom confines a panic to its request, as net/http does. Otherwise a question to all nodes
// could crash all of them. It must be deferred.
func (e *Exchange) recoverFrom(operation string, answer *answerBody) {
	cause := recover()
	if cause == nil {
		return
	}

	answer.Failure = &Failure{Cause: "it had an internal error; see its log", MayHaveRun: true}
	e.panicLog.Do(func() {
		e.opts.Log.Error("a request of another node caused a panic", "operation", operation, "err", cause, "stack", string(debug.Stack()))
	})
}

func (e *Exchange) refuse(reason string) answerBody {
	e.stats.Refused.Add(1)
	return answerBody{Failure: &Failure{Cause: reason}}
}
