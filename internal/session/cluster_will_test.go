package session

import (
	"fmt"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// In a cluster, a will is published exactly once, by any node, and only if it is due.
func TestWillInACluster(t *testing.T) {
	for _, c := range []struct {
		name  string
		delay uint32
		end   func(a, b *process, cl *client)
		want  bool
	}{
		{"the connection is lost", 0, func(_, _ *process, cl *client) { cl.gone() }, true},
		{"DISCONNECT", 0, func(_, _ *process, cl *client) { cl.packet(&mqtt.Disconnect{}); cl.gone() }, false},
		{"the delay has not passed", 100, func(_, _ *process, cl *client) { cl.gone() }, false},
		{"clean start on another node during the delay", 100, func(_, b *process, cl *client) {
			cl.gone()
			b.connect(mqtt.V5, "c")
		}, true},
		{"taken over", 0, func(_, b *process, cl *client) {
			b.connect(mqtt.V5, "c", keep)
			cl.wantDisconnect(mqtt.SessionTakenOver)
			cl.gone()
		}, true},
		{"taken over during the delay", 100, func(_, b *process, cl *client) {
			b.connect(mqtt.V5, "c", keep)
			cl.wantDisconnect(mqtt.SessionTakenOver)
			cl.gone()
		}, false},
		{"taken over by a new session", 100, func(_, b *process, cl *client) {
			b.connect(mqtt.V5, "c")
			cl.wantDisconnect(mqtt.SessionTakenOver)
			cl.gone()
		}, true},
		{"the node crashes", 0, func(a, _ *process, _ *client) { a.kill() }, true},
		{"the node crashes and the client reconnects immediately", 0, func(a, b *process, _ *client) {
			a.kill()
			b.connect(mqtt.V5, "c", keep)
		}, true},
		{"the node crashes and the client reconnects during the delay", 100, func(a, b *process, _ *client) {
			a.kill()
			b.connect(mqtt.V5, "c", keep)
		}, false},
		{"the node shuts down", 0, func(a, _ *process, _ *client) { a.shutDown() }, true},
	} {
		for qos := range byte(3) {
			for _, kept := range []bool{true, false} {
				// the session would end with its connection, which cuts the delay short
				if !kept && c.delay > 0 {
					continue
				}
				testutil.Simulate(t, fmt.Sprintf("%s, QoS %d, persistent %v", c.name, qos, kept), func(t *testing.T) {
					all := newCluster(t, 3)
					watch := all.nodes[2].watch()
					cl, _ := all.nodes[0].connect(mqtt.V5, "c", withWill(c.delay, func(w *mqtt.Will) { w.QoS = qos }),
						func(p *mqtt.Connect) {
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

// shutDown disconnects the node's clients as a graceful shutdown does.
func (p *process) shutDown() {
	p.m.Disconnect(p.t.Context(), 0)
	p.open.Wait()
}

// When a node shuts down, a client that reconnects to another node in time has its will canceled.
// This holds with and without a clean start, and whether or not the old node has stored the
// disconnect yet. The will of a client that stays offline is published once.
func TestWillOfClientThatMoves(t *testing.T) {
	for _, c := range []struct {
		name        string
		kept, clean bool
		delay       uint32
	}{
		{"resumes", true, false, 0},
		{"starts clean", true, true, 0},
		{"starts clean with a delayed will", true, true, 100},
		{"has nothing to resume", false, true, 0},
	} {
		for when, move := range map[string]func(a *process, old *client, connect func()){
			"after the shutdown": func(a *process, _ *client, connect func()) { a.shutDown(); connect() },
			"during the shutdown": func(a *process, old *client, connect func()) {
				go a.m.Disconnect(a.t.Context(), 0)
				<-old.unread
				connect()
				a.open.Wait()
			},
		} {
			testutil.Simulate(t, c.name+" "+when, func(t *testing.T) {
				all := newCluster(t, 3)
				watch := all.nodes[2].watch()
				begin := func(p *mqtt.Connect) {
					if c.kept {
						keep(p)
					}
				}
				a := all.nodes[0]
				old, _ := a.connect(mqtt.V5, "c", withWill(c.delay), begin)
				a.connect(mqtt.V5, "stays offline", withWill(0), begin)
				move(a, old, func() {
					_, ack := all.nodes[1].connect(mqtt.V5, "c", begin, func(p *mqtt.Connect) { p.CleanStart = c.clean })
					if ack.SessionPresent != (c.kept && !c.clean) {
						t.Errorf("session present: %v", ack.SessionPresent)
					}
				})
				watch.accept(watch.wantPublish("w/stays offline", "gone", 1))
				watch.nothing()
			})
		}
	}
}
