package model

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
)

// commands is the part of the history that concerns requests and receipts.
type commands struct {
	calls     []*call
	tracked   []*message // those with a position
	handovers []*handover
	inquiries []inquiry
}

// A call is a POST /request.
type call struct {
	span
	command, reply *message // reply is nil until the device has sent one
	device         *device
	named, silent  bool
	response       struct {
		Payload, Position string
		MayHaveArrived    *bool
	}
}

// A handover is a QoS 1 or 2 delivery of a message that has asked for receipts.
type handover struct {
	span     // from PUBLISH until the client sent PUBACK or PUBREC
	message  *message
	conn     *connection
	id       uint16
	retained bool
}

// An inquiry is a GET /receipt.
type inquiry struct {
	span
	message *message
	device  *device
	state   string // empty if the request failed
}

// addCommands inserts the steps of the feature "commands". It has its own random numbers, so that
// the rest of a seed's script does not depend on it.
func (g *generator) addCommands(seed uint64, with, without []string) {
	own := *g
	own.Rand, own.script = rand.New(rand.NewPCG(seed, 'c')), nil
	own.enable([]feature{{name: "commands", percent: 15}}, with, without)
	if !g.enabled["commands"] {
		return
	}
	for _, s := range g.script {
		own.script = append(own.script, s)
		if s.declares() || !own.chance(25) {
			continue
		}
		node, topic := own.with("rocketmq", 50, "node=1"), own.oneOf(own.topics)
		switch own.IntN(5) {
		case 0:
			own.add("request", own.client(), node, topic, own.maybe(50, "named"), own.maybe(30, "silent"), "expiry="+own.pick(1, 3),
				own.with("bridge", 40, "site=1"))
		case 1, 2:
			own.add("inject", "receipt", topic, "qos="+own.pick(1, 2), own.maybe(30, "expiry=", 1, 5),
				own.with("retained", 20, "retain"), own.with("large", 30, "size=5KB"))
		default:
			own.add("ask", own.client(), node)
		}
	}
	g.script = own.script
}

// track keeps the position in the response to a publish, if the message has asked for receipts.
func (w *world) track(m *message, response []byte) {
	var done struct{ Position string }
	if m.receipt && m.from.site == w.sites[0] && json.Unmarshal(response, &done) == nil && done.Position != "" {
		m.position, w.tracked = done.Position, append(w.tracked, m)
	}
}

// request sends a command, which c answers if it gets it in time.
func (c *client) request(s step) {
	w, b := c.w, c.w.broker(s)
	defer b.finishOverdueAction()
	m := w.newMessage(b.operator, stepf("request topic=%s qos=1 expiry=%d", s.text("topic"), max(s.number("expiry"), 1)))
	m.copies, m.receipt = 1, true
	r := &call{span: since(w.now()), command: m, device: c.device, named: s.has("named"), silent: s.has("silent")}
	w.calls = append(w.calls, r)
	client := ""
	if r.named {
		client = fmt.Sprintf(`,"client":%q`, c.name)
	}
	response, err := b.node(s).api("POST", "/request", fmt.Appendf(nil,
		`{"topic":%q,"payload":%q,"responseTopic":%q,"timeout":%d,"receipt":true%s}`,
		m.topic, m.payload(), responseTopicOf(m), wholeSeconds(m.expiry), client))
	r.to = w.now()
	_ = json.Unmarshal(response, &r.response) // there may be no response
	w.track(m, response)
	if err == nil || r.response.Position != "" {
		m.answered = w.now()
	}
	got := "error"
	if err == nil {
		got = "reply"
	} else if may := r.response.MayHaveArrived; may != nil {
		got = strconv.FormatBool(*may)
	}
	w.expect(s, got)
}

func responseTopicOf(m *message) string { return m.topic[:1] + "/4" }

// expect checks the option want, with which a written script can ask for more than the oracle does.
func (w *world) expect(s step, got string) {
	if want := s.text("want"); want != "" && want != got {
		w.abort("unexpected answer", "%v: %s", s, got)
	}
}

// onCommand notes a delivery, and replies if a call is waiting for that. An MQTT 3 client replies
// without correlation data, which must not count.
func (c *client) onCommand(m *message, p *mqtt.Publish) {
	w := c.w
	if m.receipt && p.QoS > 0 {
		w.handovers = append(w.handovers, &handover{since(w.now()), m, c.conn, p.PacketID, p.Retain})
	}
	for _, r := range w.calls {
		if r.command == m && r.device == c.device && r.to == never && r.reply == nil && !r.silent && c.fuse.packets == 0 {
			r.reply = w.newMessage(c.device, stepf("publish qos=1 topic=%s", responseTopicOf(m)))
			r.reply.via, r.reply.correlation = c.conn, slices.Clone(p.CorrelationData)
			c.transmit(c.begin(&request{message: r.reply}))
		}
	}
}

// endHandover notes a packet that the client has really sent.
func (c *client) endHandover(p wire.Packet) {
	if ack, ok := p.(*mqtt.Ack); ok && (ack.Type == mqtt.PUBACK || ack.Type == mqtt.PUBREC) {
		for _, h := range c.w.handovers {
			if h.conn == c.conn && h.id == ack.PacketID {
				h.end(c.w.now())
			}
		}
	}
}

// ask finds out whether c has acknowledged the latest messages with receipts.
func (c *client) ask(s step) {
	w, state := c.w, ""
	if c.site != w.sites[0] || len(w.tracked) == 0 {
		w.skip("the client's broker has no message with receipts")
		return
	}
	for _, m := range w.tracked[max(len(w.tracked)-3, 0):] {
		began := w.now()
		response, _ := w.brokers[0].node(s).api("GET", "/receipt?client="+c.name+"&position="+m.position, nil)
		w.tracef("%v: %s", m, response)
		var found struct{ State string }
		_ = json.Unmarshal(response, &found) // the oracle checks why there is no state
		state, w.inquiries = found.State, append(w.inquiries, inquiry{span{began, w.now()}, m, c.device, found.State})
	}
	w.expect(s, state)
}
