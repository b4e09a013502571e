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

// errNoMaster says that no route has a master of the queue's broker.
var errNoMaster = fmt.Errorf("no route names a master: %w", remoting.ErrNotSent)

// ErrPaused says that the process was stopped, and does not know yet what other nodes did meanwhile.
var ErrPaused = errors.New("this process was stopped for a while, and has not read yet what other nodes did meanwhile")

// verdict is what to do after a request has failed.
type verdict int

const (
	sendAgain     verdict = iota // to the same queue, a little later
	sendHalves                   // one of several messages may be the reason
	sendElsewhere                // the queue takes no messages any more
	sendNever                    // the reason lasts
)

// judge decides what to do after the error of a request with n messages. unsure: RocketMQ may have appended them.
func judge(err error, n int) (v verdict, unsure bool) {
	outcome, answered := cluster.OutcomeOf(err)
	if !answered {
		return sendAgain, !errors.Is(err, remoting.ErrNotSent)
	}
	unsure = outcome == remoting.Unexplained || outcome == remoting.MaybeAppended
	switch outcome {
	case remoting.Busy, remoting.Unavailable, remoting.MaybeAppended:
		return sendAgain, unsure
	case remoting.Forbidden, remoting.NoQueue:
		return sendElsewhere, unsure
	}
	if n > 1 {
		return sendHalves, unsure
	}
	return sendNever, unsure
}

// IsLasting reports whether a message was refused for a reason that lasts.
func IsLasting(err error) bool {
	v, _ := judge(err, 1)
	return v == sendNever
}

// busy reports whether the broker has too much to do. It is there, so waiting for another one is no better.
func busy(err error) bool {
	outcome, answered := cluster.OutcomeOf(err)
	return answered && outcome == remoting.Busy
}

// answered is called at the end of every request, on a goroutine of the client, or on that of Append if the client
// refuses the request at once.
func (o *Outbox) answered(b *batch, res remoting.SendResult, err error) {
	if err == nil {
		o.appended(b, &res)
		return
	}
	v, unsure := judge(err, len(b.items))
	if unsure {
		if bad := o.markUnsure(b); bad != nil {
			v, err = sendNever, bad
		}
	}
	switch v {
	case sendAgain:
		o.sendAgain(b, err)
	case sendHalves:
		o.split(b)
	case sendElsewhere:
		o.producer.cluster.Tasks.Go(func() { o.reroute(b, err) })
	default:
		o.refuse(b, o.lastingError(err))
	}
}

// markUnsure marks all messages of b as perhaps in the queue already.
func (o *Outbox) markUnsure(b *batch) error {
	o.mu.Lock()
	after := codec.ResentAfter{Offset: o.acked, Since: b.first}
	o.mu.Unlock()
	return b.markResent(after)
}

// markResent marks all items as unsure, and writes into each message that it is sent again. So readers drop the second
// copy. Messages that say so already stay as they are. ResendRoom has room for the added bytes.
func (b *batch) markResent(after codec.ResentAfter) error {
	buf := make([]byte, 0, len(b.buf)-b.from+ResendRoom*len(b.items))
	ends := make([]int, len(b.items))
	for i := range b.items {
		raw := b.raw(i)
		if b.items[i].Unsure {
			buf = append(buf, raw...)
		} else {
			var err error
			if buf, err = appendMarked(buf, raw, after); err != nil {
				return err
			}
		}
		ends[i] = len(buf)
	}
	for i := range b.items {
		b.items[i].end, b.items[i].Unsure = ends[i], true
	}
	b.buf, b.from = buf, 0
	return nil
}

// appendMarked appends an encoded message, with the property that says that it is sent again.
func appendMarked(dst, raw []byte, after codec.ResentAfter) ([]byte, error) {
	one, _, err := message.DecodeBatchEntry(raw)
	if err != nil {
		return dst, fmt.Errorf("a message that is to be sent again: %w", err) // a fault of this program
	}
	props := make([]byte, 0, len(one.Properties)+ResendRoom)
	dst, err = message.AppendBatchEntry(dst, one.Flag, one.Body, codec.AppendResentAfter(append(props, one.Properties...), after))
	if err != nil {
		return dst, fmt.Errorf("a message that is to be sent again: %w", err)
	}
	return dst, nil
}

