package model

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
)

// membership is what the nodes of a cluster did, and what they said about each other.
type membership struct {
	incarnations []*incarnation
	rosters      []roster
	sightings    []sighting
	atRisk       []risk

	brokerFaults  spans // a RocketMQ broker was slow, full, or unreachable for one node
	channelFaults spans // the nodes' topic was slow or forbidden, or may still have seemed so
	floods        spans // a node had more sockets than maxConn
}

// An incarnation is a node of a cluster from one startup to the next shutdown or crash.
type incarnation struct {
	*machine
	name   string
	id     nodeID // its first one
	alive  span   // includes its startup and shutdown
	ready  span
	killed bool
}

func (n *incarnation) String() string { return fmt.Sprintf("%s (%s)", n.name, n.id) }

type nodeID string

// is follows docs/design/nodes.md: all IDs of an incarnation share their low 40 bits.
func (id nodeID) is(n *incarnation) bool {
	a, errA := strconv.ParseUint(string(id), 16, 64)
	b, errB := strconv.ParseUint(string(n.id), 16, 64)
	return errA == nil && errB == nil && (a^b)%(1<<40) == 0
}

// A roster is a response to GET /nodes.
type roster struct {
	span
	via     *incarnation
	entries []rosterEntry
}

type rosterEntry struct {
	ID                      nodeID
	NodeName, State, Reason string
}

// A sighting is what one response said about the connection of a device.
type sighting struct {
	span
	via    *incarnation
	path   string
	device *device

	node     nodeID // empty unless the device was reported as connected
	coverage *nodeCoverage
	failure  error
}

type nodeCoverage struct {
	Complete       bool
	Nodes, Missing []nodeRef
}

type nodeRef struct {
	NodeID nodeID
	Reason string
}

func (c *nodeCoverage) isPartial() bool { return c != nil && !c.Complete }

func (s sighting) String() string {
	return fmt.Sprintf("GET %s on %v at %v has %s on the node %q, with the coverage %+v and the error %v",
		s.path, s.via, s.from, s.device.name, s.node, s.coverage, s.failure)
}

// nodeName stays the same across restarts, so a dead node has the name of its successor.
func (p *process) nodeName() string { return fmt.Sprint("node-", p.port) }

// beginIncarnation records a node that has just become ready.
func (p *process) beginIncarnation(launched instant) {
	p.current = &incarnation{machine: &p.machine, name: p.nodeName(), alive: since(launched), ready: since(p.w.now())}
	if p.clustered {
		p.incarnations = append(p.incarnations, p.current)
		p.current.id = p.listNodes()[0].ID
	}
}

func (p *process) listNodes() []rosterEntry {
	r := roster{span: at(p.w.now()), via: p.current}
	p.w.must("list the nodes", p.get("/nodes", &r.entries))
	p.w.tracef("node %d lists %v", p.port, r.entries)
	r.to = p.w.now()
	p.rosters = append(p.rosters, r)
	return r.entries
}

func (p *process) get(path string, response any) error {
	body, err := p.api("GET", path, nil)
	if err != nil {
		return err
	}
	return json.Unmarshal(body, response)
}

// survey asks every node of a cluster for the nodes and the clients.
func (b *broker) survey() {
	if !b.clustered {
		return
	}
	for _, p := range b.nodes {
		p.listNodes()
		p.listClients("/clients?listener=tcp") // only their nodes know their listeners
	}
}

// currentID identifies the node even while a killed one with its name is still listed.
func (p *process) currentID() nodeID {
	var entries []rosterEntry
	p.w.must("list the nodes", p.get("/nodes", &entries))
	return entries[0].ID
}

