package session

import (
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// What a client may do is put together at its login (Client.may; nil: everything). Publishing is asked for with each message. What it may read is decided with each
// subscription: Only is nil where it may read all topics of the filter, so that such a delivery costs nothing. Whatever comes to a client comes through a subscription, in
// merge, offer or sendRetainedLocked; but for what an earlier connection was sent already, which mayHaveLocked asks for.

// authorizer decides what a client may publish and read, by its rules and then by the authorization
// server, if there is one.
type authorizer struct {
	*link
	subs *subscriptionSet

	may    atomic.Pointer[acl.Permissions] // nil allows everything
	judged *judged                         // nil without Options.Judge; set by authentication

	lastPublish publishGrant // only the reader goroutine uses it
}

// publishGrant caches the last publish that was allowed. It holds for as long as the permissions stay
// the same and, if the authorization server gave it, for the same QoS and RETAIN flag until it expires.
type publishGrant struct {
	topic          string
	may            *acl.Permissions
	expires        time.Time
	remote, retain bool
	qos            byte
}

func (g *publishGrant) covers(p *mqtt.Publish, name string, may *acl.Permissions) bool {
	return g.may == may && g.topic == name && (!g.remote || g.qos == p.QoS && g.retain == p.Retain && time.Until(g.expires) > 0)
}

// authorizePublish decides whether the client may publish p to the topic name. An error means that
// the authorization server did not answer. Only the reader goroutine calls it, and it may block.
func (az *authorizer) authorizePublish(p *mqtt.Publish, name string) (acl.Decision, error) {
	may := az.may.Load()
	if may == nil && az.judged == nil || az.lastPublish.covers(p, name, may) {
		return acl.Decision{Allowed: true}, nil
	}
	d := may.MayPublish(name)
	grant := publishGrant{topic: name, may: may, qos: p.QoS, retain: p.Retain}
	var err error
	if d.Allowed && !d.Own && az.judged != nil {
		az.conn.Waits()
		d, grant.remote = acl.Decision{Where: az.env.judgeName()}, true
		d.Allowed, grant.expires, err = az.ask(az.judged.ctx, &auth.Question{Action: acl.Publish, Topic: name, QoS: p.QoS, Retain: p.Retain})
	}
	if d.Allowed {
		az.lastPublish = grant
	}
	return d, err
}

// followRules makes the client's permissions those of the rules that hold now.
func (az *authorizer) followRules() {
	az.mu.Lock()
	defer az.mu.Unlock()
	rules, may := az.env.rules.Load(), az.may.Load()
	if may.MadeOf(rules) {
		return
	}
	az.permitLocked(rules.For(az.id, az.principal, may.Entries()).Refusing(may.Refused(), az.env.judgeName()))
}

// permitLocked has next say what the client may do, also of what it has subscribed to.
func (az *authorizer) permitLocked(next *acl.Permissions) {
	az.may.Store(next)
	for _, s := range az.subs.byName {
		az.limitToReadableLocked(s)
	}
	az.owner.permissionsChangedLocked() // groups may wait for a member that may read what is next
}

// limitToReadableLocked has s get only what the client may read.
func (az *authorizer) limitToReadableLocked(s *subscription) {
	may := az.may.Load()
	if s.p2p() {
		s.Only = nil
		for _, filter := range az.p2pFilters() {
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
func (az *authorizer) p2pFilters() []string {
	return []string{"+/p2p/" + az.id + "/#", "/+/p2p/" + az.id + "/#"}
}

// maySubscribe reports whether the rules let the client read any topic of filter, and tells the log if not.
func (az *authorizer) maySubscribe(filter string) bool {
	d, _ := az.may.Load().Refusing(nil, "").MaySubscribe(filter)
	if !d.Allowed {
		az.report(subscribeFailed, &mqtt.Error{Code: mqtt.NotAuthorized, Reason: mayNotRead, Facts: []any{"filter", filter, "rule", placeOf(d)}})
	}
	return d.Allowed
}

// permitWill checks the topic of the will in CONNECT. Not nil: it is refused.
func (az *authorizer) permitWill(p *mqtt.Connect) *mqtt.Error {
	if !p.HasWill {
		return nil
	}
	name := string(p.Will.Topic)
	d := az.may.Load().MayPublish(name)
	switch {
	case d.Allowed && az.judged != nil && !d.Own:
		return az.judgeWill(&p.Will)
	case d.Allowed:
		return nil
	}
	return &mqtt.Error{Code: mqtt.NotAuthorized, Reason: mayNotWill, Facts: []any{"topic", name, "rule", placeOf(d)}}
}
