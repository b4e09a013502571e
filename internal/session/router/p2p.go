package router

import "github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"

// AddP2P routes the messages on a client's p2p topics (topic.Addressee) to s, ignoring s.Filter. A
// client has only one such subscription. A message that also matches another subscription of the
// same target is delivered once.
func (r *Router) AddP2P(client string, s *Subscription) { r.p2p.Store(client, s) }

// RemoveP2P removes s if it is still the client's p2p subscription. As with Remove, a message may
// still reach it shortly afterwards.
func (r *Router) RemoveP2P(client string, s *Subscription) { r.p2p.CompareAndDelete(client, s) }

// addressed returns the p2p subscription of the client that a topic is addressed to, or nil if
// there is none.
func (r *Router) addressed(name string) *Subscription {
	client := topic.Addressee(name)
	if client == "" {
		return nil
	}
	s, ok := r.p2p.Load(client)
	if !ok {
		return nil
	}
	return s.(*Subscription)
}
