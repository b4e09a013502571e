package session

import (
	"fmt"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// Where several processes share the store, a will is published once, by whichever of them, and only when it is owed.
func TestWillInACluster(t *testing.T) {
	for _, c := range []struct {
		name  string
		delay uint32
		end   func(a, b *process, cl *client)
		want  bool
	}{
		{"the connection is lost", 0, func(_, _ *process, cl *client) { cl.gone() }, true},
		{"DISCONNECT", 0, func(_, _ *process, cl *client) { cl.packet(&mqtt.Disconnect{}); cl.gone() }, false},
		{"the delay is not over", 100, func(_, _ *process, cl *client) { cl.gone() }, false},
		{"the session is begun anew elsewhere before the delay is over", 100, func(_, b *process, cl *client) {
			cl.gone()
			b.connect(mqtt.V5, "c")
		}, true},
		{"taken over", 0, func(_, b *process, cl *client) {
			b.connect(mqtt.V5, "c", keep)
			cl.wantDisconnect(mqtt.SessionTakenOver)
			cl.gone()
		}, true},
		{"taken over before the delay is over", 100, func(_, b *process, cl *client) {
			b.connect(mqtt.V5, "c", keep)
			cl.wantDisconnect(mqtt.SessionTakenOver)
			cl.gone()
		}, false},
		{"taken over by a new session", 100, func(_, b *process, cl *client) {
			b.connect(mqtt.V5, "c")
			cl.wantDisconnect(mqtt.SessionTakenOver)
			cl.gone()
		}, true},
		{"the process dies", 0, func(a, _ *process, _ *client) { a.kill() }, true},
		{"the process dies, and the client is elsewhere at once", 0, func(a, b *process, _ *client) {
			a.kill()
			b.connect(mqtt.V5, "c", keep)
		}, true},
		{"the process dies, and the client is elsewhere before the delay is over", 100, func(a, b *process, _ *client) {
			a.kill()
			b.connect(mqtt.V5, "c", keep)
		}, false},
		{"the process stops", 0, func(a, _ *process, _ *client) { a.stops() }, true},
	} {
		for qos := range byte(3) {
			for _, kept := range []bool{true, false} {
				if !kept && c.delay > 0 { // the session ends with its connection, and the delay with it
					continue
				}
				t.Run(fmt.Sprintf("%s, QoS %d, kept %v", c.name, qos, kept), func(t *testing.T) {
					t.Parallel()
					all := newCluster(t, 3)
					watch := all.nodes[2].watch()
					cl, _ := all.nodes[0].connect(mqtt.V5, "c", withWill(c.delay, func(w *mqtt.Will) { w.QoS = qos }), func(p *mqtt.Connect) {
						if kept {
							keep(p)
						}
					})
					c.end(all.nodes[0], all.nodes[1], cl)
					if c.want {
						watch.accept(watch.wantPublish("w/c", "gone", qos))
					}
					watch.nothing()
				})
			}
		}
	}
}

// stops ends the connections of a process as a stop in good order does.
func (p *process) stops() {
	p.m.Disconnect(p.t.Context(), 0)
	p.open.Wait()
}

// The client of a process that stops has no will when it is back in time, however it begins, wherever it connects, and whoever is faster: its new connection, or what the process
// writes of the old one. The will of one that stays away comes, once.
func TestWillOfClientThatMoves(t *testing.T) {
	for _, c := range []struct {
		name        string
		kept, clean bool
		delay       uint32
	}{
		{"resumes", true, false, 0},
		{"begins anew", true, true, 0},
		{"begins anew before its delay is over", true, true, 100},
		{"has nothing to resume", false, true, 0},
	} {
		for when, move := range map[string]func(a *process, old *client, connect func()){
			"after the stop": func(a *process, _ *client, connect func()) { a.stops(); connect() },
			"while it stops": func(a *process, old *client, connect func()) {
				go a.m.Disconnect(a.t.Context(), 0)
				<-old.unread
				connect()
				a.open.Wait()
			},
		} {
			t.Run(c.name+" "+when, func(t *testing.T) {
				t.Parallel()
				all := newCluster(t, 3)
				watch := all.nodes[2].watch()
				begin := func(p *mqtt.Connect) {
					if c.kept {
						keep(p)
					}
				}
				a := all.nodes[0]
				old, _ := a.connect(mqtt.V5, "c", withWill(c.delay), begin)
				a.connect(mqtt.V5, "stays away", withWill(0), begin)
				move(a, old, func() {
					_, ack := all.nodes[1].connect(mqtt.V5, "c", begin, func(p *mqtt.Connect) { p.CleanStart = c.clean })
					if ack.SessionPresent != (c.kept && !c.clean) {
						t.Errorf("session present: %v", ack.SessionPresent)
					}
				})
				watch.accept(watch.wantPublish("w/stays away", "gone", 1))
				watch.nothing()
			})
		}
	}
}
