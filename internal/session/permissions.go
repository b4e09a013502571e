package session

import (
	"cmp"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/inflight"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// What a client may do is put together at its login (Client.may; nil: everything). Publishing is asked for with each message. What it may read is decided with each
// subscription: Only is nil where it may read all topics of the filter, so that such a delivery costs nothing. Whatever comes to a client comes through a subscription, in
// merge, offer or sendRetainedLocked; but for what an earlier connection was sent already, which mayHaveLocked asks for.

// SetRules replaces the rules of the file, also for clients that are connected and what they have subscribed to. nil: there is no file.
func (m *Manager) SetRules(rules *acl.Rules) {
	m.rules.Store(rules)
	for _, c := range m.allClients() {
		c.followRules()
	}
}

// followRules makes the client's permissions those of the rules that hold now.
func (c *Client) followRules() {
	c.mu.Lock()
	defer c.mu.Unlock()
	rules, may := c.m.rules.Load(), c.may.Load()
	if may.MadeOf(rules) {
		return
	}
	c.permitLocked(rules.For(c.id, c.principal, may.Entries()).Refusing(may.Refused(), c.m.judgeName()))
}

// permitLocked has next say what the client may do, also of what it has subscribed to.
func (c *Client) permitLocked(next *acl.Permissions) {
	c.may.Store(next)
	for _, s := range c.subs {
		c.limitToReadableLocked(s)
	}
	c.continueDeliveryLocked() // groups may wait for a member that may read what is next
}

// limitToReadableLocked has s get only what the client may read.
func (c *Client) limitToReadableLocked(s *subscription) {
	may := c.may.Load()
	if s.p2p() {
		s.Only = nil
		for _, filter := range c.p2pFilters() {
			if d, only := may.MaySubscribe(filter); !d.Allowed || only != nil {
				s.Only = func(name string) bool { return may.MayRead(name).Allowed }
			}
		}
		return
	}
	d, only := may.MaySubscribe(s.Filter)
	if s.Only = only; !d.Allowed {
		s.Only = func(string) bool { return false }
	}
}

// p2pFilters match the topics that are addressed to the client, see topic.P2P.
func (c *Client) p2pFilters() []string {
	return []string{"+/p2p/" + c.id + "/#", "/+/p2p/" + c.id + "/#"}
}

// maySubscribe reports whether the rules let the client read any topic of filter, and tells the log if not.
func (c *Client) maySubscribe(filter string) bool {
	d, _ := c.may.Load().Refusing(nil, "").MaySubscribe(filter)
	if !d.Allowed {
		c.report(subscribeFailed, &mqtt.Error{Code: mqtt.NotAuthorized, Reason: mayNotRead, Facts: []any{"filter", filter, "rule", placeOf(d)}})
	}
	return d.Allowed
}

// mayPublish reports whether the client may publish to name; if not, d says why. The reading goroutine's.
func (c *Client) mayPublish(name string) (d acl.Decision, ok bool) {
	may := c.may.Load()
	if may == nil || may == c.in.allowedBy && name == c.in.allowed {
		return d, true
	}
	if d = may.MayPublish(name); d.Allowed {
		c.in.allowed, c.in.allowedBy = name, may
	}
	return d, d.Allowed
}

// deny answers a publish that the client has no right to. Below MQTT 5 it can be told by the end of the connection only [MQTT-3.3.5-2 in 3.1.1]; most come back then and
// publish the same again, so they are answered as if it were taken.
func (c *Client) deny(p *mqtt.Publish, name string, d acl.Decision) error {
	c.m.stats.Rejected[RejectedRight].Add(1)
	e := &mqtt.Error{Code: mqtt.NotAuthorized, Reason: mayNotPublish, Facts: []any{"topic", name, "rule", placeOf(d)}}
	code := e.Code
	if c.version != mqtt.V5 {
		if c.m.opts.CloseDenied {
			return e
		}
		code = mqtt.Success
	}
	c.report(publishRefused, e)
	return c.answerPublish(p, code)
}

// placeOf is where a rule stands, for the log.
func placeOf(d acl.Decision) string { return cmp.Or(d.Where, "none matches") }

// permitWill checks the topic of the will in CONNECT. Not nil: it is refused.
func (c *Client) permitWill(p *mqtt.Connect) *mqtt.Error {
	if !p.HasWill {
		return nil
	}
	name := string(p.Will.Topic)
	d := c.may.Load().MayPublish(name)
	switch {
	case d.Allowed && c.judged != nil && !d.Own:
		return c.judgeWill(&p.Will)
	case d.Allowed:
		return nil
	}
	return &mqtt.Error{Code: mqtt.NotAuthorized, Reason: mayNotWill, Facts: []any{"topic", name, "rule", placeOf(d)}}
}

// stillWill reports whether the will of a client may be published now that it is due. What its login allowed at CONNECT holds.
func (m *Manager) stillWill(client, principal string, w *store.Will) bool {
	if w.Granted {
		return true
	}
	d := m.rules.Load().For(client, principal, nil).MayPublish(w.Topic)
	if !d.Allowed {
		m.stats.Rejected[RejectedRight].Add(1)
		m.log.Warn("a will is not published: its client may not publish there any more", "client", client, "user", principal, "topic", w.Topic, "rule", placeOf(d))
	}
	return d.Allowed
}

// mayHaveLocked reports whether the client may get rec, which was meant for it before: through a shared subscription, or, with group empty, its own.
func (c *Client) mayHaveLocked(rec *store.Record, group string) bool {
	may := c.may.Load()
	if may == nil {
		return true
	}
	if s := c.subs[group]; s != nil {
		return s.Only == nil || s.Only(rec.Topic)
	}
	_, ok := c.mergeMatchingLocked(rec)
	return ok || may.MayRead(rec.Topic).Allowed
}

// isWithdrawnLocked reports whether the client has lost the right to b since b was made for it. Then resend ends the delivery.
func (c *Client) isWithdrawnLocked(b *beginning, e *inflight.Entry) bool {
	if b.may == c.may.Load() || c.mayHaveLocked(&b.rec, b.group) {
		return false
	}
	c.out.resend = append(c.out.resend, *e)
	c.m.work.schedule(c)
	return true
}
