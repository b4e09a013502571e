package hook

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/base/redact"
	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// Permissions is an auth.Authorizer that asks an HTTP server what clients may do with topics.
type Permissions struct {
	*client
	opts               Options
	log                *throttle.Logger
	publish, subscribe *endpoint
	resource           *endpoint // nil unless the preset is RabbitMQ's
	wholeFilter        bool      // ${topic} includes the $share prefix
}

// NewPermissions validates the options and returns a Permissions. It sends no request.
func NewPermissions(o Options) (*Permissions, error) {
	log := cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	c, err := newClient(&o, &o.ACL, "httpAclTimeout")
	if err != nil {
		return nil, err
	}
	p := &Permissions{client: c, opts: o, log: throttle.New(log, 10*time.Second, time.Now)}
	p.cacheDenial = true
	preset := presetOf(o.Preset, o.ACL.Answer)
	forAction := func(body, verneHook string) (*endpoint, error) {
		spec := endpointSpec{key: "httpAclUrl", url: o.ACL.URL, body: *cmp.Or(o.ACL.Body, &body), headers: o.ACL.Headers, names: aclNames()}
		if o.Preset == VerneMQ {
			spec.headers = slices.Concat(spec.headers, []string{"vernemq-hook: " + verneHook})
		}
		return newEndpoint(&o, spec, preset.decode)
	}
	p.publish, err = forAction(preset.publish, "auth_on_publish")
	if err != nil {
		return nil, err
	}
	p.subscribe, err = forAction(preset.subscribe, "auth_on_subscribe")
	if err != nil {
		return nil, err
	}
	// A server that gets the group in a field of its own expects the filter without it.
	p.wholeFilter = passesSharePrefix(o.Preset) && !p.subscribe.uses("share_group")
	if o.ResourceURL != "" {
		spec := endpointSpec{"httpResourceUrl", o.ResourceURL, rabbitResource, o.ACL.Headers, append(aclNames(), "resource", "name")}
		p.resource, err = newEndpoint(&o, spec, preset.decode)
		if err != nil {
			return nil, fmt.Errorf("httpResourceUrl: %w", err)
		}
	}
	return p, nil
}

// Name implements auth.Authorizer.
func (p *Permissions) Name() string { return redact.Origin(p.publish.base) }

// ChecksDeliveries reports whether the server expects a request for each topic that a client
// receives. In mosquitto, allowing a subscription does not allow the topics that it matches.
func (p *Permissions) ChecksDeliveries() bool { return p.opts.Preset == GoAuth }

// toRoutingKey converts a topic as RabbitMQ does.
var toRoutingKey = strings.NewReplacer("/", ".", "+", "*")

// Authorize implements auth.Authorizer.
func (p *Permissions) Authorize(ctx context.Context, question *auth.AuthzRequest) (auth.AuthzResult, error) {
	v := clientValues(&p.opts, question.Client)
	q := call{endpoint: p.publish, values: v, group: "user " + question.Client.Username, connect: waitingConnect(question.Client)}
	if question.Client.Username == "" { // or one slow anonymous client would delay all the others
		q.group = addressGroup(question.Client)
	}

	v["action"], v["access"], v["acc"], v["permission"] = "publish", "2", "2", "write"
	if question.Action == acl.Read {
		q.endpoint = p.subscribe
		v["action"], v["access"], v["acc"], v["permission"] = "subscribe", "1", "4", "read"
	}
	if question.Delivery {
		v["acc"] = "1"
	}
	v["topic"], v["routing_key"] = question.Topic, toRoutingKey.Replace(question.Topic)
	v["share_group"] = question.Group
	isSubscription := question.Action == acl.Read && !question.Delivery
	if p.wholeFilter && isSubscription {
		v["topic"] = topic.JoinShare(question.Group, question.Topic)
	}
	v["qos"], v["retain"] = strconv.Itoa(int(question.QoS)), strconv.FormatBool(question.Retain)

	a, err := p.ask(ctx, q)
	if err == nil && a.Decision == Allow && p.resource != nil {
		a, err = p.askResources(ctx, q, question, a)
	}
	if a.Reason != nil {
		p.log.Warn("treating the authorization server's response as a denial", "reason", a.Reason.Error(),
			"client", question.Client.ClientID, "topic", v["topic"], "hint", auth.HintOf(a.Reason, "see docs/guides/hooks.md"))
	}
	return auth.AuthzResult{Allowed: a.Decision == Allow, Abstained: a.Decision == Ignore, Until: a.Until}, err
}

// askResources asks about the exchange and the queue that RabbitMQ would use. It is called after
// the server has allowed the topic, and the last argument is that answer.
func (p *Permissions) askResources(ctx context.Context, q call, question *auth.AuthzRequest, allowed Answer) (Answer, error) {
	type access struct{ resource, name, permission string }
	needed := []access{{"exchange", "amq.topic", q.values["permission"]}}
	if question.Action == acl.Read {
		queue := "mqtt-subscription-" + question.Client.ClientID + "qos" + strconv.Itoa(int(min(question.QoS, 1)))
		needed = append(needed, access{"queue", queue, "configure"}, access{"queue", queue, "write"}, access{"queue", queue, "read"})
	}

	q.endpoint = p.resource
	for _, n := range needed {
		q.values["resource"], q.values["name"], q.values["permission"] = n.resource, n.name, n.permission
		a, err := p.ask(ctx, q)
		if err != nil || a.Decision != Allow {
			return a, err
		}
		// All topics share these answers, so they may have been cached long before the topic's.
		if a.Until.Before(allowed.Until) {
			allowed.Until = a.Until
		}
	}
	return allowed, nil
}
