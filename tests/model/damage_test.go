package model

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// The steps and rules in this file follow "What damage costs" in docs/operate/repair.md. The model
// reads the records that it overwrites, and does not rely on the broker's report of what was lost.

func (g *generator) addDamage() {
	if g.enabled["rocketmq"] {
		g.enabled["damage"] = false
		return
	}
	g.weave(2, func() {
		g.add("damage", g.maybe(15, "view"), "back="+g.pick(0, 1, 2, 3, 5, 8, 20, 50, 200), g.maybe(70, "size=", 16, 16, 512),
			g.maybe(50, "crash"), g.maybe(30, "noise"))
	})
}

// A logRecord is a record in a segment. internal/store/local/record.go describes its layout.
type logRecord struct {
	file     string
	from, to int // its bytes in the file
	isChange bool
	body     []byte
	synced   bool // a later record proves that it is no interrupted write
}

// A damage is the work of one step.
type damage struct {
	*process
	step    step
	crashed bool // the view may not reflect the damaged records
}

func (p *process) damage(s step) {
	w := p.w
	if p.clustered {
		w.skip("a node on RocketMQ has no log")
		return
	}
	isIntact := p.damages == nil
	defer w.record(&p.faults, &p.outages, &p.damages, &w.bridgeResets)()
	crashes := len(p.crashes)
	p.stop(s.has("crash"))
	w.sleep(pause)

	// The model cannot tell what a block of the view holds, so the log must be able to replace it.
	d := damage{p, s, len(p.crashes) > crashes || p.err != nil}
	isComplete := filepath.Base(p.files("log", ".log")[0]) == "00000000000000000000.log"
	hasLost := false
	if s.has("view") && isIntact && isComplete && p.repairs == nil && w.room() <= 0 {
		d.damageView()
	} else {
		hasLost = d.damageLog()
	}

	p.needsRepair = true
	p.start()
	overview, err := p.api("GET", "/overview", nil)
	w.must("get the overview", err)
	if hasLost && !bytes.Contains(overview, []byte("DataDamaged")) {
		w.abort("damage not reported", "%v", s)
	}
}

func (d damage) blockSize() int { return cmp.Or(d.step.number("size"), 4*kb) }

// damageView overwrites the start of a table. Without its view, the broker cannot tell how much
// time has passed since its last record, so a short run first adds a record.
func (d damage) damageView() {
	d.start()
	d.stop(false)
	tables := d.files("view", ".sst")
	d.overwrite(tables[d.step.number("back")%len(tables)], 0, d.blockSize())
}

// damageLog overwrites one block, and reports whether that has destroyed a record.
func (d damage) damageLog() (hasLost bool) {
	records := d.readLog()
	if records == nil {
		return false
	}
	target := records[len(records)-1-d.step.number("back")%len(records)]
	from := (target.from + target.to) / 2 / d.blockSize() * d.blockSize()
	to := from + d.blockSize()
	if from == 0 {
		d.overwrite(target.file, 0, segmentHeader)
	}
	var intactUntil instant
	for _, r := range records {
		if r.file == target.file && r.from < to && from < r.to {
			if lose := d.lossOf(r); lose != nil && d.overwrite(r.file, max(from, r.from), min(to, r.to)) {
				lose()
				hasLost = true
			}
		} else if m := d.messageIn(r); m != nil && !hasLost {
			intactUntil = m.sent.from
		}
	}
	if hasLost && d.crashed {
		d.relapses = append(d.relapses, span{intactUntil, d.w.now()})
	}
	return hasLost
}

// lossOf returns a function that adds the loss of a record to the history. It returns nil if the
// history cannot express that loss, and the record must therefore stay intact.
func (d damage) lossOf(r logRecord) func() {
	m := d.messageIn(r)
	switch {
	case d.crashed && !r.synced:
		return nil
	case m != nil:
		return func() {
			d.w.tracef("%v is damaged", m)
			m.damaged = true
			m.mayReappear = m.mayReappear || (d.crashed && (m.willOf != nil || m.delayed()))
		}
	case !r.isChange:
		return nil
	case !d.crashed:
		return func() {} // the view has the change
	}
	change, err := view.ParseChange(r.body)
	d.w.must("parse a change", err)
	d.w.tracef("the block has a change of kind %d for %q", change.Kind, change.Client)
	c := d.w.client(change.Client)
	switch {
	case change.Kind == store.Release, change.Kind == store.Checkpoint:
		return func() {}
	case change.Kind == store.Progress, change.Kind == store.GroupProgress:
		// Unless a rewind or an import wrote it, such a record holds only acknowledgments.
		if d.rewinds == nil && d.migrations == nil && (c != nil || change.Client == "") {
			return func() {}
		}
	case c == nil || c.name == witnessOf(c.site):
	case change.Kind == store.Pubrec, change.Kind == store.Done2:
		return func() {}
	case change.Kind == store.Detach && c.expiry > time.Hour && d.rewinds == nil && d.migrations == nil:
		return c.loseWills
	default:
		return c.loseChange
	}
	return nil
}

