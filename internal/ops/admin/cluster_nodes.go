package admin

import (
	"encoding/json"
	"strconv"
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/peers"
)

// status is what a node announces.
type status struct {
	Name string `json:"name"`
}

func (c *Cluster) status() status { return status{Name: c.local.opts.Node} }

// roster holds the last status of each other node.
type roster struct {
	statuses sync.Map
}

func (c *Cluster) hear(a peers.Announcement) {
	var s status
	if json.Unmarshal(a.Status, &s) == nil {
		c.roster.statuses.Store(a.Node, s)
	}
}

// members returns the nodes that may have clients, beginning with this one.
func (c *Cluster) members() []member {
	all := []member{c.self()}
	if c.IsStandalone() {
		return all
	}

	for _, n := range c.local.opts.Peers() {
		id, _ := strconv.ParseUint(n.Name, 16, 64)
		m := member{NodeRef: NodeRef{ID: n.Name}, id: id}
		heard, _ := c.roster.statuses.Load(id)
		if s, ok := heard.(status); ok {
			m.Name = s.Name
		}
		all = append(all, m)
	}
	return all
}

func (c *Cluster) self() member {
	m := member{NodeRef: NodeRef{Name: c.local.opts.Node}, self: true}
	if peerID := c.local.opts.PeerID; peerID != nil {
		m.id = peerID()
		m.ID = PeerName(m.id)
	}
	return m
}

// member returns the node with an ID from the session log.
func (c *Cluster) member(id uint64) member {
	for _, m := range c.members() {
		if m.id == id {
			return m
		}
	}
	return member{NodeRef: NodeRef{ID: PeerName(id)}, id: id}
}
