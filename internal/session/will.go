package session

import (
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/will"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// admitWill checks the will of a CONNECT. Not nil: it is refused.
func (c *Client) admitWill(p *mqtt.Connect) *mqtt.Error {
	about := []any{"topic", string(p.Will.Topic)}
	switch {
	case !p.HasWill:
		return nil
	case !c.m.opts.Capabilities.Will || p.Will.Retain && !c.m.opts.Capabilities.Retain:
		return refusedWill(p, append(about, "hint", turnOn))
	case !c.m.printable(string(p.Will.Topic)):
		return &mqtt.Error{Code: mqtt.TopicNameInvalid, Reason: unprintable, Facts: append(about, "key", "allowControlCharacters")}
	case !topic.ValidName(p.Will.Topic) || !c.m.mayPublish(string(p.Will.Topic)):
		return &mqtt.Error{Code: mqtt.TopicNameInvalid, Reason: "the topic of the will is not valid, or its first level is reserved", Facts: about}
	}
	return nil
}

// refusedWill: a server that cannot keep a will refuses the connection instead of forgetting it.
func refusedWill(p *mqtt.Connect, about []any) *mqtt.Error {
	switch {
	case p.Version != mqtt.V5:
		return &mqtt.Error{Code: mqtt.NotAuthorized, Reason: noWills, Facts: about} // 3 would make clients try for ever
	case p.Will.Retain:
		return &mqtt.Error{Code: mqtt.RetainNotSupported, Reason: noRetained, Facts: about} // [MQTT-3.2.2-13]
	}
	return &mqtt.Error{Code: mqtt.ImplementationSpecific, Reason: noWills, Facts: about}
}

// willAtEnd is called at the end of the connection. due is when the will is to be published, in Unix milliseconds, or store.AtOnce; 0: there is none any more. spare: not if
// the client is back by then.
func (c *Client) willAtEnd() (due int64, spare bool) {
	c.mu.Lock()
	w, expiry, stops := c.will, c.expiry, c.ending.Code == mqtt.ServerShuttingDown && c.ending.By == ByServer
	c.mu.Unlock()
	if w == nil || c.authz.judged != nil && c.authz.judged.noWill.Load() || !c.authz.may.Load().MayPublish(w.Topic).Allowed && !c.m.stillWill(c.id, c.principal, w) {
		return 0, false
	}
	delay := time.Duration(will.Delay(w, expiry)) * time.Second
	if spare = stops && c.m.opts.WillGrace > 0; spare {
		delay = max(delay, c.m.opts.WillGrace)
	}
	if delay > 0 {
		return c.m.opts.Now().Add(delay).UnixMilli(), spare
	}
	return store.AtOnce, false
}

// publishEarlierWills returns once no earlier connection of the client has a will that is due.
// A non-nil result refuses the CONNECT.
func (c *Client) publishEarlierWills() *mqtt.Error {
	if !c.m.opts.Capabilities.Will {
		return nil
	}
	if err := c.m.wills.Await(c.id); err != nil {
		return &mqtt.Error{
			Code: mqtt.ServerUnavailable, Reason: "the will of its previous connection could not be stored",
			Facts: []any{"err", err},
		}
	}
	return nil
}

// publishWill starts to publish the will once the end of the connection is durable.
func (c *Client) publishWill() {
	c.mu.Lock()
	w := c.will
	c.mu.Unlock()
	if w != nil {
		c.m.wills.PublishNow(store.PendingWill{Client: c.id, Principal: c.principal, Will: w})
	}
}
