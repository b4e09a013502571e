package session

import (
	"cmp"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A session belongs to a user, not to a listener. Its backlog is a position in the log, and each
// message is checked when it is sent. A connection therefore receives only what the rules of its
// own listener allow, wherever the session was created. A will may be published long after its
// connection has ended, so it records its listener.

// Listener holds the settings of one listener. They replace Options.Rules, Options.Binding and
// Limits.TopicAliases for its clients.
type Listener struct {
	Rules            *acl.Rules
	Binding          auth.Binding
	MaxQoS           byte
	TopicAliases     int    // 0 disables aliases
	RequireClientID  bool   // refuse clients that send an empty client ID
	AssignedIDPrefix string // defaults to "auto-"
}

func (o *Options) defaultListener() Listener {
	return Listener{Rules: o.Rules, Binding: o.Binding, MaxQoS: 2, TopicAliases: o.Limits.TopicAliases}
}

// policies holds the policy of each listener by name. The entry for "" applies to all others.
type policies map[string]*clientPolicy

func newPolicies(o *Options) policies {
	all := policies{"": newListenerPolicy(o, "", o.defaultListener())}
	for name, l := range o.Listeners {
		all[name] = newListenerPolicy(o, name, *l)
	}
	return all
}

func (all policies) of(listener string) *clientPolicy { return cmp.Or(all[listener], all[""]) }

// mayPublishWill applies the current rules of the listener that accepted a will. If this node has
// no such listener, the rules of every listener must allow the will.
func (all policies) mayPublishWill(client, principal string, w *store.Will) (d acl.Decision) {
	var own, others []*clientPolicy
	for _, p := range all {
		if p.tag == w.Listener {
			own = append(own, p)
		} else {
			others = append(others, p)
		}
	}
	if own == nil {
		own = others
	}
	for _, p := range own {
		d = p.rules.Load().For(client, principal, nil).MayPublish(w.Topic)
		if !d.Allowed {
			break
		}
	}
	return d
}

// checkConnect refuses a CONNECT that exceeds the limits of the listener.
func (p *clientPolicy) checkConnect(c *mqtt.Connect) *mqtt.Error {
	switch {
	case p.RequireClientID && len(c.ClientID) == 0:
		return &mqtt.Error{
			Code: mqtt.ClientIDNotValid, Reason: "the listener requires a client ID", LogFields: []any{"key", "allowEmptyClientId"},
		}
	case c.HasWill && c.Will.QoS > p.MaxQoS: // [MQTT-3.2.2-12]
		return p.qosTooHigh()
	}
	return nil
}

func (p *clientPolicy) qosTooHigh() *mqtt.Error {
	return &mqtt.Error{
		Code: mqtt.QoSNotSupported, Reason: "the QoS exceeds the listener's maximum", LogFields: []any{"limit", p.MaxQoS, "key", "maxQos"},
	}
}
