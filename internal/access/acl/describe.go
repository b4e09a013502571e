package acl

import "strings"

// Describe returns the first limit rules that can apply to the client, in order of precedence, and
// the number of all of them. Their filters have the client's ID and user name in place of the
// placeholders. restricted is false if the client may use every topic.
func (p *Permissions) Describe(limit int) (first []Entry, total int, restricted bool) {
	if p == nil {
		return nil, 0, false
	}
	add := func(e Entry) {
		total++
		if total <= limit {
			first = append(first, e)
		}
	}

	for _, filter := range p.deniedFilters {
		add(Entry{Actions: Read, Filter: filter, Source: p.deniedBy})
	}
	if p.unrestricted {
		add(Entry{Allow: true, Actions: Publish | Read, All: true})
	}
	for r := range p.all() {
		isInvalidGrant := r.Actions == 0 // see newRule
		if !isInvalidGrant && r.canSubstitute(p) {
			add(r.substitute(p))
		}
	}
	return first, total, true
}

// substitute returns the rule's entry without placeholders.
func (r *rule) substitute(p *Permissions) Entry {
	e := r.Entry
	if r.levels != nil {
		levels := make([]string, len(r.levels))
		for i, l := range r.levels {
			levels[i] = l.before + p.placeholderValue(l.placeholder) + l.after
		}
		e.Filter = strings.Join(levels, "/")
	}
	return e
}
