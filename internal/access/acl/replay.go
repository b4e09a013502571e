package acl

import (
	"slices"
	"strings"
)

// The log holds messages from before a client had access to their topics, so replaying them is a
// permission of its own.

// ReplayPrefix precedes the topic filter in a rule about replays.
const ReplayPrefix = "$replay/"

func (e *Entry) isAboutReplay() bool { return strings.HasPrefix(e.Filter, ReplayPrefix) }

// MayReplay decides whether the client may request the past messages of a topic filter. It still
// gets only the topics that it may read. A rule for $replay/filter decides, and byRule is then
// true. Without one, the client must be allowed to read #.
func (p *Permissions) MayReplay(filter string) (d Decision, byRule bool) {
	if p == nil || p.unrestricted {
		return Decision{Allowed: true}, false
	}
	if r := p.findRuleForPrefix(ReplayPrefix+filter, (*Entry).isAboutReplay); r != nil {
		return p.decisionOf(r), true
	}

	// Exceptions from the grant do not count, and neither does denyfilter, which hides no topic.
	everything := []string{"#"}
	for r := range p.all() {
		isDenyfilter := r.Exact && !r.Allow
		if r.Actions&Read != 0 && !isDenyfilter && slices.Equal(p.expand(r, "#", everything), everything) {
			if r.Allow {
				return p.decisionOf(r), false
			}
			break
		}
	}
	return Decision{}, false
}

// RemedyForReplay says how to admit a client that MayReplay has refused.
func (p *Permissions) RemedyForReplay(filter string) string {
	name := ReplayPrefix + filter
	return p.remedy(p.findRuleForPrefix(name, (*Entry).isAboutReplay), Entry{Allow: true, Actions: Read, Filter: name})
}