// sendAgain sends b again after a pause. b stays the batch under way, so nothing overtakes it.
//
// So a publish to a dead broker goes this way: its batch is sent again to the same queue, and all that follows waits, until the first message of it is due
// (Producer.Deadline). Then messages that certainly did not arrive move to a queue of another broker, and have that time again (move.go). The others are refused: they may be in the queue.
func (o *Outbox) sendAgain(b *batch, err error) {
	const least, most = 20 * time.Millisecond, 500 * time.Millisecond
	delay := min(least<<min(b.tries, 8), most)
	b.tries++
	b.err = err
	left := b.items[0].Due - o.producer.Elapsed()
	o.mu.Lock()
	o.requested = false // from here on messages may move
	if busy(err) {
		o.limit = max(o.limit/2, minBatchMessages)
	}
	o.mu.Unlock()
	o.producer.RunLater(max(min(delay, left), 0), func() { o.resumeBatch(b) })
}

// resumeBatch goes on with b after the pause, on a goroutine that may wait. b is still under way, but its messages may
// have moved.
func (o *Outbox) resumeBatch(b *batch) {
	g := o.producer
	now, refusal := g.Elapsed(), o.awayError(b.err) // the time is taken once: messages that are refused below had the chance to move here
	over := g.over.Load()
	if over {
		now, refusal = math.MaxInt64, store.ErrClosed
	}
	o.mu.Lock()
	due := b.countExpired(now) > 0
	o.mu.Unlock()
	switch br := o.Log.Broker; {
	case over:
	case br.HasFailed():
		g.moveMessages(o)
	case due && !busy(b.err) && !errors.Is(b.err, ErrPaused):
		g.GiveUpBroker(br)
	}
	o.mu.Lock()
	o.expireMessagesLocked(now, refusal)
	next := b
	if o.requested = len(b.items) > 0; !o.requested {
		g.recycleBatch(b)
		o.flight = nil
		next = o.takeNextBatchLocked()
	}
	o.mu.Unlock()
	if next != nil {
		o.send(next)
	}
	o.notify(true)
}

// expireMessagesLocked refuses messages that are due: those of the batch under way, and if none is left of it, of the following ones.
// The caller holds mu, and the batch is not with the client.
func (o *Outbox) expireMessagesLocked(now time.Duration, err error) {
	for _, b := range append([]*batch{o.flight}, o.queue...) {
		o.addOutcomeLocked(outcome{items: b.takeFirst(b.countExpired(now)), err: err})
		if len(b.items) > 0 {
			break
		}
	}
	o.wakeWaitersLocked()
}

// split sends b in two halves, and these in halves again if need be. So each message gets its own answer in the end,
// and one bad message among n costs about 2 log n requests. This also serves brokers whose maxMessageSize is below
// MaxBatchBytes.
func (o *Outbox) split(b *batch) {
	g := o.producer
	o.mu.Lock()
	halves := []*batch{g.getBatch(o), g.getBatch(o)}
	for i := range b.items {
		half := halves[2*i/len(b.items)]
		e := b.items[i]
		half.first = b.first
		half.addRaw(&e, b.raw(i))
	}
	o.queue = append(halves, o.queue...)
	g.recycleBatch(b)
	o.flight = nil
	next := o.takeNextBatchLocked()
	o.mu.Unlock()
	o.send(next)
}

// refuse ends b with an error, and goes on with the next batch.
func (o *Outbox) refuse(b *batch, err error) {
	o.mu.Lock()
	o.addOutcomeLocked(outcome{b: b, items: b.items, err: err})
	o.flight, o.requested = nil, false
	next := o.takeNextBatchLocked()
	o.mu.Unlock()
	if next != nil {
		o.send(next)
	}
	o.notify(false)
}

