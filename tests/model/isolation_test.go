package model

import (
	"fmt"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// isolatedSessions is maxSessions if the shares are audited. A script needs less than half.
const isolatedSessions = 40

func (g *generator) addIsolation() {
	g.addSettings(fmt.Sprint("maxSessions=", isolatedSessions))
}

// addMaxExpiry spares the scripts in which the oracle gives a message no single expiry: it has one
// on each side of a bridge, a command also has a deadline, and an event is not among its messages.
func (g *generator) addMaxExpiry() {
	if !g.enabled["bridge"] && !g.script.declaration("world").has("events") &&
		!slices.ContainsFunc(g.script, func(s step) bool { return s.verb() == "request" }) {
		g.addSettings("maxMessageExpiry=" + g.pick("8s", "20s"))
	}
}

func (g *generator) addSettings(settings ...string) {
	for i, s := range g.script {
		if s.verb() == "broker" {
			g.script[i] = append(s, settings...)
		}
	}
}

// auditShares runs once all sessions have ended. Whatever has happened to them, nothing may still
// count against a user, and one that takes all it can must get exactly its share.
func (w *world) auditShares() {
	if w.settings.text("maxSessions") != fmt.Sprint(isolatedSessions) {
		return
	}
	b := w.brokers[0]
	for _, p := range b.nodes {
		usage := p.running.Load().Store().Usage()
		for _, c := range b.clients() {
			w.await("the release of "+c.name+"'s share", func() bool {
				w.sleep(pause)
				return usage.Sessions.Held(c.name)+usage.Delayed.Held(c.name)+usage.DelayedBytes.Held(c.name) == 0
			})
		}
	}

	free := int64(w.settings.number("maxSessions")) - b.nodes[0].running.Load().Store().CountSessions()
	for held := int64(0); ; held++ {
		want := held < 4*(free-held)
		if got := b.nodes[int(held)%len(b.nodes)].tryNewSession(auditorOf(b.site)); got != want {
			w.abort("wrong share", "a user with %d of %d sessions got another: %t", held, free, got)
		}
		if !want {
			return
		}
	}
}

func (p *process) tryNewSession(user string) bool {
	w := p.w
	l := &login{id: fmt.Sprint("login-", len(w.logins)), user: user, node: &p.machine, ended: never, socket: w.host.Connect(p.port)}
	l.socket.Push((&mqtt.Connect{
		Version: mqtt.V5, ClientID: []byte(l.id), SessionExpiry: 3600, ReceiveMaximum: 1,
		HasUsername: true, Username: []byte(user), HasPassword: true, Password: []byte(password),
	}).Append(nil, mqtt.V5))
	w.logins = append(w.logins, l)
	l.opened.span = since(w.now())
	w.awaitLogins([]*login{l})
	w.sleep(pause)
	return l.admitted()
}
