package produce

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
)

// ErrPaused means that the process was paused and has not yet caught up with what other nodes did
// in the meantime.
var ErrPaused = errors.New("this process was paused and has not yet caught up with the other nodes")

// failureAction says how to proceed after a send request has failed.
type failureAction int

const (
	actionResend failureAction = iota // retry on the same queue after a delay
	// Split the batch, because one of its messages may be the cause.
	actionSplit
	// Find another queue, because this one no longer accepts messages.
	actionReroute
	actionFail // fail the messages, because the error is permanent
)

// classifyFailure decides how to proceed after a request with n messages has failed with err.
// maybeStored is true if RocketMQ may have stored the messages anyway.
func classifyFailure(err error, n int) (v failureAction, maybeStored bool) {
	outcome, answered := cluster.OutcomeOf(err)
	if !answered {
		return actionResend, !errors.Is(err, remoting.ErrNotSent)
	}
	maybeStored = outcome == remoting.Unexplained || outcome == remoting.MaybeAppended
	switch outcome {
	case remoting.Busy, remoting.Unavailable, remoting.MaybeAppended:
		return actionResend, maybeStored
	case remoting.Forbidden, remoting.NoQueue:
		return actionReroute, maybeStored
	}
	if n > 1 {
		return actionSplit, maybeStored
	}
	return actionFail, maybeStored
}

// IsPermanent reports whether a message was rejected for a reason that retrying cannot fix.
func IsPermanent(err error) bool {
	v, _ := classifyFailure(err, 1)
	return v == actionFail
}

// handleResponse is called when a request completes. It runs on a goroutine of the remoting client,
// or on the goroutine of Append if the client rejects the request immediately.
func (o *Outbox) handleResponse(b *batch, res remoting.SendResult, err error) {
	o.producer.cluster.NoteWrite(o.Log.Broker, res.Status, err)
	if err == nil {
		o.appended(b, &res)
		return
	}
	v, maybeStored := classifyFailure(err, len(b.items))
	if maybeStored {
		if bad := o.markMaybeStored(b); bad != nil {
			v, err = actionFail, bad
		}
	}
	switch v {
	case actionResend:
		o.sendAgain(b, err)
	case actionSplit:
		o.split(b)
	case actionReroute:
		o.producer.cluster.Tasks.Go(func() { o.reroute(b, err) })
	default:
		o.refuse(b, o.permanentError(err))
	}
}

// markMaybeStored marks all messages in b as possibly already stored in the queue.
func (o *Outbox) markMaybeStored(b *batch) error {
	o.mu.Lock()
	after := codec.ResentAfter{Offset: o.acked, Since: b.firstSentAt}
	o.mu.Unlock()
	return b.markResent(after)
}

// markResent flags all items as possibly stored, and adds the resend property to each message so
// that readers can drop duplicates. Messages that already have the property are unchanged.
// ResendOverhead accounts for the added bytes.
func (b *batch) markResent(after codec.ResentAfter) error {
	buf := make([]byte, 0, len(b.buf)-b.from+ResendOverhead*len(b.items))
	ends := make([]int, len(b.items))
	for i := range b.items {
		raw := b.raw(i)
		if b.items[i].MaybeStored {
			buf = append(buf, raw...)
		} else {
			var err error
			buf, err = appendMarked(buf, raw, after)
			if err != nil {
				return err
			}
		}
		ends[i] = len(buf)
	}
	for i := range b.items {
		b.items[i].end, b.items[i].MaybeStored = ends[i], true
	}
	b.buf, b.from = buf, 0
	return nil
}

// appendMarked appends an encoded message to dst, adding the property that marks it as a resend.
func appendMarked(dst, raw []byte, after codec.ResentAfter) ([]byte, error) {
	one, _, err := message.DecodeBatchEntry(raw)
	if err != nil {
		// This would be a bug, because the producer encoded the entry itself.
		return dst, fmt.Errorf("mark a message as resent: %w", err)
	}
	props := make([]byte, 0, len(one.Properties)+ResendOverhead)
	dst, err = message.AppendBatchEntry(dst, one.Flag, one.Body, codec.AppendResentAfter(append(props, one.Properties...), after))
	if err != nil {
		return dst, fmt.Errorf("mark a message as resent: %w", err)
	}
	return dst, nil
}

