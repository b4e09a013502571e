package session

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// The authorization server (Options.Authorizer) is asked about everything that the rules allow,
// unless the rules that came with the client's credentials have already decided. It is asked at
// each PUBLISH and SUBSCRIBE. At CONNECT, it is asked about the will and the stored subscriptions.
// Allowing a topic filter allows every message that matches it, so deliveries never wait for the
// server (but see authz_deliveries.go). Manager.reauthorizeLoop repeats the requests periodically.
//
// Requests are made on the connection's reader goroutine, so other clients do not wait and the
// client's own messages stay in order.

// remoteAuthz is a client's state for requests to the authorization server.
type remoteAuthz struct {
	client auth.Request
	ctx    context.Context // canceled when the connection ends
	stop   context.CancelFunc
	// when to reauthorize; once the client is live, only reauthorizeLoop uses it
	nextCheck  time.Time
	willDenied atomic.Bool // the last reauthorization denied the will

	reads readChecks // link.mu guards it

	askedAtConnect []auth.AuthzRequest // the requests that authorizeStored already has answers for
}

// maxParallelChecks limits the concurrent requests for one client, and the number of clients that
// are reauthorized or rechecked at a time.
const maxParallelChecks = 8

// initRemote prepares requests to the authorization server, if there is one. It is called after
// authentication.
func (az *authorizer) initRemote(tags string) {
	if az.env.opts.Authorizer == nil {
		return
	}
	ctx, stop := context.WithCancel(context.Background())
	az.remote = &remoteAuthz{
		ctx: ctx, stop: stop, nextCheck: az.env.opts.Now().Add(az.env.opts.ReauthorizeInterval),
		client: *az.authRequest(az.principal, az.principal != ""),
	}
	az.remote.client.Tags = tags
}

// ask sends q to the authorization server. If the server abstains, the request is allowed only if
// ACL rules apply to the client.
func (az *authorizer) ask(ctx context.Context, q *auth.AuthzRequest) (allowed bool, until time.Time, err error) {
	q.Client = &az.remote.client
	if az.phase() < phaseLive {
		connecting := az.remote.client
		connecting.WaitUntil = az.waitUntil()
		if q.Action == acl.Publish { // only the will is checked on the reader goroutine
			connecting.Gone = az.hasGivenUp
		}
		q.Client = &connecting
	}
	o, err := az.env.opts.Authorizer.Authorize(ctx, q)
	if o.Abstained {
		// the server is only asked about requests that the rules allow
		o.Allowed = az.perms.Load().WithDeniedFilters(nil, "") != nil
	}
	return o.Allowed && err == nil, o.Until, err
}

// authzUnavailable returns the error for a failed request to the authorization server.
func authzUnavailable(code mqtt.ReasonCode, err error) *mqtt.Error {
	return &mqtt.Error{
		Code: code, Reason: authorizerUnavailable,
		LogFields: []any{"err", err, "hint", auth.HintOf(err, "restore the server or correct httpAclUrl")},
	}
}

// authorizeWill asks the authorization server about the will in a CONNECT. A non-nil result refuses
// the CONNECT.
func (az *authorizer) authorizeWill(w *mqtt.Will) *mqtt.Error {
	name := az.env.realTopic(string(w.Topic))
	allowed, _, err := az.ask(az.remote.ctx, &auth.AuthzRequest{Action: acl.Publish, Topic: name, QoS: w.QoS, Retain: w.Retain})
	switch {
	case allowed:
		return nil
	case err != nil:
		return authzUnavailable(mqtt.ServerUnavailable, err)
	}
	return &mqtt.Error{
		Code: mqtt.NotAuthorized, Reason: mayNotPublishWill, LogFields: []any{"topic", string(w.Topic), "rule", az.env.authorizerName()},
	}
}

// authorizeSubscribe asks the authorization server about the subscriptions in a SUBSCRIBE. If
// subs[i] is refused, it sets subs[i] to nil and codes[i] to the reason code.
func (az *authorizer) authorizeSubscribe(subs []*subscription, codes []mqtt.ReasonCode) {
	asked := make([]auth.AuthzRequest, len(subs))
	for i, s := range subs {
		if s != nil {
			asked[i] = az.requestFor(s)
		}
	}
	az.conn.Waits()
	refused, err := az.askAll(asked)
	if err != nil {
		az.report(msgSubscriptionRefused, authzUnavailable(mqtt.ImplementationSpecific, err))
	}
	for i, s := range subs {
		switch {
		case s == nil:
		case err != nil:
			subs[i], codes[i] = nil, mqtt.ImplementationSpecific
		case refused[i]:
			subs[i], codes[i] = nil, mqtt.NotAuthorized
			az.reportUnreadable(s.name())
		}
	}
	if err == nil {
		az.applyDecisions(asked, refused, false)
	}
}

func (az *authorizer) reportUnreadable(filter string) {
	az.report(msgSubscriptionRefused, &mqtt.Error{
		Code: mqtt.NotAuthorized, Reason: mayNotRead, LogFields: []any{"filter", filter, "rule", az.env.authorizerName()},
	})
}

