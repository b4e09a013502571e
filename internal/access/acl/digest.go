package acl

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
)

// Digest identifies the rules, regardless of the file's name, comments, spacing and repeated lines.
// It also ignores the order of the rules, which never changes a decision. It visits every rule, so
// the caller should keep the result.
//
// Nodes of different releases compare their digests, so the algorithm must not change. It detects
// mistakes, and is not meant to resist a forger.
func (r *Rules) Digest() string {
	sum := sumRules("pattern", r.patterns)
	for user, s := range r.users {
		sum += sumRules("user "+user, s.rules)
	}
	return fmt.Sprintf("%016x", sum)
}

// sumRules adds up the hashes of the rules in one scope. A sum does not depend on their order.
func sumRules(scope string, rules []rule) (sum uint64) {
	type target struct {
		filter       string
		allow, exact bool
	}
	merged := map[target]Action{} // a read rule and a write rule equal one readwrite rule
	for i := range rules {
		r := &rules[i]
		merged[target{r.Filter, r.Allow, r.Exact}] |= r.Actions
	}

	var text []byte
	for t, actions := range merged {
		text = fmt.Appendf(text[:0], "%s\n%s\n%t %d", scope, t.filter, t.allow, actions)
		if t.exact {
			text = append(text, " exact"...)
		}
		hash := sha256.Sum256(text)
		sum += binary.BigEndian.Uint64(hash[:])
	}
	return sum
}
