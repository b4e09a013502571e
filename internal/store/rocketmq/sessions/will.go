package sessions

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/pulse"
	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/retained"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/produce"
	"github.com/rocketmqtt/rocketmqtt/internal/store/sessionlog"
)

// willSend tracks a will message until it is stored. The node first claims the will in the session
// log, together with the position at which it will be stored, and then sends it. There are three
// possible outcomes:
//
//   - The message is stored. The will is marked as sent in the session log.
//   - The message is definitely rejected. The claim is released, and any node may retry with
//     another queue.
//   - The outcome is unknown. The will stays claimed.
//
// A will counts as stored even if it is not durable, because nobody gets an acknowledgment for it,
// and its client could not connect otherwise. A delayed message has been acknowledged, so it stays
// claimed until its copy is durable.
//
// A node that retries a claimed will, whether it is this node or another one after this node died,
// first searches for the message at the claimed position. The message has the same key on every
// node, and a retry is marked as a resend, so readers drop the duplicate even if the first attempt
// arrives late (see package logical).
type willSend struct {
	k      *Keeper
	client string
	id     uint64
	topic  string
	// Records the message as retained. It is nil if the message is not retained or the Recorder has
	// already been called.
	retain produce.Recorder
	done   store.Completion
	token  uint64

	seq  *Sequence
	turn turn

	outbox   *produce.Outbox  // the outbox that the message goes to
	claim    sessionlog.Claim // the claim as written to the session log
	isRetry  bool             // whether an earlier attempt may have stored the message
	raw      []byte           // the encoded message, until it enters the outbox
	lmq      bool             // whether the message lists LMQs
	size     int64            // bytes acquired from the producer's budget
	deadline time.Duration    // set before the claim is written; see produce.Producer.Elapsed

	switched     time.Time     // cluster.Queue.LastSwitch when the outbox was chosen
	pausedBefore time.Duration // total time for which this process had been paused before the claim
	lastFence    uint64        // sessionlog.Core.LastFence before the claim
}

// AppendWill sends a will message. It may block on the network to select a queue, or to search for
// the message if the will was claimed before. seq is nil for a message without predecessors, and
// retain is nil unless the message is to be retained.
func (k *Keeper) AppendWill(seq *Sequence, m *store.Message, retain produce.Recorder, done store.Completion, token uint64) {
	if seq == nil {
		seq = new(Sequence)
	}
	w := &willSend{k: k, seq: seq, client: m.Client, id: m.WillID, topic: m.Topic, retain: retain, done: done, token: token}
	if m.Withdrawn {
		w.withdraw()
		return
	}
	if seq.isBroken() {
		w.notify(store.Position{}, nil)
		return
	}
	seq.add(w)
	if err := w.claimWill(m); err != nil {
		w.fail(err)
	}
}

// withdraw removes the will without publishing it. A client's will is claimed first, and stays
// pending if another node is publishing it, so that the client's next CONNECT waits for it.
func (w *willSend) withdraw() {
	log, done := w.k.sessionLog, willCompletion{w: w}
	if store.IsDelayedKey(w.client) {
		log.WithdrawWill(w.client, w.id, done)
		return
	}

	notify := func(err error) { w.notify(store.Position{}, err) }
	claim, _, ok, err := log.WillStatus(w.client, w.id)
	if err != nil || !ok {
		notify(err)
		return
	}
	log.ClaimWill(w.client, w.id, claim, claim, onSuccess(notify, func() {
		if _, mine, _, err := log.WillStatus(w.client, w.id); !mine {
			notify(err)
			return
		}
		log.WillSent(w.client, w.id, done)
	}))
}