// sendAgain schedules b to be resent after a backoff. b remains the in-flight batch, so later
// messages cannot overtake it.
//
// If the broker is dead, the batch keeps being resent to the same queue until the deadline of its
// first message (see Producer.Deadline), and all later messages wait. At that point, the messages
// that certainly did not reach the broker move to a queue on another broker and get a new deadline
// (see move.go). The others fail, because they may already be in the original queue.
func (o *Outbox) sendAgain(b *batch, err error) {
	const lower, upper = 20 * time.Millisecond, 500 * time.Millisecond
	delay := min(lower<<min(b.tries, 8), upper)
	b.tries++
	b.err = err
	left := b.items[0].Deadline - o.producer.Elapsed()
	o.mu.Lock()
	o.requested = false // From here on, the messages may move to another outbox.
	if cluster.IsBusy(err) {
		o.limit = max(o.limit/2, minBatchMessages)
	}
	o.mu.Unlock()
	o.producer.RunLater(max(min(delay, left), 0), func() { o.resumeBatch(b) })
}

// resumeBatch continues with b after the backoff, on a goroutine that may block. b is still the
// in-flight batch, but its messages may have moved.
func (o *Outbox) resumeBatch(b *batch) {
	p := o.producer

	// Read the clock only once, so that no message expires without first having had a chance to
	// move.
	now, refusal := p.Elapsed(), o.unavailableError(b.err)
	finished := p.abandoned.Load()
	if finished {
		now, refusal = math.MaxInt64, store.ErrClosed
	}
	o.mu.Lock()
	expired := b.countExpired(now) > 0
	o.mu.Unlock()

	// A busy broker still works, and a paused node has not asked it. The cluster itself fails over
	// a broker that is less durable than required.
	mayBeBrokersFault := expired && !cluster.IsBusy(b.err) && !errors.Is(b.err, ErrPaused) && !errors.Is(b.err, cluster.ErrLessDurable)
	switch br := o.Log.Broker; {
	case finished:
	case mayBeBrokersFault && br.ShouldFailOver():
		p.FailOver(br)
	// A failover skips a batch with a request in flight, and a new route moves nothing by itself.
	case !br.MayWrite() || !o.Log.IsWritable():
		p.moveMessages(o)
	}

	o.mu.Lock()
	o.expireMessagesLocked(now, refusal)
	next := b
	o.requested = len(b.items) > 0
	if !o.requested {
		p.recycleBatch(b)
		o.inFlight = nil
		next = o.takeNextBatchLocked()
	}
	o.mu.Unlock()

	if next != nil {
		o.send(next)
	}
	o.notify(true)
}

// expireMessagesLocked fails the messages whose deadline has passed, starting with the in-flight
// batch and continuing with the next batch whenever one becomes empty. The caller must hold o.mu,
// and no request may be outstanding.
func (o *Outbox) expireMessagesLocked(now time.Duration, err error) {
	for _, b := range append([]*batch{o.inFlight}, o.queue...) {
		expired := b.takeFirst(b.countExpired(now))
		// Successors are stale until notifyOutcome has reported the timeout and moves the cutoff.
		o.producer.cutAfter(expired, time.Now().Add(o.producer.maxPendingTime()))
		o.addOutcomeLocked(outcome{items: expired, err: err, timedOut: true})
		if len(b.items) > 0 {
			break
		}
	}

	// If all messages have expired, no batch is left whose sending would wake the publishers.
	o.wakeWaitersLocked()
}

// split resends b as two halves, which are split again if they fail too. Eventually each message
// gets its own result, and one bad message among n costs about 2 log n requests. This also handles
// brokers whose maxMessageSize is smaller than MaxBatchBytes.
func (o *Outbox) split(b *batch) {
	p := o.producer
	o.mu.Lock()
	halves := []*batch{p.getBatch(o), p.getBatch(o)}
	for i := range b.items {
		half := halves[2*i/len(b.items)]
		e := b.items[i]
		half.firstSentAt = b.firstSentAt
		half.addRaw(&e, b.raw(i))
	}
	o.queue = append(halves, o.queue...)
	p.recycleBatch(b)
	o.inFlight = nil
	next := o.takeNextBatchLocked()
	o.mu.Unlock()
	o.send(next)
}

