package sessions

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/changelog"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/produce"
)

// willSend is a will on its way into the log:
//
//	claimed in the changelog, with its place -> appended -> sent, in the changelog -> told
//	                                         \-> refused for certain -> released -> told: any node may try again, at another place
//	                                         \-> not known what became of it: it stays claimed
//
// Who tries again, this node or, when it has died, another one, looks for it in that place first. Its key is the same whoever sends it; so when a first copy comes late, the
// second one, which says so, is dropped by whoever reads it (package queuelog).
type willSend struct {
	k      *Keeper
	client string
	id     uint64
	topic  string
	retain produce.Recorder // it is to be retained; nil: not, or its record was handed over
	done   store.Completion
	token  uint64

	box   *produce.Outbox // where it goes
	claim changelog.Claim // as the changelog was told
	again bool            // it may be there from an earlier time
	raw   []byte          // encoded, until it is in the outbox
	lmq   bool            // it names light queues
	size  int64           // taken of the producer's room
	due   time.Duration   // when it is refused, see produce.Producer.Elapsed: counted from before the claim

	stopped time.Duration // for how long this process had been stopped before the claim (pulse)
}

// willKey is the UNIQ_KEY of a will: whoever sends it gives it the same.
func willKey(client string, id uint64) string {
	var b [16]byte
	binary.BigEndian.PutUint64(b[:], xxhash.Sum64String(client))
	binary.BigEndian.PutUint64(b[8:], id)
	return strings.ToUpper(fmt.Sprintf("%x", b))
}

// appendWill sends a will. It may wait for the network, when the will was claimed before and for a place.
func (k *Keeper) appendWill(m *store.Message, retain produce.Recorder, done store.Completion, token uint64) {
	w := &willSend{k: k, client: m.Client, id: m.WillID, topic: m.Topic, retain: retain, done: done, token: token}
	if m.Withdrawn {
		k.changelog.WillSent(w.client, w.id, willOver{w: w})
		return
	}
	if err := w.claimWill(m); err != nil {
		w.fail(err)
	}
}

func (w *willSend) claimWill(m *store.Message) error {
	log := w.k.changelog
	before, _, ok, err := log.Owing(w.client, w.id)
	if err != nil {
		return err
	}
	if !ok {
		w.notify(store.Position{}, nil) // it was published, or is not owed any more
		return nil
	}
	w.claim = changelog.Claim{Since: w.k.now()}
	if w.again = before.Since != 0; w.again {
		at, found, err := w.findSent(before)
		if err != nil {
			return fmt.Errorf("whether the will of %.200q was published before: %w", w.client, err)
		}
		if found {
			w.recordSent(at, false)
			return nil
		}
		w.claim = before
	}
	if err := w.encode(m); err != nil {
		return err
	}
	w.due, w.stopped = w.k.producer.Deadline(), w.k.pulse.Stopped()
	log.ClaimWill(w.client, w.id, before, w.claim, w)
	return nil
}

// findSent looks for the message in the place that was claimed for it.
func (w *willSend) findSent(before changelog.Claim) (at store.Position, found bool, err error) {
	k := w.k
	ctx, cancel := context.WithTimeout(k.ctx, k.opts.QueueFailover)
	defer cancel()
	if k.cluster.FindQueue(before.At.Queue) == nil { // since the start nobody has asked for the topic
		_, _ = k.registry.FindPlace(w.topic) // when that fails, FindKey does
	}
	at, found, err = k.logs.FindKey(ctx, before.At, before.Since, willKey(w.client, w.id))
	if q := k.cluster.FindQueue(before.At.Queue); q != nil {
		w.box = w.k.producer.OutboxOf(q)
	}
	return at, found, err
}

