package node

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/access/hook"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
)

// watchACLs loads the ACL files into o, and reloads each one whenever it changes.
func (n *Node) watchACLs(o *session.Options) error {
	byPath := map[string][]string{n.cfg.ACL.File: {""}} // "" stands for Options.Rules
	for name := range o.Listeners {
		path := n.cfg.Listeners.Named[name].ACLFile
		byPath[path] = append(byPath[path], name)
	}
	delete(byPath, "")
	for path, listeners := range byPath {
		if err := n.watchACL(path, o, listeners...); err != nil {
			return err
		}
	}
	return nil
}

// watchACL loads and watches the ACL file of some listeners. It uses o only until the session
// manager exists.
func (n *Node) watchACL(path string, o *session.Options, listeners ...string) error {
	return n.auth.files.AddText(path, n.auth.readerOf(path, aclFiles), func(text []byte) error {
		rules, err := acl.Parse(filepath.Base(path), text)
		if err != nil {
			return err
		}
		n.shareRules(rules, listeners)
		if n.sessions != nil {
			n.sessions.SetRules(rules, listeners...)
			logSuspectLines(n.log, rules.Warnings())
			return nil
		}
		for _, name := range listeners {
			if name == "" {
				o.Rules = rules
			} else {
				o.Listeners[name].Rules = rules
			}
		}
		return nil
	})
}

// ACLUsesClientID reports whether an ACL file has patterns with %c. The path may be empty.
func ACLUsesClientID(path string) bool {
	rules, err := loadACL(path)
	return err != nil || rules.UsesClientID()
}

// ExplainPermissions describes what a client may do with a topic or topic filter, and which rule
// decides each action. An empty user means an anonymous client. If listener is empty and the answer
// depends on the listener, it is given for each one.
func ExplainPermissions(cfg *config.Config, listener, client, user, name string) (lines []string, err error) {
	all := cfg.AllListeners()
	if listener != "" {
		one := cfg.Listener(listener)
		if one == nil {
			return nil, fmt.Errorf("there is no listener %q; the listeners are %s", listener, listenerNames(all))
		}
		all = []*config.Listener{one}
	}
	if !slices.ContainsFunc(all, func(l *config.Listener) bool { return l.ACLFile != all[0].ACLFile }) {
		return explainOn(cfg, all[0], client, user, name)
	}
	for _, l := range all {
		answers, err := explainOn(cfg, l, client, user, name)
		if err != nil {
			return nil, err
		}
		lines = append(lines, "listener "+l.Name+":")
		for _, a := range answers {
			lines = append(lines, "  "+a)
		}
	}
	return lines, nil
}

func listenerNames(all []*config.Listener) string {
	names := make([]string, len(all))
	for i, l := range all {
		names[i] = l.Name
	}
	return strings.Join(names, ", ")
}

func explainOn(cfg *config.Config, l *config.Listener, client, user, name string) ([]string, error) {
	if cfg.Prefixes.Delayed && topic.IsDelayed(name) { // permissions apply to the real topic
		_, inner, err := topic.ParseDelayed(name)
		if err != nil {
			return nil, fmt.Errorf("%q: %w", name, err)
		}
		name = inner
	}
	group, filter, _, err := topic.ParseFilter(name, cfg.Prefixes.Queue)
	if err != nil || !topic.ValidFilter(filter) {
		return nil, fmt.Errorf("%q is not a valid topic or topic filter", name)
	}
	rules, err := loadACL(l.ACLFile)
	if err != nil {
		return nil, err
	}
	if name == session.CaughtUpTopic {
		return []string{"subscribe yes, because this topic needs no permission", "publish   no, the topic is reserved for the server"}, nil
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
	request := &auth.Request{ClientID: client, HasUsername: user != "", Username: user, Listener: l.Name}
	if replayed, isReplay := strings.CutPrefix(name, acl.ReplayPrefix); isReplay && topic.ValidFilter(replayed) {
		d, byRule := permissions.MayReplay(replayed)
		lines := []string{answer("replay", d)}
		if !d.Allowed {
			lines[0] += "; " + permissions.RemedyForReplay(replayed)
		}
		if !d.Allowed || byRule || cfg.HTTP.ACL.URL == "" {
			return lines, nil
		}
		return appendServerReplay(cfg, request, name, lines)
	}

	subscription := topic.JoinShare(group, filter)
	d, only := permissions.MaySubscribe(subscription)
	lines := []string{answer("subscribe", d)}
	if only != nil {
		lines[0] += "; it receives only the topics that it may read"
	} else if group != "" && !permissions.MayJoin(subscription).Allowed {
		lines[0] += "; " + permissions.RemedyForGroup(subscription)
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
	return appendServerDecisions(cfg, request, group, filter, filterOnly, lines)
}

// appendServerReplay appends the decisions of httpAclUrl about the two filters of which a replay
// needs one. name begins with $replay/.
func appendServerReplay(cfg *config.Config, client *auth.Request, name string, lines []string) (_ []string, err error) {
	for _, filter := range []string{"#", name} {
		lines = append(lines, "httpAclUrl, which must allow one of two filters, about "+filter+":")
		lines, err = appendServerDecisions(cfg, client, "", filter, true, lines)
		if err != nil {
			return nil, err
		}
	}
	return lines, nil
}

// appendServerDecisions asks the server at httpAclUrl, if one is configured, and appends its
// decisions to the given lines. If filterOnly is true, the filter is not a valid topic name, so the
// permission to publish is not checked.
func appendServerDecisions(
	cfg *config.Config, client *auth.Request, group, filter string, filterOnly bool, lines []string,
) ([]string, error) {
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
		if (filterOnly && one.action == acl.Publish) || (delivery && !server.ChecksDeliveries()) {
			break
		}
		o, err := server.Authorize(context.Background(),
			&auth.AuthzRequest{Client: client, Action: one.action, Delivery: delivery, Topic: filter, Group: group})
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