// refuse fails all messages in b with err, and continues with the next batch.
func (o *Outbox) refuse(b *batch, err error) {
	o.mu.Lock()
	o.addOutcomeLocked(outcome{b: b, items: b.items, err: err})
	o.inFlight, o.requested = nil, false
	next := o.takeNextBatchLocked()
	o.mu.Unlock()
	if next != nil {
		o.send(next)
	}
	o.notify(false)
}

// permanentError returns the error to report for a permanent rejection. It includes the broker's
// remark.
func (o *Outbox) permanentError(err error) error {
	var refused *remoting.ResponseError
	if !errors.As(err, &refused) {
		return fmt.Errorf("send to topic %s on broker %s: %w", o.Log.Name.Topic, o.Log.Name.Broker, err)
	}
	o.producer.cluster.Log.Warn("RocketMQ permanently rejected messages", "topic", o.Log.Name.Topic,
		"broker", o.Log.Name.Broker, "queue", o.Log.Name.ID,
		"code", refused.Code, "remark", refused.Remark)
	switch refused.Outcome() {
	case remoting.TooLarge:
		return fmt.Errorf("topic %s on broker %s: %w (the broker's limit is maxMessageSize): %w",
			o.Log.Name.Topic, o.Log.Name.Broker, err, store.ErrTooLarge)
	case remoting.Forbidden, remoting.NoQueue:
		return fmt.Errorf(
			"topic %s on broker %s does not accept messages; check that it exists, and check its perm, "+
				"its queues and the permissions of the access key: %w",
			o.Log.Name.Topic, o.Log.Name.Broker, err)
	case remoting.MessageRefused:
		return fmt.Errorf("topic %s on broker %s does not accept this kind of message: %w: %w",
			o.Log.Name.Topic, o.Log.Name.Broker, err, store.ErrTopic)
	}
	return fmt.Errorf("topic %s on broker %s rejected a message: %w", o.Log.Name.Topic, o.Log.Name.Broker, err)
}

// unavailableError returns the error for a message that no broker accepted before its deadline.
func (o *Outbox) unavailableError(err error) error {
	if errors.Is(err, ErrPaused) {
		return fmt.Errorf("%w: %w", store.ErrUnavailable, err)
	}
	if errors.Is(err, cluster.ErrLessDurable) {
		return err
	}
	what := "did not respond"
	advice := "check that the broker is running and reachable from this host"
	switch outcome, answered := cluster.OutcomeOf(err); {
	case !answered:
	case remoting.IsTypeUnspecified(err):
		what, advice = "got no messages from the proxy", "check that it is running, and that the topic has message.type=NORMAL"
	case outcome == remoting.Busy:
		what, advice = "was too busy", "add capacity to it, or reduce the publish rate"
	default:
		what, advice = "accepted no messages", "check its disk space, its slaves and its own log"
	}
	return fmt.Errorf("%w: broker %s of topic %s %s for %v; %s: %w",
		store.ErrUnavailable, o.Log.Name.Broker, o.Log.Name.Topic, what, o.producer.opts.QueueFailover, advice, err)
}

// CheckStatus counts and logs a send status other than SEND_OK. It returns an error that wraps
// store.ErrNotDurable if the n messages must not be acknowledged because of it.
func (p *Producer) CheckStatus(q cluster.QueueName, n int, status remoting.SendStatus) error {
	if status != remoting.SendOK {
		p.stats.NotOK.Add(int64(n))
	}
	return p.cluster.StatusError(q, status)
}

// IsStored reports whether a message with the result err is in its queue, at a known position.
func IsStored(err error) bool { return err == nil || errors.Is(err, store.ErrNotDurable) }

// sendNext sends b, the new in-flight batch, after the broker has stored its predecessor. If the
// broker is less durable than required, each request can take seconds and ends in a refusal. The
// messages that have not been sent therefore move or time out, as if their own request had failed.
func (o *Outbox) sendNext(b *batch) {
	err := o.Log.Broker.CheckDurable()
	if err == nil {
		o.send(b)
		return
	}
	b.err = err
	o.mu.Lock()
	o.requested = false
	o.mu.Unlock()
	o.producer.cluster.Tasks.Go(func() { o.resumeBatch(b) })
}
