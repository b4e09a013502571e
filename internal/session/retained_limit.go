package session

import (
	"errors"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A limit must not leave a stale retained message behind a publish that seems to have succeeded. If
// the publisher can be told, a replacement that does not fit is refused. In all other cases the old
// message is deleted. Subscribers get no empty message for that, because they might act on it.

// applyRetainQuota returns the reason if there is no room to retain msg. If the caller can refuse
// msg and has to, isRefused is true. Otherwise msg is marked as NotRetained, and is still
// delivered.
func (e *env) applyRetainQuota(msg *store.Message, canRefuse bool) (isRefused bool, err error) {
	if !msg.Retain {
		return false, nil
	}
	err = e.opts.Store.RoomToRetain(msg)
	if err == nil {
		return false, nil
	}

	e.largestRetainer.Store(fair.HolderIn(err))
	if canRefuse && msg.QoS > 0 && errors.Is(err, store.ErrReplacement) {
		return true, err
	}
	e.countNotRetained(msg)
	msg.NotRetained = true
	return false, err
}

// applyRetainQuotaWhenDue is applyRetainQuota for a will or a delayed message, which was accepted
// earlier.
func (e *env) applyRetainQuotaWhenDue(msg *store.Message) error {
	_, err := e.applyRetainQuota(msg, false)
	return err
}

// countNotRetained counts msg as a drop for all future subscribers.
func (e *env) countNotRetained(msg *store.Message) {
	e.stats.Dropped.Drop("", &store.Record{Position: noPosition, Topic: msg.Topic, QoS: msg.QoS, Origin: msg.Origin}, drop.NotRetained)
}

// canRefuse reports whether a reason code reaches the publisher. The remote broker has already
// answered the publisher of a bridge's incoming message, and a refusal would block the bridge.
func (in *receiver) canRefuse() bool { return in.version == mqtt.V5 && in.consumer() == nil }

// clearAfterDrop deletes the retained message that p would have replaced, if p is dropped for its
// size without its publisher being told. The client must be allowed to delete that message.
func (in *receiver) clearAfterDrop(p *mqtt.Publish, name string) error {
	e := in.env
	isTold := p.QoS > 0 && in.canRefuse()
	if !p.Retain || isTold || !e.opts.Capabilities.Retain || e.isDelayed(name) || e.checkName(name) != nil {
		return nil
	}

	// The deletion must follow the client's earlier messages, and must not follow its later ones.
	if err := in.flush(); err != nil {
		return err
	}
	in.conn.Waits()
	in.awaitAllAnswers()
	in.mu.Lock()
	isDuplicate := p.QoS == 2 && in.qos2.edit().received.Get(p.PacketID) != nil
	isIgnored := isDuplicate || !in.takesPublishesLocked()
	in.mu.Unlock()
	if isIgnored {
		return nil
	}

	var refusal error
	d, err := in.authz.authorizePublish(p, name)
	if d.Allowed && in.policy.validator != nil {
		refusal, err = in.validate(&auth.Content{Topic: name, QoS: p.QoS, Retain: true})
	}
	switch {
	case err != nil && p.QoS > 0: // MQTT 3 must not get its acknowledgment
		return authzUnavailable(mqtt.ImplementationSpecific, err)
	case err != nil || !d.Allowed || refusal != nil:
		return nil
	}

	m := &store.Message{Topic: name, QoS: 1, Retain: true, Origin: in.origin, Publisher: store.NewPublisher(in.id, in.principal)}
	_, err = store.Await(func(done store.Completion) { e.opts.Store.SetRetained(m, done, 0) })
	if err != nil && p.QoS > 0 && !store.IsPermanent(err) {
		return storeFault(err)
	}
	return nil
}
