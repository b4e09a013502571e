package metrics

import "github.com/rocketmqtt/rocketmqtt/internal/ops/peers"

// Nodes holds what this node knows about the nodes of its cluster.
type Nodes struct {
	Announcing, Silent, Dead int64
	Deaths, Ignored          int64
	Exchange                 *peers.Stats
}

// ofNodes emits the series of a family that only exists on RocketMQ.
func ofNodes(values func(*Nodes, put)) func(*Sources, put) {
	return func(s *Sources, p put) {
		if s.RocketMQ != nil {
			values(&s.RocketMQ.Nodes, p)
		}
	}
}

func rocketmqNodes() []family {
	return []family{
		labeled(gauge, "rocketmq_nodes", "state", ofNodes(func(n *Nodes, p put) {
			p(n.Announcing, "announcing")
			p(n.Silent, "silent")
			p(n.Dead, "dead")
		}), "Number of nodes that this node lists, including itself. Silent nodes are alive, but are too old to announce "+
			"themselves or cannot be heard. A dead node is listed for an hour. Every node reports this, so do not add it up."),
		rocketmqCounter("node_deaths_total", func(r *RocketMQ) int64 { return r.Nodes.Deaths },
			"Number of times another node was declared dead. A clean stop does not count. Run rocketmqtt nodes to see which one."),
		labeled(counter, "rocketmq_node_requests_total", "result", ofNodes(func(n *Nodes, p put) {
			p(n.Exchange.Answered.Load(), "answered")
			p(n.Exchange.Unanswered.Load(), "unanswered")
			p(n.Exchange.Served.Load(), "served")
			p(n.Exchange.Refused.Load(), "refused")
		}), "Number of operators' requests that this node sent to another node (answered, unanswered) "+
			"or received from one (served, refused)."),
		labeled(counter, "rocketmq_node_drops_total", "what", ofNodes(func(n *Nodes, p put) {
			p(n.Exchange.Dropped.Load(), "frame")
			p(n.Ignored, "node")
		}), "Number of times an announcement or answer was dropped (frame), or the list of nodes was full (node). "+
			"MQTT messages are not affected."),
	}
}
