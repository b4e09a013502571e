package admin

import (
	"cmp"
	"context"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
)

// maxShownRules limits a RuleSet, because a back end's user can have thousands of rules.
const maxShownRules = 100

// Permissions says which topics a client may use.
type Permissions struct {
	// Connected means that these are the rules of a connection, and not a forecast for the next
	// one.
	Connected bool `json:"connected,omitempty"`
	// AnyOf has one element for a connection. For a forecast, it has one for each ACL file that the
	// listeners have, and none if the credentials can bring their own rules.
	AnyOf []RuleSet `json:"anyOf"`
	// Authorizer means that an authorization server is asked too.
	Authorizer bool `json:"authorizer,omitempty"`
}

// RuleSet is a list of rules, of which the first that matches decides. If none does, access is
// denied.
type RuleSet struct {
	Restricted bool   `json:"restricted"` // otherwise there are no rules, and everything is allowed
	Rules      []Rule `json:"rules"`
	Omitted    int    `json:"omitted,omitempty"`
}

// Rule is an acl.Entry without placeholders.
type Rule struct {
	Allow   bool   `json:"allow,omitempty"`
	Publish bool   `json:"publish,omitempty"`
	Read    bool   `json:"read,omitempty"`
	Filter  string `json:"filter,omitempty"` // empty for all topics, including those that begin with $
	Exact   bool   `json:"exact,omitempty"`  // only for a subscription with exactly this filter
	Source  string `json:"source,omitempty"`
}

type permissionsRequest struct {
	Client string `json:"client"`
	User   string `json:"user"`
}

var opPermissions = remote[permissionsRequest, Permissions]{
	name: "client.permissions", right: operator.View,
	run: func(a *Admin, _ context.Context, in permissionsRequest) (Permissions, error) {
		return a.localPermissions(in.Client, in.User), nil
	},
}

// localPermissions returns the rules of the client's connection to this node. If there is none, it
// returns PossiblePermissions.
func (a *Admin) localPermissions(client, user string) Permissions {
	c := a.opts.Sessions.Client(client)
	if c == nil {
		return a.PossiblePermissions(client, user)
	}
	return Permissions{Connected: true, AnyOf: []RuleSet{ruleSetOf(c.Permissions())}, Authorizer: a.opts.Sessions.HasAuthorizer()}
}

// PossiblePermissions returns the rules that a client would get on this node as the given user.
func (a *Admin) PossiblePermissions(client, user string) Permissions {
	p := Permissions{Authorizer: a.opts.Sessions.HasAuthorizer()}
	for _, possible := range a.opts.Sessions.PossiblePermissions(client, user) {
		p.AnyOf = append(p.AnyOf, ruleSetOf(possible))
	}
	slices.SortFunc(p.AnyOf, func(a, b RuleSet) int { return cmp.Compare(a.firstSource(), b.firstSource()) })
	return p
}

// Permissions asks the client's node. If that gives no answer, the result is this node's forecast.
func (c *Cluster) Permissions(ctx context.Context, one *Client) Permissions {
	if owner, known := c.ownerOf(one.ID); known && one.State == Elsewhere && one.Connection != nil {
		if p, err := opPermissions.askOne(ctx, c, owner, permissionsRequest{one.ID, one.User}); err == nil {
			return p
		}
	}
	return c.local.localPermissions(one.ID, one.User)
}

func ruleSetOf(p *acl.Permissions) RuleSet {
	entries, total, restricted := p.Describe(maxShownRules)
	set := RuleSet{Restricted: restricted, Omitted: total - len(entries)}
	for _, e := range entries {
		r := Rule{
			Allow: e.Allow, Publish: e.Actions&acl.Publish != 0, Read: e.Actions&(acl.Read|acl.Consume) != 0,
			Filter: truncate(e.Filter), Exact: e.Exact, Source: truncate(e.Source),
		}
		if r.Filter != e.Filter {
			r.Filter += "…"
		}
		if e.All {
			r.Filter = ""
		}
		set.Rules = append(set.Rules, r)
	}
	return set
}

func (s *RuleSet) firstSource() string {
	if len(s.Rules) == 0 {
		return ""
	}
	return s.Rules[0].Source
}
