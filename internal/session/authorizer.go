package session

import (
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// A client's permissions are built when it authenticates. Every PUBLISH is checked against them,
// but read access is decided per subscription: Subscription.Only is nil if the client may read
// every topic that matches the filter, so such deliveries need no check.
// rule.go applies these decisions to messages.

// authorizer decides which topics a client may publish to and read. It applies the client's rules
// first, and then asks the authorization server if there is one.
type authorizer struct {
	*link
	subs *subscriptionSet

	perms atomic.Pointer[acl.Permissions] // nil allows everything
	// set during authentication, if there is an Options.Authorizer
	remote *remoteAuthz

	lastPublish rare[publishGrant] // only the reader goroutine uses it
}

// publishGrant caches the last publish that was allowed. It is valid for the same topic until the
// permissions change. If it came from the authorization server, it also expires, and is valid only
// for the same QoS and RETAIN flag.
type publishGrant struct {
	topic          string
	perms          *acl.Permissions
	expires        time.Time
	remote, retain bool
	qos            byte
}

func (g *publishGrant) covers(p *mqtt.Publish, name string, may *acl.Permissions) bool {
	return g.perms == may && g.topic == name && (!g.remote || (g.qos == p.QoS && g.retain == p.Retain && time.Until(g.expires) > 0))
}

// mayAskAbout reports whether authorizePublish may have to wait for the authorization server.
func (az *authorizer) mayAskAbout(p *mqtt.Publish, name string) bool {
	return az.remote != nil && !az.lastPublish.edit().covers(p, name, az.perms.Load())
}

// authorizePublish decides whether the client may publish p to the given topic. An error means that
// the authorization server did not answer. Only the reader goroutine calls it, and it may block.
func (az *authorizer) authorizePublish(p *mqtt.Publish, name string) (acl.Decision, error) {
	may := az.perms.Load()
	if (may == nil && az.remote == nil) || az.lastPublish.edit().covers(p, name, may) {
		return acl.Decision{Allowed: true}, nil
	}
	d := may.MayPublish(name)
	grant := publishGrant{topic: name, perms: may, qos: p.QoS, retain: p.Retain}
	var err error
	if d.Allowed && !d.FromAuth && az.remote != nil {
		az.conn.Waits()
		d, grant.remote = acl.Decision{Source: az.env.authorizerName()}, true
		d.Allowed, grant.expires, err = az.ask(az.remote.ctx,
			&auth.AuthzRequest{Action: acl.Publish, Topic: name, QoS: p.QoS, Retain: p.Retain})
	}
	if d.Allowed {
		*az.lastPublish.edit() = grant
	}
	return d, err
}

// applyRules rebuilds the client's permissions if its listener's rules have changed.
func (az *authorizer) applyRules() {
	az.mu.Lock()
	defer az.mu.Unlock()
	rules, may := az.policy.rules.Load(), az.perms.Load()
	if may.BuiltFrom(rules) {
		return
	}
	az.setPermissionsLocked(rules.For(az.id, az.principal, may.Entries()).WithDeniedFilters(may.DeniedFilters(), az.env.authorizerName()))
}

// setPermissionsLocked replaces the client's permissions and applies them to its existing
// subscriptions.
func (az *authorizer) setPermissionsLocked(next *acl.Permissions) {
	az.perms.Store(next)
	for _, s := range az.subs.all {
		az.limitToReadableLocked(s)
	}
	// a group may be waiting for a member that can read its next message
	az.owner.permissionsChangedLocked(true)
}

// limitToReadableLocked restricts s to the topics that the client may read.
func (az *authorizer) limitToReadableLocked(s *subscription) {
	may := az.perms.Load()
	s.Only = s.readableBy(az.id, may)
	// Only a persistent member is suspended. Any other stays in its group, and declines everything.
	if az.expiry == 0 && s.share != "" && !may.MayJoin(s.share).Allowed {
		s.Only = func(string) bool { return false }
	}
}

// p2pFilters returns the filters that match the topics addressed to the client. See
// topic.Addressee.
func p2pFilters(client string) []string {
	return []string{"+/p2p/" + client + "/#", "/+/p2p/" + client + "/#"}
}

// maySubscribe reports whether the rules let the client read at least one topic that matches
// filter, and join the group if filter has a $share prefix. It logs a denial.
func (az *authorizer) maySubscribe(filter string) bool {
	may := az.perms.Load().WithDeniedFilters(nil, "")
	d, _ := may.MaySubscribe(filter)
	if !d.Allowed {
		about := []any{"filter", filter, "rule", ruleSource(d)}
		if _, _, shared, _ := topic.ParseShare(filter); shared && !may.MayJoin(filter).Allowed {
			about = append(about, "hint", may.RemedyForGroup(filter))
		}
		fault := &mqtt.Error{Code: mqtt.NotAuthorized, Reason: mayNotRead, LogFields: about}
		if d.ByFilter {
			fault = &mqtt.Error{Code: mqtt.NotAuthorized, Reason: "the client may not use this filter or group", LogFields: about}
		}
		az.report(msgSubscriptionRefused, fault)
	}
	return d.Allowed
}

// checkWillPermission returns an error if the client may not publish the will message in its
// CONNECT.
func (az *authorizer) checkWillPermission(p *mqtt.Connect) *mqtt.Error {
	name := az.env.realTopic(string(p.Will.Topic))
	d := az.perms.Load().MayPublish(name)
	switch {
	case d.Allowed && az.remote != nil && !d.FromAuth:
		return az.authorizeWill(&p.Will)
	case d.Allowed:
		return nil
	}
	return &mqtt.Error{Code: mqtt.NotAuthorized, Reason: mayNotPublishWill, LogFields: []any{"topic", name, "rule", ruleSource(d)}}
}
