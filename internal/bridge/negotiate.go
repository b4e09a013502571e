package bridge

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/client"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// A bridge offers MQTT 5, then MQTT 3 with tryPrivate, then plain MQTT 3, as far as its settings
// allow. Some brokers refuse an offer by closing the connection or by ignoring it, which is also
// what an outage or a full broker looks like. Such a fallback is only a guess, so the better offer
// is repeated: at once, before any message is sent, and then for as long as the connection lasts.

const (
	// immediateRetries is more than one, because a link that has just returned often fails again.
	immediateRetries = 3
	// maxRecheckInterval is how long a wrong guess can outlast its cause.
	maxRecheckInterval = 5 * time.Minute
)

// offer returns the terms of a first attempt.
func (d *dialer) offer() terms {
	return terms{version: d.config.Version, private: d.config.TryPrivate, maxQoS: 2, retain: d.config.OutgoingRetain}
}

// isBetterThan reports whether t comes before other in the order of the offers.
func (t *terms) isBetterThan(other *terms) bool {
	return t.version > other.version || (t.version == other.version && t.hasNoLocal() && !other.hasNoLocal())
}

// negotiate connects to one address, with the best terms that the broker accepts.
func (d *dialer) negotiate(ctx context.Context, address int) (*remote, error) {
	// A refusal costs only a round trip, so it is not remembered. A guess may cost a timeout, and
	// recheck corrects it.
	t, known := d.known[address]
	if !t.guessed {
		t = d.offer()
	}
	delete(d.known, address)

	// If the last attempt has succeeded, a close or silence is more likely a link failure.
	c, err := d.descend(ctx, address, t, nil, !known)
	if err != nil {
		return nil, err
	}
	if !known {
		c = d.retryOffer(ctx, c)
	}
	d.known[address] = c.terms
	return c, nil
}

// descend tries t and then lower terms, as long as they are better than floor, which may be nil.
func (d *dialer) descend(ctx context.Context, address int, t terms, floor *terms, mayGuess bool) (*remote, error) {
	for {
		c, err := d.connect(ctx, address, t)
		if err == nil {
			return c, nil
		}
		lower, found := d.lower(t, err, mayGuess)
		if !found || ctx.Err() != nil || (floor != nil && !lower.isBetterThan(floor)) {
			return nil, d.explainRefusal(err)
		}
		t = lower
	}
}

// lower returns the terms to try after an attempt with t has failed.
func (d *dialer) lower(t terms, err error, mayGuess bool) (_ terms, found bool) {
	refusal := &client.Refusal{}
	errors.As(err, &refusal)
	code, closed := refusal.Code, mayGuess && errors.Is(err, errNoConnack)

	// Any other code shows that the broker has understood the CONNECT of MQTT 5.
	isVague := code == mqtt.UnspecifiedError || code == mqtt.MalformedPacket || code == mqtt.ProtocolError ||
		code == mqtt.ImplementationSpecific
	mayLackV5 := closed || isVague || errors.Is(err, errMQTT3Connack) || (mayGuess && errors.Is(err, errNoResponse))

	switch refused := code == mqtt.UnsupportedProtocolVersion; {
	case t.version == mqtt.V5 && (refused || (mayLackV5 && d.config.AnyVersion)):
		// A broker may answer in the old format before it has read the CONNECT, if it is busy.
		isCertain := refused || (errors.Is(err, errMQTT3Connack) && code != mqtt.ServerUnavailable)
		t.version, t.guessed, t.fallback = mqtt.V311, !isCertain, err.Error()
	case t.version != mqtt.V5 && t.private && (refused || closed):
		t.private, t.guessed = false, t.guessed || closed
	case code == mqtt.RetainNotSupported && t.retain:
		t.retain = false
	case code == mqtt.QoSNotSupported && t.maxQoS > 0:
		t.maxQoS = 0 // the will has QoS 1
	default:
		return t, false
	}
	return t, true
}

// explainRefusal adds advice to the error of an attempt, if the will may be its cause.
func (d *dialer) explainRefusal(err error) error {
	refusal, refused := errors.AsType[*client.Refusal](err)
	if !refused || d.config.Notifications != NotifyBoth ||
		(refusal.Code != mqtt.NotAuthorized && refusal.Code != mqtt.ImplementationSpecific) {
		return err
	}
	return fmt.Errorf("%w (if the credentials are right, allow the bridge's will on %s there, or set %s)",
		err, d.config.NotificationTopic, d.config.Spelling.Of("notifications=local"))
}

// retryOffer returns the connection to use after c was accepted. If its terms are a guess, the link
// may have returned between two attempts. Now that it works, further attempts show that.
func (d *dialer) retryOffer(ctx context.Context, c *remote) *remote {
	// Nothing keeps c alive in the meantime, and silence must not be awaited a second time.
	ctx, cancel := context.WithTimeout(ctx, min(2*time.Second+immediateRetries*c.connectTime, c.keepAlive))
	defer cancel()
	for i := 0; i < immediateRetries && c.guessed && ctx.Err() == nil; i++ {
		if better, err := d.recheck(ctx, c.address, c.terms); err == nil {
			_ = c.nc.Close()
			better.present = better.present && c.present // c may have created the session
			c = better
		}
	}
	return c
}

// recheck tries the offers that are better than the terms of an open connection. If it succeeds,
// the new connection has taken the remote session over.
func (d *dialer) recheck(ctx context.Context, address int, current terms) (*remote, error) {
	c, err := d.descend(ctx, address, d.offer(), &current, true)
	if err == nil {
		d.known[address] = c.terms
	}
	return c, err
}
