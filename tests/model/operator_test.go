package model

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
)

// A request that fails with one of these errors has had no effect, and never will.
var (
	errNoTarget   = errors.New("no such session, connection or ban")
	errOutOfReach = errors.New("the target's node cannot be asked")
)

var blamesNode = regexp.MustCompile(`connected to another node|is not covered`)

func (w *world) request(port uint16, method, path string, body []byte) (response []byte, err error) {
	r, err := http.NewRequest(method, fmt.Sprint("http://", memnet.Loopback(port), path), bytes.NewReader(body))
	w.must("build a request", err)
	r.Header.Set("Content-Type", "application/json")
	w.block(method+" "+path, func() {
		var res *http.Response
		transport := &http.Transport{DialContext: w.host.Dial, DisableKeepAlives: true, DisableCompression: true}
		res, err = transport.RoundTrip(r)
		if err != nil {
			return
		}
		defer res.Body.Close()
		response, err = io.ReadAll(res.Body)
		switch isRefused := res.StatusCode == http.StatusNotFound || res.StatusCode == http.StatusConflict; {
		case isRefused && blamesNode.Match(response):
			err = fmt.Errorf("%w: %s", errOutOfReach, response)
		case isRefused:
			err = fmt.Errorf("%w: %s", errNoTarget, response)
		case res.StatusCode >= http.StatusMultipleChoices:
			err = fmt.Errorf("%s: %s", res.Status, response)
		}
	})
	w.tracef("%s %s: %v", method, path, err)
	return response, err
}

func (p *process) api(method, path string, body []byte) ([]byte, error) {
	return p.w.request(p.port+1, method, "/api/v1"+path, body)
}

// manage performs an action that may fail only because of a fault, or because its target does not
// exist. It reports whether the action has certainly taken effect.
func (p *process) manage(method, path, body string) bool {
	began := p.w.now()
	_, err := p.api(method, path, []byte(body))
	if !errors.Is(err, errNoTarget) && !p.disturbed(span{began, p.w.now()}) {
		p.w.must("manage the broker", err)
	}
	return err == nil
}

// forward is like manage, for an action that the node may have to pass on to another one.
func (p *process) forward(method, path, body string) action {
	a := action{span: at(p.w.now()), request: method + " " + path}
	_, a.err = p.api(method, path, []byte(body))
	a.to = p.w.now()
	if !errors.Is(a.err, errNoTarget) && !p.disturbed(a.span) && !p.mayLackAnswers(a.span) {
		p.w.must("act on a client", a.err)
	}
	return a
}

func (a action) isRefused() bool {
	return errors.Is(a.err, errNoTarget) || errors.Is(a.err, errOutOfReach)
}

// undergo sends an action on the client to the step's node. One that is refused excuses nothing.
func (c *client) undergo(s step, method, path, body string) action {
	a := c.w.brokerOf(c.site).node(s).forward(method, path, body)
	c.actions = append(c.actions, a)
	if !a.isRefused() {
		c.kicks = append(c.kicks, a.span)
	}
	if a.err == nil { // the next step must not hide a connection that has survived
		c.w.runUntil(c.site.lag()+pause, func() bool { return c.conn == nil || c.stalled != never })
	}
	return a
}

func (c *client) kick(s step) {
	c.undergo(s, "POST", "/client/disconnect", fmt.Sprintf(`{"id":%q}`, c.name))
}

func (c *client) deleteSession(s step) {
	a := c.undergo(s, "DELETE", "/client?id="+c.name, "")
	if a.isRefused() {
		return
	}

	defer c.w.record(&c.kicks)()
	c.hangUp(lost)
	if a.err != nil {
		c.node.finishOverdueAction()
	}
	c.giveUpSession()
	c.mustClean = a.err != nil
}

func (c *client) ban(s step) {
	if c.banIsUncertain() {
		c.w.skip("the outcome would be unknown")
		return
	}
	p := purge{since(c.w.now()), never}
	c.bans = append(c.bans, p.span)
	if c.node.manage("POST", "/bans", fmt.Sprintf(`{"kind":"client","value":%q,"purge":%t}`, c.name, s.has("purge"))) {
		p.confirmed = c.w.now()
	}
	c.endPurges(c.w.now())
	if s.has("purge") { // the new ban replaces the old one
		c.purges = append(c.purges, p)
	}
}

func (d *device) endBans(t instant) {
	d.bans.end(t)
	d.endPurges(t)
}

func (d *device) endPurges(t instant) {
	for i := range d.purges {
		d.purges[i].end(t)
	}
}

func (c *client) unban() {
	if !c.bans.overlaps(at(never)) || c.banIsUncertain() {
		c.w.skip("there is no ban, or the outcome would be unknown")
	} else if c.node.manage("DELETE", "/bans?kind=client&value="+c.name, "") {
		c.endBans(c.w.now())
	}
}

// banIsUncertain reports whether a change of the bans might be lost, or reach only some nodes.
func (c *client) banIsUncertain() bool {
	return c.node.doomed != nil || (c.site.clustered && c.site.disturbed(at(c.w.now())))
}

func (b *broker) inject(s step) *message {
	defer b.finishOverdueAction()
	m := b.w.newMessage(b.operator, s)
	m.receipt = s.has("receipt") && m.qos > 0 && !m.delayed()
	body, err := json.Marshal(map[string]any{
		"topic": m.address(), "payload": m.payload(), "encoding": "base64", "qos": m.qos, "retain": m.retain,
		"expiry": wholeSeconds(m.expiry), "receipt": m.receipt,
	})
	b.w.must("encode a message", err)
	m.copies = 1
	if response, err := b.nodes[0].api("POST", "/publish", body); err == nil {
		b.w.track(m, response)
		m.answered = b.w.now()
	}
	return m
}

func (b *broker) cancelDelayed() {
	defer b.w.record(&b.cancels)()
	b.nodes[0].manage("DELETE", "/delayed?expect=100000", "")
	b.finishOverdueAction()
}

// finishOverdueAction ends an outage of RocketMQ, because an action that has timed out may still
// take effect afterward.
func (b *broker) finishOverdueAction() {
	if b.clustered && len(b.repairs) > 0 {
		b.repair()
		b.w.sleep(b.grace())
	}
}

// listMessages records whom the API names as the publishers of the stored messages.
func (b *broker) listMessages() {
	for _, path := range []string{"/retained", "/messages/history?filter=%23&limit=20"} {
		body, err := b.nodes[0].api("GET", path, nil)
		b.w.must("list messages", err)
		var page struct {
			Messages []struct{ Payload, Encoding, Client, User string }
		}
		b.w.must("decode the messages", json.Unmarshal(body, &page))
		for _, m := range page.Messages {
			payload := decodePayload(m.Payload, m.Encoding)
			if len(payload) < idDigits || payload[0] == '{' { // a deletion, bridge state or event
				continue
			}
			id, err := strconv.Atoi(string(payload[:idDigits]))
			b.w.must("identify a listed message", err)
			b.listed = append(b.listed, listed{b.w.messages[id], m.Client, m.User})
		}
	}
}

func decodePayload(text, encoding string) []byte {
	if encoding != "hex" {
		return []byte(text)
	}
	payload, _ := hex.DecodeString(text) // the callers check the result
	return payload
}
