package acl

import "github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"

// Rules are those of a file. They do not change; nil: there is no file.
type Rules struct {
	users    map[string]*section // by user name; empty: clients without one
	patterns []rule              // for everybody, denies first
	count    int
}

// Len is the number of rules.
func (r *Rules) Len() int { return r.count }

// For puts together what concerns one client. user is who has logged in, empty: nobody; entries are what the login itself says, nil: nothing.
func (r *Rules) For(client, user string, entries []Entry) *Permissions {
	if r == nil && entries == nil {
		return nil
	}
	p := &Permissions{client: client, user: user, entries: entries, rules: r}
	if len(entries) > 0 {
		p.own = make([]rule, len(entries))
		for i, e := range entries {
			p.own[i] = newRule(e)
		}
	}
	if r != nil {
		p.section = r.users[user]
	}
	return p
}

// section is what a file says of one user. There are no names in its filters.
type section struct {
	rules []rule // denies first
	index *topic.Trie[*verdicts]
}

// verdicts are the first rules with one filter.
type verdicts struct{ deny, publish, read *rule }

// indexAbove is the number of rules that are compared one by one.
const indexAbove = 8

// find returns the rule that decides; nil: none matches.
func (s *section) find(a Action, name string) *rule {
	switch {
	case s == nil:
		return nil
	case s.index != nil:
		return s.findIndexed(a, name)
	}
	for i := range s.rules {
		if r := &s.rules[i]; r.Actions&a != 0 && topic.Match(r.Filter, name) {
			return r
		}
	}
	return nil
}

func (s *section) findIndexed(a Action, name string) (found *rule) {
	var room [indexAbove]*verdicts
	for _, v := range s.index.MatchAppend(room[:0], name) {
		switch {
		case v.deny != nil:
			return v.deny
		case a == Publish && v.publish != nil:
			found = v.publish
		case a == Read && v.read != nil:
			found = v.read
		}
	}
	return found
}

// buildIndex is called when all rules are there.
func (s *section) buildIndex() {
	if len(s.rules) <= indexAbove {
		return
	}
	s.index = topic.NewTrie[*verdicts]()
	for i := range s.rules {
		r := &s.rules[i]
		s.index.Update(r.Filter, func(v *verdicts, had bool) (*verdicts, bool) {
			if !had {
				v = new(verdicts)
			}
			v.add(r)
			return v, true
		})
	}
}

func (v *verdicts) add(r *rule) {
	first := func(at **rule, counts bool) {
		if counts && *at == nil {
			*at = r
		}
	}
	first(&v.deny, !r.Allow)
	first(&v.publish, r.Allow && r.Actions&Publish != 0)
	first(&v.read, r.Allow && r.Actions&Read != 0)
}