// loseChange records that the client's session lacks a change. The client starts a clean session,
// as its operator would make it do.
func (c *client) loseChange() {
	c.hangUp(closed)
	c.giveUpSession()
	for _, s := range c.sessions {
		for _, sub := range where(s.subscriptions, (*subscription).shared) {
			sub.certain.end(sub.certain.from) // the group may have begun only with its next member
		}
	}
	c.loseWills()
}

// loseWills records that the broker may have forgotten how a connection began or ended.
func (c *client) loseWills() {
	for _, conn := range c.connections {
		if conn.will != nil {
			conn.will.damaged, conn.will.mayReappear = true, true
		}
	}
}

func (d damage) messageIn(r logRecord) *message {
	for _, m := range d.w.messages {
		if !r.isChange && m.size > 0 && m.size <= len(r.body) && bytes.HasPrefix(r.body[len(r.body)-m.size:], m.label()) {
			return m
		}
	}
	return nil
}

// overwrite destroys a part of a file, and reports whether any byte has changed.
func (d damage) overwrite(path string, from, to int) bool {
	old := d.readFile(path)
	old = old[from:min(to, len(old))]
	block := make([]byte, len(old))
	if d.step.has("noise") {
		copy(block, noise())
	}
	f, err := d.disk.Mem().OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	d.w.must("open a file", err)
	_, err = f.WriteAt(block, int64(from))
	d.w.must("damage a file", errors.Join(err, f.Sync(), f.Close()))
	return !bytes.Equal(old, block)
}

const segmentHeader, recordHeader = 64, 36

// readLog returns the intact records of a stopped broker.
func (p *process) readLog() (records []logRecord) {
	const kindChange = 2
	le, table := binary.LittleEndian, crc32.MakeTable(crc32.Castagnoli)
	var offsets []int64
	var watermark int64
	for _, path := range p.files("log", ".log") {
		data := p.readFile(path)
		end := len(bytes.TrimRight(data, "\x00"))
		verifies := func(part, sum []byte) bool { return crc32.Update(le.Uint32(data[12:]), table, part) == le.Uint32(sum) }
		for from := segmentHeader; from < min(end, len(data)-recordHeader); {
			header := data[from:][:recordHeader]
			if !verifies(header[4:], header) {
				from++
				continue
			}
			to := min(from+recordHeader+int(le.Uint32(header[8:])), len(data))
			if body := data[from+recordHeader : to]; verifies(body, header[4:]) {
				records = append(records, logRecord{file: path, from: from, to: to, isChange: header[32] == kindChange, body: body})
				offset := int64(le.Uint64(header[16:]))
				offsets, watermark = append(offsets, offset), max(watermark, offset-int64(le.Uint32(header[12:])))
			}
			from = to
		}
	}
	for i, offset := range offsets {
		records[i].synced = offset < watermark
	}
	return records
}

// files returns the sorted paths in a subdirectory of dataDir.
func (p *process) files(dir, suffix string) (paths []string) {
	names, err := p.disk.List(filepath.Join(p.dataDir, dir))
	p.w.must("list a directory", err)
	for _, name := range slices.Sorted(slices.Values(names)) {
		if strings.HasSuffix(name, suffix) {
			paths = append(paths, filepath.Join(p.dataDir, dir, name))
		}
	}
	return paths
}

func (p *process) readFile(path string) []byte {
	f, err := p.disk.Mem().Open(path)
	p.w.must("open a file", err)
	defer f.Close()
	data, err := io.ReadAll(f)
	p.w.must("read a file", err)
	return data
}

// applyDamage decides the fate of a message that was in a damaged block.
func (m *message) applyDamage() {
	m.accepted = m.accepted && !m.damaged
	if m.mayReappear {
		m.rejected, m.recurs, m.published = false, true, since(m.sent.from)
	}
}

// mayBeWithdrawn reports whether a repair may have removed the session before t, because it had no
// subscription and one could have been lost.
func (s *session) mayBeWithdrawn(t instant) bool {
	return slices.ContainsFunc(s.device.site.damages, func(repair span) bool {
		return repair.overlaps(span{s.lastConnection().opened.to, t}) &&
			!slices.ContainsFunc(s.subscriptions, func(sub *subscription) bool { return sub.certain.overlaps(at(repair.from)) })
	})
}
