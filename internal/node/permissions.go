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

// loadRules reads the rules of aclFile, and has it read again when it changes; nil: there is none.
func (p *Node) loadRules() (*acl.Rules, error) {
	if p.cfg.ACL.File == "" {
		return nil, nil
	}
	var first *acl.Rules
	err := watch(p.logins.files, p.cfg.ACL.File, p.cfg, loadACL, func(rules *acl.Rules) {
		if p.sessions == nil {
			first = rules
		} else {
			p.sessions.SetRules(rules)
		}
	})
	return first, err
}

// ExplainPermissions says what a client of user (empty: nobody has logged in) may do with a topic, or with a topic filter, and which rule says so.
func ExplainPermissions(cfg *config.Config, client, user, name string) ([]string, error) {
	_, filter, _, err := topic.ParseShare(name)
	if err != nil || !topic.ValidFilter(filter) {
		return nil, fmt.Errorf("%q is not a topic or topic filter", name)
	}
	rules, err := loadACL(cfg)
	if err != nil {
		return nil, err
	}
	may := rules.For(client, user, nil)
	answer := func(what string, d acl.Decision) string {
		yes := "no"
		if d.Allowed {
			yes = "yes"
		}
		switch {
		case d.Where != "":
			return fmt.Sprintf("%-10s%s, %s", what, yes, d.Where)
		case rules == nil:
			return fmt.Sprintf("%-10s%s, since aclFile is not set", what, yes)
		}
		return fmt.Sprintf("%-10s%s, since no rule matches", what, yes)
	}
	d, only := may.MaySubscribe(filter)
	lines := []string{answer("subscribe", d)}
	if only != nil {
		lines[0] += "; it gets the topics that it may read"
	}
	whole := filter != name || topic.HasWildcard(name)
	switch {
	case whole:
	case !session.Publishable(name, cfg.Topics.ClientEvents):
		lines = append(lines, "publish   no, the topic is the server's")
	default:
		lines = append(lines, answer("publish", may.MayPublish(name)))
	}
	if !whole {
		lines = append(lines, answer("receive", may.MayRead(name)))
	}
	return askServer(cfg, &auth.Request{ClientID: client, HasUsername: user != "", Username: user}, filter, whole, lines)
}

// askServer adds to lines what the server of httpAclUrl says, if there is one. filterOnly: nobody can publish to it.
func askServer(cfg *config.Config, client *auth.Request, filter string, filterOnly bool, lines []string) ([]string, error) {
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
		o, err := server.Judge(context.Background(), &auth.Question{Client: client, Action: one.action, Delivery: delivery, Topic: filter})
		says := "no"
		switch {
		case err != nil:
			lines = append(lines, fmt.Sprintf("%-10sno, since the server of httpAclUrl cannot be asked: %v", one.what, err))
			continue
		case o.Silent:
			says = "as above, or no without aclFile"
		case o.Allowed:
			says = "yes"
		}
		lines = append(lines, fmt.Sprintf("%-10s%s, says %s", one.what, says, server.Name()))
	}
	return lines, nil
}
