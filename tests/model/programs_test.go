package model

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
)

// A leading wildcard does not match statusPrefix, so the other clients never see these messages.
const (
	statusPrefix  = "$status/"
	online        = `{"state":"online"}`
	offline       = `{"state":"offline"}`
	programExpiry = 6 // seconds
)

// A program is a client as its library's defaults make it, and no step controls it. It has a
// retained will, and retains its status once after each CONNACK. It reconnects by itself, to the
// next node.
type program struct {
	name       string
	version    mqtt.Version
	newIDs     bool // it takes a new client ID for each connection
	givesUp    bool // it never retries after a refusal
	persistent bool
	retry      time.Duration
	firstNode  int

	visits []*visit
	status string // its retained message at the end of the run

	socket  *memnet.Socket // nil while it is offline
	input   []byte
	dials   int
	retryAt instant
}

// A visit is one connection of a program.
type visit struct {
	id       string
	node     *incarnation
	opened   span          // from CONNECT to CONNACK, or to the end if there is none
	connack  *mqtt.Connack // nil if none arrived
	puback   *mqtt.Ack     // for the status; nil if none arrived
	answered instant       // when puback arrived
	ended    instant
}

func (v *visit) accepted() bool { return v.connack != nil && v.connack.Code == mqtt.Success }
func (v *visit) refused() bool  { return v.connack != nil && !v.accepted() }

// addPrograms declares a few programs, which retry before, at and after the end of willGrace.
func (g *generator) addPrograms() {
	// A repair may lose the record of a withdrawal or a status, and the oracle cannot tell which.
	if g.enabled["damage"] {
		g.enabled["programs"] = false
		return
	}
	for _, name := range []string{"gateway", "hub", "meter"} {
		g.add("program", name, g.maybe(75, "newIDs"), g.maybe(50, "givesUp"), g.maybe(30, "version=4"), g.maybe(20, "persistent"),
			g.oneNodeOf(3), "retryMs="+g.pick(30, 400, 1000, 1000, 2900, 3100, 5000))
	}
}

func (w *world) addProgram(s step) {
	for i := range max(s.number("count"), 1) {
		w.programs = append(w.programs, &program{
			name: fmt.Sprint(s.client(), i), version: cmp.Or(mqtt.Version(s.number("version")), mqtt.V5),
			newIDs: s.has("newIDs"), givesUp: s.has("givesUp"), persistent: s.has("persistent") && s.number("version") == 0,
			retry: time.Duration(cmp.Or(s.number("retryMs"), 1000)) * time.Millisecond, firstNode: s.number("node"), retryAt: never,
		})
	}
}

// startPrograms lets the programs connect, except for those that have given up.
func (w *world) startPrograms() {
	for _, p := range w.programs {
		if !p.hasGivenUp() {
			p.retryAt = w.now()
		}
	}
}

// stopPrograms disconnects the programs until startPrograms.
func (w *world) stopPrograms() {
	for _, p := range w.programs {
		if p.socket != nil {
			p.hangUp(w)
		}
		p.retryAt = never
	}
}

func (p *program) last() *visit { return p.visits[len(p.visits)-1] }

func (p *program) hasGivenUp() bool { return p.givesUp && len(p.visits) > 0 && p.last().refused() }

// poll connects or handles the packets that have arrived, and reports whether anything happened.
func (p *program) poll(w *world) bool {
	if p.socket == nil {
		return w.now() >= p.retryAt && p.connect(w)
	}

	had, eof := len(p.input), false
	p.input, eof = p.socket.Poll(p.input)
	progress := eof || len(p.input) > had
	for {
		h, n, err := mqtt.ParseHeader(p.input)
		w.must("parse a header", err)
		if n == 0 || len(p.input) < n+h.Length {
			break
		}
		p.handle(w, h, p.input[n:n+h.Length])
		p.input = p.input[n+h.Length:]
	}

	if eof {
		p.hangUp(w)
		if !p.hasGivenUp() {
			p.retryLater(w)
		}
	}
	return progress
}

func (p *program) retryLater(w *world) {
	p.retryAt = w.now() + p.retry
	time.AfterFunc(p.retry, func() { syncutil.Wake(w.host.Readable) })
}

func (p *program) connect(w *world) bool {
	nodes := w.brokers[0].nodes
	node := nodes[(p.firstNode+p.dials)%len(nodes)]
	p.dials++
	p.socket = w.host.Connect(node.port)
	if p.socket == nil {
		p.retryLater(w)
		return false
	}

	v := &visit{id: p.name, opened: since(w.now()), answered: never, ended: never}
	if p.newIDs {
		v.id += "-" + strconv.Itoa(len(p.visits))
	}
	p.visits, p.retryAt, p.input, v.node = append(p.visits, v), never, nil, node.current
	connect := &mqtt.Connect{
		Version: p.version, ClientID: []byte(v.id), CleanStart: !p.persistent, ReceiveMaximum: 1, RequestProblem: true,
		HasUsername: true, Username: []byte(p.name), HasPassword: true, Password: []byte(password),
		HasWill: true, Will: mqtt.Will{Topic: []byte(statusPrefix + p.name), Payload: []byte(offline), QoS: 1, Retain: true},
	}
	if p.persistent {
		connect.SessionExpiry = programExpiry
	}
	w.tracef("%s connects to %s", v.id, node.nodeName())
	p.socket.Push(connect.Append(nil, p.version))
	return true
}

func (p *program) handle(w *world, h mqtt.Header, body []byte) {
	v := p.last()
	switch h.Type {
	case mqtt.CONNACK:
		v.connack, v.opened.to = new(mqtt.Connack), w.now()
		w.must("decode a packet", v.connack.Decode(p.version, h.Flags, body))
		w.tracef("%s receives CONNACK %v %s", v.id, v.connack.Code, v.connack.Reason)
		if v.accepted() {
			status := &mqtt.Publish{Topic: []byte(statusPrefix + p.name), Payload: []byte(online), QoS: 1, Retain: true, PacketID: 1}
			p.socket.Push(status.Append(nil, p.version))
		}
	case mqtt.PUBACK:
		v.puback, v.answered = &mqtt.Ack{Type: h.Type}, w.now()
		w.must("decode a packet", v.puback.Decode(p.version, h.Flags, body))
		w.tracef("%s receives PUBACK %v", v.id, v.puback.Code)
	}
}

func (p *program) hangUp(w *world) {
	v := p.last()
	w.tracef("%s is offline", v.id)
	v.opened.end(w.now())
	v.ended = w.now()
	_ = p.socket.Close()
	p.socket = nil
}

// auditPrograms records the retained status of each program.
func (w *world) auditPrograms() {
	if w.programs == nil {
		return
	}
	var page struct {
		Messages []struct{ Topic, Payload string }
	}
	w.must("list the statuses", w.brokers[0].nodes[0].get("/retained?limit=1000&filter="+url.QueryEscape(statusPrefix+"#"), &page))
	for _, m := range page.Messages {
		i := slices.IndexFunc(w.programs, func(p *program) bool { return m.Topic == statusPrefix+p.name })
		w.programs[i].status = m.Payload
	}
}

func (h *history) visits() (all []*visit) {
	for _, p := range h.programs {
		all = append(all, p.visits...)
	}
	return all
}