// lastingError returns the error for a refusal that lasts. It quotes the broker.
func (o *Outbox) lastingError(err error) error {
	var refused *remoting.ResponseError
	if !errors.As(err, &refused) {
		return fmt.Errorf("send to topic %s on broker %s: %w", o.Log.Name.Topic, o.Log.Name.Broker, err)
	}
	o.producer.cluster.Log.Warn("RocketMQ refused messages for a reason that lasts", "topic", o.Log.Name.Topic, "broker", o.Log.Name.Broker, "queue", o.Log.Name.ID,
		"code", refused.Code, "remark", refused.Remark)
	switch refused.Outcome() {
	case remoting.TooLarge:
		return fmt.Errorf("topic %s on broker %s: %w (the broker's limit is maxMessageSize): %w", o.Log.Name.Topic, o.Log.Name.Broker, err, store.ErrTooLarge)
	case remoting.Forbidden, remoting.NoQueue:
		return fmt.Errorf("topic %s on broker %s takes no messages; check that it exists, its perm, its queues and the rights of our access key: %w",
			o.Log.Name.Topic, o.Log.Name.Broker, err)
	case remoting.MessageRefused:
		return fmt.Errorf("topic %s on broker %s does not take such messages: %w: %w", o.Log.Name.Topic, o.Log.Name.Broker, err, store.ErrTopic)
	}
	return fmt.Errorf("topic %s on broker %s refused a message: %w", o.Log.Name.Topic, o.Log.Name.Broker, err)
}

// awayError returns the error for a message that no broker took in time.
func (o *Outbox) awayError(err error) error {
	if errors.Is(err, ErrPaused) {
		return fmt.Errorf("%w: %w", store.ErrAway, err)
	}
	what := "did not answer"
	advice := "check that the broker runs and can be reached from here"
	switch outcome, answered := cluster.OutcomeOf(err); {
	case !answered:
	case outcome == remoting.Busy:
		what, advice = "was too busy", "give it more capacity, or publish less"
	default:
		what, advice = "took no messages", "check its disk space, its slaves and its own log"
	}
	return fmt.Errorf("%w: broker %s of topic %s %s for %v; %s: %w",
		store.ErrAway, o.Log.Name.Broker, o.Log.Name.Topic, what, o.producer.opts.QueueFailover, advice, err)
}

// errNotSafe refuses a message that is appended with weaker durability than RequireSendOK demands.
var errNotSafe = errors.New("appended, but not as safe as requireSendOk=true demands")

// isAppended reports whether a refused message is in the queue nevertheless.
func isAppended(err error) bool { return errors.Is(err, errNotSafe) }

// checkStatus counts and logs a status that is not SEND_OK. It returns an error if that refuses the n messages.
func (o *Outbox) checkStatus(n int, res *remoting.SendResult) error {
	var what string
	switch res.Status {
	case remoting.SendOK:
		return nil
	case remoting.FlushDiskTimeout:
		what = "FLUSH_DISK_TIMEOUT: the broker's disk is slow"
	case remoting.SlaveNotAvailable:
		what = "SLAVE_NOT_AVAILABLE: the broker has no slave that keeps up"
	case remoting.FlushSlaveTimeout:
		what = "FLUSH_SLAVE_TIMEOUT: the broker's slave is slow"
	default:
		what = fmt.Sprintf("status %d", res.Status)
	}
	o.producer.stats.NotOK.Add(int64(n))
	o.producer.cluster.Log.Warn("RocketMQ has messages less safe than it should", "topic", o.Log.Name.Topic, "broker", o.Log.Name.Broker, "status", what,
		"refused", o.producer.opts.RequireSendOK)
	if !o.producer.opts.RequireSendOK {
		return nil
	}
	return fmt.Errorf("topic %s on broker %s: %w: %s", o.Log.Name.Topic, o.Log.Name.Broker, errNotSafe, what)
}
