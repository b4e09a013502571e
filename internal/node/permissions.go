package node

import (
	"context"
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/access/hook"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
)

// watchACL loads aclFile and reloads it whenever it changes. It returns nil if aclFile is not set.
func (n *Node) watchACL() (*acl.Rules, error) {
	if n.cfg.ACL.File == "" {
		return nil, nil
	}
	var first *acl.Rules
	err := watch(n.auth.files, n.cfg.ACL.File, n.cfg, loadACL, func(rules *acl.Rules) {
		if n.sessions == nil {
			first = rules
		} else {
			n.sessions.SetRules(rules)
		}
	})
	return first, err
}

// ExplainPermissions describes what a client may do with a topic or topic filter, and which rule
// decides each action. An empty user means an anonymous client.
func ExplainPermissions(cfg *config.Config, client, user, name string) ([]string, error) {
	_, filter, _, err := topic.ParseShare(name)
	if err != nil || !topic.ValidFilter(filter) {
		return nil, fmt.Errorf("%q is not a valid topic or topic filter", name)
	}
	rules, err := loadACL(cfg)
	if err != nil {
		return nil, err
	}
	permissions := rules.For(client, user, nil)
	answer := func(what string, d acl.Decision) string {
		yes := "no"
		if d.Allowed {
			yes = "yes"
		}
		switch {
		case d.Source != "":
			return fmt.Sprintf("%-10s%s, %s", what, yes, d.Source)
		case rules == nil:
			return fmt.Sprintf("%-10s%s, because aclFile is not set", what, yes)
		}
		return fmt.Sprintf("%-10s%s, because no rule matches", what, yes)
	}
	d, only := permissions.MaySubscribe(filter)
	lines := []string{answer("subscribe", d)}
	if only != nil {
		lines[0] += "; it receives only the topics that it may read"
	}
	filterOnly := filter != name || topic.HasWildcard(name)
	switch {
	case filterOnly:
	case !session.Publishable(name, cfg.Topics.ClientEvents):
		lines = append(lines, "publish   no, the topic is reserved for the server")
	default:
		lines = append(lines, answer("publish", permissions.MayPublish(name)))
	}
	if !filterOnly {
		lines = append(lines, answer("receive", permissions.MayRead(name)))
	}
	return appendServerDecisions(cfg, &auth.Request{ClientID: client, HasUsername: user != "", Username: user}, filter, filterOnly, lines)
}

// appendServerDecisions asks the server at httpAclUrl, if one is configured, and appends its
// decisions to the given lines. If filterOnly is true, the filter is not a valid topic name, so the
// permission to publish is not checked.
func appendServerDecisions(cfg *config.Config, client *auth.Request, filter string, filterOnly bool, lines []string) ([]string, error) {
	if cfg.HTTP.ACL.URL == "" {
		return lines, nil
	}
	server, err := hook.NewPermissions(hookOptions(cfg, nil))
	if err != nil {
		return nil, err
	}
	defer server.Close()
	for _, one := range []struct {
		what   string
		action acl.Action
	}{{"subscribe", acl.Read}, {"publish", acl.Publish}, {"receive", acl.Read}} {
		delivery := one.what == "receive"
		if filterOnly && one.action == acl.Publish || delivery && !server.ChecksDeliveries() {
			break
		}
		o, err := server.Authorize(context.Background(),
			&auth.AuthzRequest{Client: client, Action: one.action, Delivery: delivery, Topic: filter})
		decision := "no"
		switch {
		case err != nil:
			lines = append(lines, fmt.Sprintf("%-10sno, because the request to httpAclUrl failed: %v", one.what, err))
			continue
		case o.Abstained:
			decision = "as above (no if aclFile is not set)"
		case o.Allowed:
			decision = "yes"
		}
		lines = append(lines, fmt.Sprintf("%-10s%s, according to %s", one.what, decision, server.Name()))
	}
	return lines, nil
}
