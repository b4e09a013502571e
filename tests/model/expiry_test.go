package model

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// maxAwaitedExpiry is the longest session expiry interval that the end of a run waits for.
const maxAwaitedExpiry = time.Minute

// addLostClients connects a few clients just before their node fails. They never return, so only
// the broker can end their sessions.
func (g *generator) addLostClients() {
	const maxLost = 3
	steps, lost := g.script, 0
	g.script = nil
	for _, s := range steps {
		fails := slices.Contains([]string{"crash", "restart", "doom", "break-path", "break-clock"}, s.verb())
		if fails && s.number("site") == 0 && lost < maxLost && g.chance(70) {
			lost++
			name := fmt.Sprint("lost", lost)
			g.add("client", name, "lost", g.maybe(60, "expiry=", 2, 6))
			g.add("connect", name, fmt.Sprint("node=", s.number("node")), g.maybe(60, "will qos=1 delay=", 0, 4))
		}
		g.script = append(g.script, s)
	}
}

// auditExpiry lets every client leave for good, and requires that no session or will is left once
// they have all expired. It runs after the oracle, which knows nothing of these steps.
func (w *world) auditExpiry() {
	w.tracef("--- the clients leave")
	w.stopPrograms()
	for _, c := range w.clients {
		if c.expiry > maxAwaitedExpiry {
			c.expiry = 0
			c.connect(step{"connect"})
		}
		c.hangUp(lost)
	}
	for _, l := range w.logins {
		if l.socket != nil {
			_ = l.socket.Close()
		}
	}

	deadline := w.now() + maxAwaitedExpiry + w.sites[0].grace()
	for _, b := range w.brokers {
		for _, p := range b.nodes {
			for left := p.findLeftovers(); left != nil; left = p.findLeftovers() {
				if w.now() > deadline {
					w.abort("session or will left", "%s still has %q", p.nodeName(), left)
				}
				w.sleep(time.Second)
			}
		}
	}
}

// findLeftovers names the clients and the hidden sessions that still have a session or a will. It
// does not ask the store what has expired, because that is the subject of the check.
func (p *process) findLeftovers() (left []string) {
	sessions := p.running.Load().Store()
	var ids []string
	for _, c := range p.clients() {
		ids = append(ids, c.name)
	}
	for _, v := range p.w.visits() {
		ids = append(ids, v.id)
	}
	for _, id := range ids {
		session, err := sessions.Load(id)
		p.w.must("load a session", err)
		wills, err := sessions.EarlierWills(id)
		p.w.must("load the wills", err)
		if session != nil || len(wills) > 0 {
			left = append(left, id)
		}
	}

	hidden, _, err := sessions.(store.Directory).Clients(&store.ClientQuery{Prefix: store.EventPrefix, Limit: 1000})
	p.w.must("list the hidden sessions", err)
	for _, c := range hidden {
		// A name stays reserved for its user, and a cluster remembers that it has had queueQos0.
		if !strings.HasPrefix(c.Client, store.NameKey("")) && c.Client != store.QueuedKey {
			left = append(left, c.Client)
		}
	}
	return left
}
