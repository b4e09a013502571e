package sessions

import (
	"errors"
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/registry"
	"github.com/rocketmqtt/rocketmqtt/internal/store/sessionlog"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// A delayed message is one record in the session log. If it comes from a will, or from a QoS 2
// PUBLISH of a persistent session, the publisher's session must change as well, and no record can
// change two keys. Such a message is stored in three steps:
//
//  1. A claim or an intent in the publisher's session fixes the message's key.
//  2. The message is stored, unless an earlier attempt has stored it.
//  3. The will is marked as sent, or the packet ID as received.
//
// A retry on any node finds the same key, so it cannot store a second copy. The key stays in use
// until the last step, even if the message is published before (store.Delayed.Awaited).

// Delay implements store.Delays. It may block on the network to look up the message's topic.
func (k *Keeper) Delay(d *store.Delayed, done store.Completion, token uint64) {
	notify := func(err error) { waiter{done, token}.notify(store.Position{Offset: -1}, err) }
	err := k.checkSendable(&d.Message)
	var key string
	if err == nil {
		key, err = k.sessionLog.NewDelayedKey(d)
	}
	switch {
	case err != nil:
		notify(err)
	case d.Message.Client == "":
		k.sessionLog.Change(view.DelayedChange(key, d), k.onceDurable(key, notify), 0)
	case d.Message.Will:
		k.delayWill(cloneDelayed(d), notify)
	default:
		k.delayQoS2(key, cloneDelayed(d), notify)
	}
}

// checkSendable returns an error if m could not be sent when it is due, so that its publisher
// learns of that now.
func (k *Keeper) checkSendable(m *store.Message) error {
	if len(m.Payload) > k.opts.MaxMessageBytes {
		return fmt.Errorf("publish to %.200q: payload of %d bytes, the limit is %d: %w",
			m.Topic, len(m.Payload), k.opts.MaxMessageBytes, store.ErrTooLarge)
	}
	if _, err := k.registry.SelectQueue(m.Topic); errors.Is(err, store.ErrTopic) || errors.Is(err, registry.ErrUndecided) {
		return err
	}
	return k.producer.Encode(m, codec.WillKey("", 0), func(codec.Encoded, string) error { return nil })
}

func cloneDelayed(d *store.Delayed) *store.Delayed {
	c := *d
	c.Message.Payload, c.Message.Forward = append([]byte(nil), d.Message.Payload...), append([]byte(nil), d.Message.Forward...)
	return &c
}

// delayQoS2 stores a QoS 2 message of a persistent session.
func (k *Keeper) delayQoS2(key string, d *store.Delayed, notify func(error)) {
	log, m := k.sessionLog, &d.Message
	// The complement keeps an undelayed message with the same content from matching the intent.
	intent := store.Intent{PacketID: m.PacketID, Key: key, Sum: ^sumOf(m)}
	// A message that is stored but not durable keeps its intent, so that a resend finds it.
	confirm := k.onceDurable(key, onSuccess(notify, func() {
		log.Change(&store.Change{Kind: store.Fulfilled, Client: m.Client, PacketID: m.PacketID}, store.ErrorFunc(notify), 0)
	}))
	switch pending, received, err := log.IncomingState(m.Client, m.PacketID); {
	// An earlier connection's attempt has ended since this connection loaded the session.
	case err != nil || received:
		notify(err)
	case pending.Sum == intent.Sum && store.IsDelayedKey(pending.Key):
		k.putDelayedOnce(pending.Key, d, confirm)
	default:
		log.Change(&store.Change{Kind: store.Receive, Client: m.Client, Intent: intent}, onSuccess(notify, func() {
			k.putDelayedOnce(key, d, func(err error) {
				if err != nil { // a later message with this packet ID must not inherit the due time
					log.Change(&store.Change{Kind: store.Refused, Client: m.Client, PacketID: m.PacketID}, nil, 0)
				}
				confirm(err)
			})
		}), 0)
	}
}

// delayWill turns a will into a delayed message. Its claim names no queue, and has the due time in
// place of an offset.
func (k *Keeper) delayWill(d *store.Delayed, notify func(error)) {
	log, client, id := k.sessionLog, d.Message.Client, d.Message.WillID
	before, _, ok, err := log.WillStatus(client, id)
	if err != nil || !ok {
		notify(err)
		return
	}
	claim := sessionlog.Claim{At: store.Position{Offset: d.Due}, Since: k.now()}
	if before.Since != 0 && before.At.Queue == 0 {
		claim = before
	}
	d.Due, d.Sequence = claim.At.Offset, id
	log.ClaimWill(client, id, before, claim, onSuccess(notify, func() {
		got, mine, ok, err := log.WillStatus(client, id)
		if err != nil || !ok || !mine || got != claim { // without an error, another node has won
			notify(err)
			return
		}
		key, err := log.NewDelayedKey(d)
		if err != nil {
			notify(err)
			return
		}
		k.putDelayedOnce(key, d, onSuccess(notify, func() { log.WillSent(client, id, store.ErrorFunc(notify)) }))
	}))
}

// putDelayedOnce stores d unless its key exists. If two attempts race, the second record cannot
// revive a published message, because a key never gets the same will back (head.lastMovedWill).
func (k *Keeper) putDelayedOnce(key string, d *store.Delayed, done store.ErrorFunc) {
	if stored, err := k.sessionLog.LoadDelayed(key); err != nil || stored != nil {
		done(err)
		return
	}
	k.sessionLog.Change(view.DelayedChange(key, d), done, 0)
}

// onceDurable returns the completion for the record of a delayed message. It counts and logs a send
// status other than SEND_OK. With RequireSendOK, it also makes done wait for that status.
func (k *Keeper) onceDurable(key string, done store.ErrorFunc) store.ErrorFunc {
	return onSuccess(done, func() {
		q := k.sessionLog.queues[sessionlog.QueueOf(key, len(k.sessionLog.queues))]
		q.Writer.AwaitStatus(func(status remoting.SendStatus, err error) {
			if err != nil {
				err = fmt.Errorf("%w: broker %s did not confirm the delayed message: %w",
					store.ErrUnavailable, q.Current().Name.Broker, err)
			} else {
				err = k.producer.CheckStatus(q.Current().Name, 1, status)
			}
			if k.opts.RequireSendOK {
				k.cluster.Tasks.Go(func() { done(err) })
			}
		})
		if !k.opts.RequireSendOK {
			done(nil)
		}
	})
}

// onSuccess returns a completion that calls next, or passes its error to fail.
func onSuccess(fail func(error), next func()) store.ErrorFunc {
	return func(err error) {
		if err != nil {
			fail(err)
			return
		}
		next()
	}
}

// LoadDelayed implements store.Delays.
func (k *Keeper) LoadDelayed(key string) (*store.Delayed, error) {
	return k.sessionLog.LoadDelayed(key)
}

// EachDelayed implements store.Delays.
func (k *Keeper) EachDelayed(q store.DelayedQuery, visit func(*store.Delayed) bool) error {
	return k.sessionLog.EachDelayed(q, visit)
}

// CountDelayed implements store.Delays.
func (k *Keeper) CountDelayed() (messages, bytes int64) { return k.sessionLog.CountDelayed() }

// TakeEarliest implements store.Delays.
func (k *Keeper) TakeEarliest() int64 { return k.sessionLog.TakeEarliest() }

// OwnsPartition implements store.Delays.
func (k *Keeper) OwnsPartition(n int) bool { return k.sessionLog.OwnsPartition(n) }
