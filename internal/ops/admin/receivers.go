package admin

import (
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
)

// Receivers are who would get a message of one topic from this node now.
type Receivers struct {
	Clients []string // at most 100 of them
	Groups  []string // shared subscriptions: one member of each gets it
	Count   int
}

// Receivers finds who has subscribed to a topic, of those that are connected to this node.
func (a *Admin) Receivers(name string) (r Receivers) {
	if !topic.ValidName(name) {
		return r
	}
	a.opts.Router.Match(name, func(s *router.Subscription) {
		c, is := s.Target.(*session.Client)
		if !is {
			return // a group, or somebody who watches
		}
		r.Count++
		if len(r.Clients) < mostMembers && !slices.Contains(r.Clients, c.ID()) {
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

// IsClient reports whether there is a client with exactly this id.
func (a *Admin) IsClient(id string) bool {
	if a.opts.Sessions.Client(id) != nil {
		return true
	}
	stored, err := a.opts.Store.Load(id)
	return err == nil && stored != nil
}