// requestFor returns the request that asks whether the client may receive messages on subscription
// s. The request's topic is empty if the rules have already decided.
func (az *authorizer) requestFor(s *subscription) auth.AuthzRequest {
	filter := s.name()
	if s.p2p() {
		filter = p2pFilters(az.id)[0]
	}
	// The answer for a suspended member is needed as soon as a new rule admits it.
	may := az.perms.Load().WithDeniedFilters(nil, "")
	isSuspended := s.share != "" && !may.MayJoin(s.share).Allowed
	if d, _ := may.MaySubscribe(filter); d.FromAuth || (!d.Allowed && !isSuspended) {
		return auth.AuthzRequest{}
	}
	group, filter, _, _ := topic.ParseShare(filter) // SUBSCRIBE has validated it
	return auth.AuthzRequest{Action: acl.Read, Topic: filter, Group: group, QoS: s.QoS}
}

// askAll sends several requests concurrently, skipping those without a topic. The first error
// cancels the rest.
func (az *authorizer) askAll(asked []auth.AuthzRequest) (refused []bool, err error) {
	ctx, stop := context.WithCancel(az.remote.ctx)
	defer stop()
	refused = make([]bool, len(asked))
	var all sync.WaitGroup
	var once sync.Once
	slots := make(chan struct{}, maxParallelChecks)
	for i := range asked {
		if asked[i].Topic == "" {
			continue
		}
		slots <- struct{}{}
		all.Go(func() {
			allowed, _, fault := az.ask(ctx, &asked[i])
			refused[i] = !allowed
			if fault != nil {
				once.Do(func() { err = fault; stop() })
			}
			<-slots
		})
	}
	all.Wait()
	return refused, err
}

// applyDecisions updates the set of denied filters for the client's existing subscriptions, and
// logs new denials. If complete is set, the decisions cover all subscriptions and replace the set.
func (az *authorizer) applyDecisions(asked []auth.AuthzRequest, refused []bool, complete bool) {
	az.mu.Lock()
	may := az.perms.Load()
	before := may.DeniedFilters()
	var now []string
	if !complete {
		now = slices.Clone(before)
	}
	for i := range asked {
		about := []string{topic.JoinShare(asked[i].Group, asked[i].Topic)}
		if both := p2pFilters(az.id); about[0] == both[0] {
			about = both
		}
		now = slices.DeleteFunc(now, func(filter string) bool { return slices.Contains(about, filter) })
		if refused[i] && (complete || az.subs.find(about[0]) != nil || az.subs.held().whyHeld(about[0]) != nil) {
			now = append(now, about...)
		}
	}
	slices.Sort(now)
	if next := may.WithDeniedFilters(now, az.env.authorizerName()); next != may {
		az.setPermissionsLocked(next)
	}
	az.mu.Unlock()
	for _, filter := range now {
		if !slices.Contains(before, filter) {
			az.reportUnreadable(filter)
		}
	}
}

// authorizeStored asks the authorization server about the subscriptions of a resumed session and
// about the client's p2p topics. old is nil for a new session. A non-nil result refuses the
// CONNECT.
func (az *authorizer) authorizeStored(old *store.Session) *mqtt.Error {
	if az.remote == nil {
		return nil
	}
	var asked []auth.AuthzRequest
	if old != nil {
		for sub := range old.Filters() {
			if s := subscriptionOf(sub); !s.p2p() {
				asked = append(asked, az.requestFor(s))
			}
		}
	}
	if az.receivesP2P() {
		s := &subscription{}
		s.Filter, s.QoS = store.P2P, 2
		asked = append(asked, az.requestFor(s))
	}
	if slices.Equal(asked, az.remote.askedAtConnect) {
		return nil
	}
	answered := slices.Clone(asked) // askAll modifies the requests
	refused, err := az.askAll(asked)
	if err != nil {
		return authzUnavailable(mqtt.ServerUnavailable, err)
	}
	az.remote.askedAtConnect = answered
	az.applyDecisions(asked, refused, true)
	return nil
}

// reauthorize asks the authorization server again about a connected client's subscriptions and
// will.
func (az *authorizer) reauthorize(will *store.Will) error {
	az.mu.Lock()
	var asked []auth.AuthzRequest
	for _, s := range slices.Concat(az.subs.all, az.subs.held().requests()) {
		asked = append(asked, az.requestFor(s))
	}
	if len(az.remote.reads.answers) > 0 {
		clear(az.remote.reads.answers)
		az.owner.permissionsChangedLocked(true)
	}
	az.mu.Unlock()
	refused, err := az.askAll(asked)
	if err != nil {
		return err
	}
	az.applyDecisions(asked, refused, true)
	if will != nil && !will.Granted {
		allowed, _, err := az.ask(az.remote.ctx,
			&auth.AuthzRequest{Action: acl.Publish, Topic: az.env.realTopic(will.Topic), QoS: will.QoS, Retain: will.Retain})
		if err != nil {
			return err
		}
		az.remote.willDenied.Store(!allowed)
	}
	az.remote.nextCheck = az.env.opts.Now().Add(az.env.opts.ReauthorizeInterval)
	return nil
}
