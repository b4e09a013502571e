package model

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// prepareMove leaves the faults in place, except for those that would keep the broker from storing
// the last state of its clients.
func (b *broker) prepareMove() {
	w := b.w
	if len(w.links) > 0 {
		w.settle() // the witness must see what has crossed the bridge
	}
	b.reprieve()
	if b.clustered {
		b.repair()
		b.awaitUserCopies()
		w.met = slices.Clone(w.ongoing)
	}
	w.supervise()
	if b.clustered && b.disturbed(at(w.now())) {
		w.sleep(b.grace())
	}
	if c := w.client(witnessOf(b.site)); c != nil && (c.conn == nil || b.disturbed(at(w.now()))) {
		w.unwitnessed = append(w.unwitnessed, span{b.faults.gapBefore(w.now(), b.grace()), w.now()})
	}
}

// download gets a backup or an export. If a fault prevents that, the operator ends the fault.
func (b *broker) download(path string) []byte {
	file, err := b.nodes[0].api("GET", path, nil)
	if err != nil && b.disturbed(at(b.w.now())) {
		b.repair()
		b.reprieve()
		b.supervise()
		b.w.sleep(b.grace())
		file, err = b.nodes[0].api("GET", path, nil)
	}
	b.w.must("get "+path, err)
	return file
}

// migrate moves the broker with an export, after its clients have lost their connections.
func (b *broker) migrate(s step) {
	b.prepareMove()
	w := b.w
	defer w.record(&b.faults, &b.outages, &b.migrations, &w.bridgeResets)()
	reconnect := w.suspendLinks() // no message may arrive after the export
	if b.site == w.sites[0] {
		w.stopPrograms()
		defer w.startPrograms()
	}
	for _, c := range b.clients() {
		c.hangUp(lost)
		c.endBans(w.now()) // an export has no bans
	}
	w.sleep(pause)
	file := b.download("/export")
	w.tracef("%.3000s", file)
	for _, p := range b.nodes {
		p.stop(false)
	}
	b.repair()
	p := b.nodes[0]
	oldDir, oldDisk := p.dataDir, p.disk
	mayNotFit := w.room() > 0 && len(file) > w.room()/3
	if s.has("running") && !mayNotFit {
		b.start()
		b.serveBeforeImport(s, reconnect)
	} else {
		defer w.omitConsumers()()
		reconnect()
		b.start()
	}
	report, err := p.api("POST", "/import", file)
	// An export that does not fit must be refused. The operator then returns to the old machine.
	w.tracef("%s", report)
	if mayNotFit && strings.Contains(fmt.Sprint(err, string(report)), "the store is full") {
		p.stop(false)
		p.dataDir, p.disk = oldDir, oldDisk
		w.must("lift the bans", os.RemoveAll(filepath.Join(oldDir, "bans.jsonl")))
		w.must("lift the bans", os.RemoveAll(filepath.Join(oldDir, "bans.jsonl.witness")))
		p.start()
		return
	}
	w.must("import", err)
	if !bytes.Contains(report, []byte(`"done":true`)) {
		w.abort("failed to import", "%s", report)
	}
	if s.has("late") {
		b.completeExchanges()
	}
	if w.hasUsers && b.clustered { // a node that lost RocketMQ now would keep its empty list
		w.sleep(b.lag())
	}
}

// completeExchanges leaves the publishers as if the old broker had answered their PUBRELs after the
// export. They then reuse packet IDs that the export holds.
func (b *broker) completeExchanges() {
	for _, c := range b.clients() {
		c.requests = slices.DeleteFunc(c.requests, func(r *request) bool { return r.released })
	}
}

// serveBeforeImport gives the consumers of a new broker a message and a connection of their own.
func (b *broker) serveBeforeImport(s step, reconnect func()) {
	w := b.w
	if c := w.client(witnessOf(b.site)); c != nil {
		c.giveUpSession()
		w.connectWitnesses()
	}
	reconnect()
	b.inject(stepf("inject topic=%s qos=%d", s.text("topic"), s.number("qos"))).beforeImport = true
	w.sleep(s.seconds("for") + pause)
}

// omitConsumers takes the consumers out of the configuration until add is called.
func (w *world) omitConsumers() (add func()) {
	var omitted []*plan
	for _, p := range w.plans {
		if !p.omitted {
			p.omitted, omitted = true, append(omitted, p)
		}
	}
	return func() {
		for _, p := range omitted {
			p.omitted = false
		}
		if omitted != nil {
			w.brokers[0].reconfigure(step{"reload"})
		}
	}
}