func (w *willSend) claimWill(m *store.Message) error {
	log := w.k.sessionLog
	// A will that is found stored gets its retained record without a new claim, so the log would
	// not stop a node whose view is from before a long pause.
	if w.retain != nil {
		if at := log.CaughtUpWith(w.client); !at.IsZero() && pulse.Elapsed(at, w.k.producer.SystemTime()) > retained.MaxRecordAge {
			return fmt.Errorf("%w: this node has yet to catch up with the session log", store.ErrUnavailable)
		}
	}

	before, _, ok, err := log.WillStatus(w.client, w.id)
	if err != nil {
		return err
	}
	if !ok {
		w.seq.decide(w, turnSkip)
		w.notify(store.Position{}, nil) // The will was already published, or is no longer pending.
		return nil
	}
	if before.Since != 0 {
		ctx, cancel := context.WithTimeout(w.k.ctx, w.k.opts.QueueFailover)
		defer cancel()
		find := w.k.findAttempt
		if store.IsDelayedKey(w.client) {
			find = w.k.findDurable
		}
		switch at, found, err := find(ctx, w.topic, codec.WillKey(w.client, w.id), before.At, before.Since); {
		case errors.Is(err, errQueueGone):
		case err != nil:
			return fmt.Errorf("check whether the will of %.200q was already published: %w", w.client, err)
		case found:
			w.seq.decide(w, turnSkip)
			w.recordSent(at, false)
			return nil
		default:
			w.claim = before
		}
	}
	if err := w.encode(m); err != nil {
		return err
	}
	w.deadline, w.pausedBefore, w.lastFence = w.k.producer.Deadline(), w.k.pulse.Stopped(), log.LastFence()
	log.ClaimWill(w.client, w.id, before, w.claim, w)
	return nil
}

// encode selects the queue for the message and encodes it.
func (w *willSend) encode(m *store.Message) error {
	k := w.k
	if len(m.Payload) > k.opts.MaxMessageBytes {
		return fmt.Errorf("will of %.200q: payload of %d bytes, the limit is %d: %w",
			w.client, len(m.Payload), k.opts.MaxMessageBytes, store.ErrTooLarge)
	}
	q, err := k.producer.SelectInOrder(&produce.Item{Topic: w.topic, Origin: m.Origin, Accepted: time.Now()},
		func() (*cluster.Queue, error) { return k.queueForRetry(w.topic, w.claim.At.Queue) })
	if err != nil {
		return err
	}
	w.outbox, w.switched = k.producer.OutboxOf(q), q.LastSwitch()
	w.isRetry = q.Key == w.claim.At.Queue
	if !w.isRetry {
		at := store.Position{Queue: q.Key, Offset: w.outbox.Log.Offsets.Logical(w.outbox.LastAcked())}
		w.claim = sessionlog.Claim{At: at, Since: k.now()}
	}
	return k.producer.Encode(m, codec.WillKey(w.client, w.id), func(out codec.Encoded, _ string) error {
		var after codec.ResentAfter
		if w.isRetry {
			after = codec.ResentAfter{Offset: w.outbox.Log.Offsets.Broker(w.claim.At.Offset), Since: w.claim.Since}
		}
		var err error
		w.raw, err = produce.EncodeEntry(out, w.isRetry, after)
		if err != nil {
			return err
		}
		size := int64(produce.EntrySize(out))
		if err := k.producer.AcquireBytes(size); err != nil {
			return err
		}
		w.lmq, w.size = out.HasLMQs, size
		return nil
	})
}

// Appended implements store.Completion for the claim.
func (w *willSend) Appended(_ uint64, _ store.Position, err error) {
	got, claimedHere, ok, failed := w.k.sessionLog.WillStatus(w.client, w.id)
	err = errors.Join(err, failed)
	switch {
	case err != nil:
		w.fail(err)
	case !ok: // The will has been published or withdrawn.
		w.seq.decide(w, turnSkip)
		w.notify(store.Position{}, nil)
	case !claimedHere || got != w.claim: // Another node is publishing the will.
		w.seq.decide(w, turnBreak)
		w.notify(store.Position{}, nil)
	default:
		w.seq.decide(w, turnSend)
	}
}

// takeTurn sends a claimed message if its sequence allows that, and reports whether it did.
func (w *willSend) takeTurn(mayBeSent bool) bool {
	switch {
	// The claim of a retry stays, because it says where the earlier attempt may be stored.
	case !mayBeSent && w.isRetry:
		w.notify(store.Position{}, nil)
	case !mayBeSent:
		w.k.sessionLog.ReleaseWill(w.client, w.id, w.claim, willCompletion{w: w})
	case w.k.producer.Elapsed() >= w.deadline:
		err := fmt.Errorf("%w: the session log took too long to confirm this node's claim on the will of %.200q",
			store.ErrUnavailable, w.client)
		w.fail(w.k.sessionLog.explainTimeout(w.client, err))
	default:
		w.put()
		return true
	}
	return false
}

