package acl

import "slices"

// UsesClientID reports whether a client's permissions can depend on its ID. The permission to
// report a bridge's state does not count, because it gives no access to any application's topics.
func (r *Rules) UsesClientID() bool {
	return r != nil && slices.ContainsFunc(r.patterns, func(p rule) bool {
		if p.Allow && p.Actions == Publish && p.Filter == "$SYS/broker/connection/%c/state" {
			return false
		}
		return slices.ContainsFunc(p.levels, func(l level) bool { return l.placeholder == 'c' })
	})
}