// drain moves all clients off the node. It returns while their wills are still within willGrace.
func (p *process) drain(s step) {
	const balancerTime = 10 * time.Second
	w, began := p.w, p.w.now()
	if len(p.nodes) == 1 {
		w.skip("there is no other node")
		return
	}

	_, err := p.api("POST", "/nodes/drain", fmt.Appendf(nil, `{"node":%q,"keep":0,"seconds":1}`, p.currentID()))
	isCalm := func() bool { return !p.disturbed(span{began, w.now()}) && !p.mayLackAnswers(span{began, w.now()}) }
	if err != nil {
		if isCalm() {
			w.must("drain a node", err)
		}
		return
	}

	w.sleep(balancerTime - time.Millisecond)
	defer w.record(&p.drains)()
	moved := where(p.clients(), func(c *client) bool { return c.conn != nil && c.conn.node == p.current })
	for _, c := range moved {
		c.conn.drained = true
	}
	w.sleep(time.Second)
	if s.has("full") && w.settings.number("maxConn") > 0 && isCalm() {
		p.endDrainByRefusal(isCalm)
	}
	p.manage("DELETE", "/nodes/drain?node="+string(p.currentID()), "")
	w.sleep(time.Second) // for the last sessions to be stored

	for _, l := range w.logins {
		if l.node == &p.machine && began+balancerTime <= l.ended && l.ended <= w.now() {
			l.drained = true
		}
	}
	for _, c := range moved {
		if c.conn == nil || c.stalled != never {
			continue
		}
		c.conn.drained = false
		if isCalm() {
			w.abort("client not drained", "%s is still connected", c.name)
		}
	}
}

// endDrainByRefusal takes the other nodes past maxConn for a moment. It uses sockets without a
// CONNECT, which leave no session behind.
func (p *process) endDrainByRefusal(isCalm func() bool) {
	w := p.w
	p.floods = append(p.floods, at(w.now()))
	var sockets []*memnet.Socket
	for _, other := range where(p.nodes, func(n *process) bool { return n != p }) {
		for range w.settings.number("maxConn") + 1 {
			sockets = append(sockets, w.host.Connect(other.port))
		}
	}
	w.sleep(time.Millisecond)
	for _, socket := range where(sockets, func(s *memnet.Socket) bool { return s != nil }) {
		_ = socket.Close()
	}

	w.sleep(2 * time.Second)
	var page struct{ Events []struct{ Reason string } }
	w.must("list the events", p.get("/events?what=drain+ended+early&limit=1", &page))
	isExplained := len(page.Events) > 0 && strings.Contains(page.Events[0].Reason, "maxConn")
	if state := p.listNodes()[0].State; isCalm() && (state != "running" || !isExplained) {
		w.abort("drain not ended", "the node is %s after a refusal, with the events %v", state, page.Events)
	}
}

// show looks for a client in all the ways that an operator has.
func (c *client) show(s step) {
	p := c.w.brokerOf(c.site).node(s)
	if !p.clustered {
		c.w.skip("the broker is standalone")
		return
	}

	p.locate("/client?id="+c.name, c.device)
	p.listClients("/clients")
	p.locate(explainPath+c.name, c.device)
	p.survey()
}

// The node in the response to explainPath has run the checks, even if the client is offline.
const explainPath = "/explain?client="

func (p *process) locate(path string, d *device) {
	var found struct {
		NodeID   nodeID
		Coverage *nodeCoverage
	}
	began := p.w.now()
	err := p.get(path, &found)
	if errors.Is(err, errNoTarget) {
		err = nil
	}
	p.sightings = append(p.sightings, sighting{span{began, p.w.now()}, p.current, path, d, found.NodeID, found.Coverage, err})
}

func (p *process) listClients(path string) {
	type entry struct {
		ID     string
		NodeID nodeID
	}
	var page struct {
		Clients  []entry
		Coverage *nodeCoverage
	}
	began := p.w.now()
	err := p.get(path, &page)

	for _, c := range p.clients() {
		s := sighting{span{began, p.w.now()}, p.current, path, c.device, "", page.Coverage, err}
		if i := slices.IndexFunc(page.Clients, func(e entry) bool { return e.ID == c.name }); i >= 0 {
			s.node = page.Clients[i].NodeID
		}
		p.sightings = append(p.sightings, s)
	}
}
