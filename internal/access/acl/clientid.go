package acl

import "slices"

// UsesClientID reports whether a client's permissions can depend on its ID.
func (r *Rules) UsesClientID() bool {
	return r != nil && slices.ContainsFunc(r.patterns, func(p rule) bool {
		return slices.ContainsFunc(p.levels, func(l level) bool { return l.placeholder == 'c' })
	})
}