// put adds the message to its outbox. It marks the message as already moved, which keeps it in that
// outbox, because a move to another queue would first have to be recorded in the session log.
func (w *willSend) put() {
	raw := w.raw
	w.raw = nil
	w.outbox.PutEncoded(&produce.Item{
		Topic: w.topic, Sender: w, Size: w.size, HasLMQs: w.lmq, Deadline: w.deadline, Moved: true, MaybeStored: w.isRetry,
		Sequence: &w.seq.sent, IsWill: !store.IsDelayedKey(w.client),
	}, raw)
}

// MoveTo implements produce.Sender. It is never called, because put marks the message as already
// moved.
func (w *willSend) MoveTo(*produce.Outbox, *produce.Item, []byte) bool { return false }

// MaybeSentElsewhere implements produce.Sender. If this process was paused or fenced after it
// claimed the will, other nodes may have sent the will themselves.
func (w *willSend) MaybeSentElsewhere() (after codec.ResentAfter, maybeSent bool) {
	if w.pausedBefore == w.k.pulse.Stopped() && w.lastFence == w.k.sessionLog.LastFence() {
		return after, false
	}
	return codec.ResentAfter{Offset: w.outbox.Log.Offsets.Broker(w.claim.At.Offset), Since: w.claim.Since}, true
}

// Ended implements produce.Sender. The caller releases the message's bytes. If maybeStored is true,
// the message may be stored despite err, or may be stored twice.
func (w *willSend) Ended(at store.Position, err error, maybeStored bool) {
	w.size = 0
	switch {
	// The claim has tied this message to a queue that its topic may have left since. Its successor
	// can go to the new queue as soon as this one is marked as sent.
	case err == nil && (w.isRetry || !w.outbox.Log.LastSwitch().Equal(w.switched)):
		w.k.cluster.Tasks.Go(func() {
			syncutil.Sleep(w.k.ctx, produce.SwitchGap)
			w.recordSent(at, maybeStored)
		})
		return
	case err == nil:
		w.recordSent(at, maybeStored)
		return
	case !maybeStored:
		w.k.sessionLog.ReleaseWill(w.client, w.id, w.claim, nil)
	}
	w.fail(err)
}

// recordSent marks the will as sent in the session log, and then notifies the caller. If the will
// is retained, its retained record is written first. The will stays claimed until it is marked as
// sent, so a retry finds the stored message.
func (w *willSend) recordSent(at store.Position, maybeStored bool) {
	if r := w.retain; r != nil {
		w.retain = nil
		r.Write(at, nil, maybeStored, func(err error) {
			w.k.cluster.Tasks.Go(func() {
				if err != nil {
					w.fail(err)
				} else {
					w.recordSent(at, maybeStored)
				}
			})
		})
		return
	}
	w.k.sessionLog.WillSent(w.client, w.id, willCompletion{w, at})
}

// fail completes w with an error. If no node will ever be able to send the message, it also removes
// the pending will.
func (w *willSend) fail(err error) {
	w.k.producer.CountRefusal()
	if store.IsPermanent(err) {
		w.k.sessionLog.WillSent(w.client, w.id, nil)
		w.seq.decide(w, turnSkip)
	} else {
		w.seq.decide(w, turnBreak)
	}
	w.notify(store.Position{}, err)
}

func (w *willSend) releaseBytes() {
	if w.size > 0 {
		w.k.producer.ReleaseBytes(w.size)
		w.size = 0
	}
}

func (w *willSend) notify(at store.Position, err error) {
	w.releaseBytes()
	produce.ForgetRecord(w.retain)
	w.retain = nil
	if w.done != nil {
		w.done.Appended(w.token, at, err)
	}
}

// willCompletion is notified when the session log has recorded that a will was sent or released.
type willCompletion struct {
	w  *willSend
	at store.Position
}

// Appended implements store.Completion.
func (o willCompletion) Appended(_ uint64, _ store.Position, err error) { o.w.notify(o.at, err) }