// encode chooses the place of the message, and encodes it.
func (w *willSend) encode(m *store.Message) error {
	k := w.k
	if len(m.Payload) > k.opts.MaxMessageBytes {
		return fmt.Errorf("will of %.200q: payload of %d bytes, the limit is %d: %w", w.client, len(m.Payload), k.opts.MaxMessageBytes, store.ErrTooLarge)
	}
	if !w.again {
		q, err := k.registry.FindPlace(w.topic)
		if err != nil {
			return err
		}
		w.box = k.producer.OutboxOf(q)
		w.claim.At = store.Position{Queue: q.Key, Offset: w.box.Log.Offsets.Logical(w.box.LastAcked())}
	}
	return k.producer.Encode(m, willKey(w.client, w.id), func(out codec.Encoded, _ string) error {
		var after codec.ResentAfter
		if w.again {
			after = codec.ResentAfter{Offset: w.box.Log.Offsets.Broker(w.claim.At.Offset), Since: w.claim.Since}
		}
		var err error
		if w.raw, err = produce.EncodeEntry(out, w.again, after); err != nil {
			return err
		}
		size := int64(produce.EntrySize(out))
		if err := k.producer.TakeRoom(size); err != nil {
			return err
		}
		w.lmq, w.size = out.LightQueues, size
		return nil
	})
}

// Appended implements store.Completion: for the claim.
func (w *willSend) Appended(_ uint64, _ store.Position, err error) {
	got, mine, ok, failed := w.k.changelog.Owing(w.client, w.id)
	switch err = errors.Join(err, failed); {
	case err != nil:
		w.fail(err)
	case !ok || !mine || got != w.claim: // another node does it, or has
		w.giveRoom()
		w.notify(store.Position{}, nil)
	case w.k.producer.Elapsed() >= w.due:
		w.fail(fmt.Errorf("%w: the sessions' changelog took too long to say that the will of %.200q is this node's to publish", store.ErrAway, w.client))
	default:
		w.put()
	}
}

// put adds the message to its outbox. There it stays: that it moved would have to be in the changelog first.
func (w *willSend) put() {
	raw := w.raw
	w.raw = nil
	w.box.PutEncoded(&produce.Item{Topic: w.topic, From: w, Size: w.size, LightQueues: w.lmq, Due: w.due, Moved: true, Unsure: w.again}, raw)
}

// MoveTo implements sender. It is not asked: the item says that it was moved.
func (w *willSend) MoveTo(*produce.Outbox, *produce.Item, []byte) bool { return false }

// Doubt implements sender. If this process was stopped since it claimed the will, others may have taken it for dead and sent the will.
func (w *willSend) Doubt() (after codec.ResentAfter, doubted bool) {
	if w.stopped == w.k.pulse.Stopped() {
		return after, false
	}
	return codec.ResentAfter{Offset: w.box.Log.Offsets.Broker(w.claim.At.Offset), Since: w.claim.Since}, true
}

// Ended is told what became of the message; its room is the caller's to give back. unsure: it may be in the log though err is not nil, or there twice.
func (w *willSend) Ended(at store.Position, err error, unsure bool) {
	w.size = 0
	switch {
	case err == nil:
		w.recordSent(at, unsure)
		return
	case !unsure:
		w.k.changelog.ReleaseWill(w.client, w.id, w.claim, nil)
	}
	w.fail(err)
}

// recordSent says in the changelog that the message is in the log, before anybody is told; when it is to be retained, after that was written down. Until then it is
// claimed, and whoever tries again finds it.
func (w *willSend) recordSent(at store.Position, unsure bool) {
	if r := w.retain; r != nil {
		w.retain = nil
		r.Write(at, nil, unsure, func(err error) {
			w.k.cluster.Tasks.Go(func() {
				if err != nil {
					w.fail(err)
				} else {
					w.recordSent(at, unsure)
				}
			})
		})
		return
	}
	w.k.changelog.WillSent(w.client, w.id, willOver{w, at})
}

// fail ends w without a message. One that no node will ever be able to send is owed no more.
func (w *willSend) fail(err error) {
	w.k.producer.CountRefusal()
	w.giveRoom()
	if errors.Is(err, store.ErrTooLarge) || errors.Is(err, store.ErrTopic) {
		w.k.changelog.WillSent(w.client, w.id, nil)
	}
	w.notify(store.Position{}, err)
}

func (w *willSend) giveRoom() {
	if w.size > 0 {
		w.k.producer.GiveRoom(w.size)
		w.size = 0
	}
}

func (w *willSend) notify(at store.Position, err error) {
	produce.ForgetRecord(w.retain)
	w.retain = nil
	if w.done != nil {
		w.done.Appended(w.token, at, err)
	}
}

// willOver is told when the changelog knows that a will is published.
type willOver struct {
	w  *willSend
	at store.Position
}

// Appended implements store.Completion.
func (o willOver) Appended(_ uint64, _ store.Position, err error) { o.w.notify(o.at, err) }
