package admin

import (
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
)

// Receivers lists the subscribers that would currently receive a message on a topic.
type Receivers struct {
	Clients []string `json:"clients"` // at most 100
	Groups  []string `json:"groups"`  // shared subscription groups; one member of each receives it
	Count   int      `json:"count"`

	Coverage *NodeCoverage `json:"-"`
}

// localReceivers returns the subscribers of a topic that are connected to this node.
func (a *Admin) localReceivers(name string) (r Receivers) {
	if !topic.ValidName(name) {
		return r
	}
	a.opts.Router.Match(name, func(s *router.Subscription) {
		c, is := s.Target.(*session.Client)
		if !is {
			return // the target is a shared subscription group or a topic watch, not a client
		}
		r.Count++
		if len(r.Clients) < maxMembers && !slices.Contains(r.Clients, c.ID()) {
			r.Clients = append(r.Clients, c.ID())
		}
	})
	slices.Sort(r.Clients)
	for _, g := range a.opts.Sessions.GroupStates() {
		if _, filter, _, err := topic.ParseShare(g.Name); err == nil && topic.Match(filter, name) {
			r.Groups = append(r.Groups, g.Name)
		}
	}
	slices.Sort(r.Groups)
	r.Count += len(r.Groups)
	return r
}
