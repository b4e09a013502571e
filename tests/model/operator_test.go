package model

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store/backup"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
)

var errNoTarget = errors.New("no such session, connection or ban")

func (w *world) request(port uint16, method, path string, body []byte) (response []byte, err error) {
	r, err := http.NewRequest(method, fmt.Sprint("http://", memnet.Loopback(port), path), bytes.NewReader(body))
	w.must("build a request", err)
	r.Header.Set("Content-Type", "application/json")
	w.block(method+" "+path, func() {
		var res *http.Response
		transport := &http.Transport{DialContext: w.host.Dial, DisableKeepAlives: true, DisableCompression: true}
		if res, err = transport.RoundTrip(r); err != nil {
			return
		}
		defer res.Body.Close()
		if response, err = io.ReadAll(res.Body); res.StatusCode == http.StatusNotFound || res.StatusCode == http.StatusConflict {
			err = errNoTarget
		} else if res.StatusCode >= http.StatusMultipleChoices {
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

func (c *client) kick() {
	defer c.w.record(&c.kicks)()
	c.node.manage("POST", "/client/disconnect", fmt.Sprintf(`{"id":%q}`, c.name))
}

func (c *client) deleteSession() {
	defer c.w.record(&c.kicks)()
	deleted := c.node.manage("DELETE", "/client?id="+c.name, "")
	c.hangUp(lost)
	c.node.finishOverdueAction()
	c.giveUpSession()
	c.mustClean = !deleted
}

func (c *client) ban(s step) {
	if c.site.disturbed(at(c.w.now())) { // the outcome would be unknown
		return
	}
	p := purge{since(c.w.now()), never}
	c.bans = append(c.bans, p.span)
	if c.node.manage("POST", "/bans", fmt.Sprintf(`{"kind":"client","value":%q,"purge":%t}`, c.name, s.has("purge"))) {
		p.confirmed = c.w.now()
	}
	if c.endPurges(c.w.now()); s.has("purge") { // the new ban replaces the old one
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
	if c.bans.overlaps(at(never)) && !c.site.disturbed(at(c.w.now())) &&
		c.node.manage("DELETE", "/bans?kind=client&value="+c.name, "") {
		c.endBans(c.w.now())
	}
}

func (b *broker) inject(s step) {
	defer b.finishOverdueAction()
	m := b.w.newMessage(b.w.operator, s)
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
			payload := []byte(m.Payload)
			if m.Encoding == "hex" {
				payload, _ = hex.DecodeString(m.Payload)
			}
			if len(payload) < idDigits || payload[0] == '{' { // a deletion, bridge state or event
				continue
			}
			id, err := strconv.Atoi(string(payload[:idDigits]))
			b.w.must("identify a listed message", err)
			b.listed = append(b.listed, listed{b.w.messages[id], m.Client, m.User})
		}
	}
}

// prepareMove ends the faults, as an operator would before moving a broker.
func (b *broker) prepareMove() {
	b.w.repair()
	b.reprieve()
	if b.w.supervise(); b.disturbed(at(b.w.now())) {
		b.w.sleep(b.grace())
	}
}

// restore moves the broker with a backup. The clients see nothing that happens after the backup
// has begun, so to them it must look like a crash.
func (b *broker) restore() {
	if b.clustered || len(b.w.links) > 0 { // a remote broker would notice the rollback
		return
	}
	b.prepareMove()
	defer b.beginOutage()()
	w, p := b.w, b.nodes[0]
	for _, c := range w.clients {
		if c.conn != nil {
			c.abandon(closed)
		}
	}
	archive, err := b.nodes[0].api("GET", "/backup", nil)
	w.must("back up", err)
	p.stop(true)
	p.replaceDisk()
	r, err := backup.NewReader(bytes.NewReader(archive))
	w.must("read the backup", err)
	_, err = r.Restore(p.dataDir, false)
	w.must("restore", err)
	w.must("copy the restored files", copyDurably(p.disk, p.dataDir))
	w.sleep(pause)
	p.start()
}

// copyDurably copies a directory from the real disk.
func copyDurably(to vfs.FS, dir string) error {
	_, err := vfs.Clone(vfs.Default, to, dir, dir, vfs.CloneSync)
	for err == nil && dir != filepath.Dir(dir) {
		var parent vfs.File
		dir = filepath.Dir(dir)
		if parent, err = to.OpenDir(dir); err == nil {
			err = errors.Join(parent.Sync(), parent.Close())
		}
	}
	return err
}

// migrate moves the broker with an export, after its clients have lost their connections.
func (b *broker) migrate() {
	if len(b.w.links) > 0 || b.w.hasWebhook() { // they would keep forwarding after the export
		return
	}
	b.prepareMove()
	w := b.w
	defer w.record(&b.faults, &b.outages, &b.migrations)()
	for _, c := range w.clients {
		c.hangUp(lost)
		c.endBans(w.now()) // an export has no bans
	}
	w.sleep(pause)
	file, err := b.nodes[0].api("GET", "/export", nil)
	w.must("export", err)
	w.tracef("%.3000s", file)
	for _, p := range b.nodes {
		p.stop(false)
	}
	p := b.nodes[0]
	oldDir, oldDisk := p.dataDir, p.disk
	b.start()
	report, err := p.api("POST", "/import", file)
	// An export that does not fit must be refused. The operator then returns to the old machine.
	if room := w.room(); room > 0 && len(file) > room/3 && strings.Contains(fmt.Sprint(err, string(report)), "the store is full") {
		p.stop(false)
		p.dataDir, p.disk = oldDir, oldDisk
		w.must("lift the bans", os.RemoveAll(filepath.Join(oldDir, "bans.jsonl")))
		p.start()
		return
	}
	if w.must("import", err); !bytes.Contains(report, []byte(`"done":true`)) {
		w.abort("failed to import", "%s", report)
	}
}

// collectDrops adds the counters of a process that is about to end to the history.
func (p *process) collectDrops() {
	if p.w.busy { // waiting for the metrics would end the race
		p.dropsPartial = true
		return
	}
	page, err := p.w.request(p.port+2, "GET", "/metrics", nil)
	if p.lostPower() {
		p.dropsPartial = true
		return
	}
	if isClosed(p.exited) {
		p.w.abort("broker exited", "%v", p.err)
	}
	p.w.must("read the metrics", err)
	for line := range strings.Lines(string(page)) {
		series, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		if why, ok := reasonOf(series); ok && value != "0" {
			p.w.tracef("%s %s", series, value)
			n, err := strconv.Atoi(value)
			p.w.must("parse a counter", err)
			p.drops[why] += n
		}
	}
}
