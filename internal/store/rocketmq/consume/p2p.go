package consume

import (
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A p2p message, which is addressed to a single client, is stored in the RocketMQ topic of its
// first-level topic. To see all p2p messages, a node would have to tail every topic. The
// pseudo-filter store.P2P therefore covers only the topics that the node tails from startup: the
// static first-level topics, and those that the name servers list for Java proxies. Clients receive
// p2p messages from other topics only while some subscription on the node covers those topics.

// watchP2P implements Watch for store.P2P. It does not block, and omits topics whose tailing is
// still being set up.
func (s *Source) watchP2P() []store.Position {
	var v []store.Position
	for _, topic := range s.registry.P2PTopics() {
		if f := s.tail.findReady(topic); f != nil {
			v = append(v, f.positions()...)
		}
	}
	return v
}

// findReady returns the topicTail of a topic, or nil if there is none or it is still being set up.
func (t *tail) findReady(topic string) *topicTail {
	t.mu.Lock()
	f := t.topics[topic]
	t.mu.Unlock()
	if f == nil {
		return nil
	}
	select {
	case <-f.ready:
		return f
	default:
		return nil
	}
}
