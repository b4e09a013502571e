package acl

import "github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"

// Rules is a parsed ACL file. It is immutable. A nil *Rules means that there is no file.
type Rules struct {
	users    map[string]*section // by user name; "" is for anonymous clients
	patterns []rule              // apply to all clients; denies come first
	count    int
	warnings []string
	// a line grants a group, so joining any group needs a grant
	grantsGroups bool
	// the first deny line in the section of a user, or empty
	userDeny string
}

// Warnings describes the first few lines that are valid but probably do not do what their author
// meant. None of them gives a client more access than was meant.
func (r *Rules) Warnings() []string { return r.warnings }

// FirstUserDeny returns the file and line of the first deny line that applies only to an
// authenticated user, or "" if there is none.
func (r *Rules) FirstUserDeny() string { return r.userDeny }

// Len returns the number of rules.
func (r *Rules) Len() int { return r.count }

// CountUsers returns the number of users that have a section. Anonymous clients are not a user.
func (r *Rules) CountUsers() int {
	if _, anonymous := r.users[""]; anonymous {
		return len(r.users) - 1
	}
	return len(r.users)
}

// For returns the permissions of one client. user is the authenticated user name, or empty for an
// anonymous client. entries are the rules from the authentication method, or nil if it supplied
// none.
func (r *Rules) For(client, user string, entries []Entry) *Permissions {
	if r == nil && entries == nil {
		return nil
	}
	p := &Permissions{client: client, user: user, entries: entries, rules: r}
	if len(entries) > 0 {
		p.authRules = make([]rule, len(entries))
		for i, e := range entries {
			p.authRules[i] = newRule(e)
		}
	}
	if r != nil {
		p.section = r.users[user]
	}
	return p
}

// section holds the rules of one user in the ACL file. Its filters are matched literally, even if
// they contain %c or %u.
type section struct {
	rules []rule // denies come first
	index *topic.Trie[*filterRules]
}

// filterRules holds the first rule for each action among the rules that have the same filter.
type filterRules struct{ publish, read *rule }

// indexAbove is the number of rules up to which a section is searched linearly. Larger sections get
// an index.
const indexAbove = 8

// find returns the rule that decides an action on a topic, or nil if none matches. It ignores
// denyfilter lines, which decide only about whole subscriptions.
func (s *section) find(a Action, name string) *rule {
	switch {
	case s == nil:
		return nil
	case s.index != nil:
		return s.findIndexed(a, name)
	}
	for i := range s.rules {
		if r := &s.rules[i]; r.Actions&a != 0 && !r.Exact && topic.Match(r.Filter, name) {
			return r
		}
	}
	return nil
}

func (s *section) findIndexed(a Action, name string) (found *rule) {
	var buf [indexAbove]*filterRules
	for _, v := range s.index.MatchAppend(buf[:0], name) {
		r := v.read
		if a == Publish {
			r = v.publish
		}
		switch {
		case r == nil:
		case r.Allow:
			found = r
		default:
			return r
		}
	}
	return found
}

// buildIndex indexes a large section by filter. It must be called after all rules have been added.
func (s *section) buildIndex() {
	if len(s.rules) <= indexAbove {
		return
	}
	s.index = topic.NewTrie[*filterRules]()
	for i := range s.rules {
		r := &s.rules[i]
		s.index.Update(r.Filter, func(v *filterRules, had bool) (*filterRules, bool) {
			if !had {
				v = new(filterRules)
			}
			v.add(r)
			return v, true
		})
	}
}

func (v *filterRules) add(r *rule) {
	first := func(at **rule, applies bool) {
		if applies && *at == nil {
			*at = r
		}
	}
	first(&v.publish, r.Actions&Publish != 0)
	first(&v.read, r.Actions&Read != 0 && !r.Exact)
}
