package model

import (
	"bytes"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/store/backup"
)

// The steps and rules in this file follow "Restore" in docs/operate/backup.md.

// An archive is a backup, with what the model knew when it was taken.
type archive struct {
	data           []byte
	taken          instant
	userChanges    int
	clockAhead     time.Duration
	received       map[*session]map[uint16]string // client.received, for each session that existed
	banned, purged map[*client]bool
	revisions      map[*consumer][]*revision
}

func (b *broker) backUp() {
	if b.clustered {
		b.w.skip("a node on RocketMQ has no backup")
		return
	}
	w := b.w
	a := &archive{
		taken: w.now(), received: map[*session]map[uint16]string{}, banned: map[*client]bool{}, purged: map[*client]bool{},
		revisions: map[*consumer][]*revision{}, clockAhead: b.clock.ahead, userChanges: len(w.userChanges),
	}
	for _, c := range b.clients() {
		a.received[c.session] = maps.Clone(c.received)
		a.banned[c], a.purged[c] = c.bans.overlaps(at(never)), c.mayPurge(at(never))
	}
	for _, c := range w.consumers {
		a.revisions[c] = c.revisions
	}
	a.data, b.archive = b.download("/backup"), a
}

// restore moves the broker to a new machine, or with force replaces its directory. Unless the
// backup is an older one, the clients see nothing that happens after it has begun, so to them it
// must look like a crash.
func (b *broker) restore(s step) {
	w, p, older := b.w, b.nodes[0], s.has("older")
	if b.clustered || (older && b.archive == nil) {
		w.skip("there is no backup")
		return
	}
	b.prepareMove()
	defer w.record(&b.faults, &b.outages, &w.bridgeResets, &b.restores)()
	reconnect := w.suspendLinks()
	for _, c := range b.clients() {
		if c.conn != nil {
			c.abandon(closed)
		}
	}
	if !older {
		b.backUp()
	}
	p.stop(true)
	// An export lacks the bans, and a clock that is set now would age the replaced store too.
	force := s.has("force") && b.archive.clockAhead == b.clock.ahead && !b.migrations.overlaps(since(b.archive.taken))
	p.restoreArchive(force)
	if older {
		b.rollBack(b.archive, force)
		for _, plan := range w.plans {
			defer w.beginChange(plan)()
		}
	}
	w.sleep(pause)
	reconnect()
	p.start()
}

// restoreArchive gives a stopped node a new disk with the backup. With force, the restore finds the
// node's previous files there.
func (p *process) restoreArchive(force bool) {
	w, oldDir, oldDisk := p.w, p.dataDir, p.disk
	p.replaceDisk()
	if force {
		// A failing disk must not prevent the restore. The lists, if any, are on the real disk.
		_, _ = vfs.Clone(oldDisk, vfs.Default, oldDir, p.dataDir)
		for _, l := range node.StoppedLists() {
			for _, name := range l.Files {
				_ = os.Rename(filepath.Join(oldDir, name), filepath.Join(p.dataDir, name))
			}
		}
	}
	if ahead := p.archive.clockAhead; ahead != p.clock.ahead { // it tells the backup's age
		p.clock.set(ahead, w.now())
	}

	r, err := backup.NewReader(bytes.NewReader(p.archive.data))
	w.must("read the backup", err)
	replaced, _, err := node.Restore(r, p.dataDir, force, p.systemTime)
	w.must("restore", err)
	w.must("delete the replaced files", os.RemoveAll(replaced))
	w.must("copy the restored files", copyDurably(p.disk, p.dataDir))
}

// rollBack records that the broker has forgotten everything since a backup, except perhaps who may
// connect.
func (b *broker) rollBack(a *archive, keepsAccess bool) {
	lost := span{a.taken, b.w.now()}
	b.rollbacks, b.relapses = append(b.rollbacks, lost), append(b.relapses, lost)
	for _, r := range b.rewinds {
		r.confirmed = r.confirmed && !r.overlaps(lost)
	}
	if !keepsAccess {
		for _, c := range b.w.userChanges[a.userChanges:] {
			c.undone = min(c.undone, lost.to)
		}
	}
	for c, revisions := range a.revisions {
		for _, r := range slices.Backward(revisions) {
			c.revise(r.rules, lost.to)
			if r.done.at < lost.from && !b.disturbed(at(r.done.at)) {
				break
			}
		}
	}
	for _, c := range b.clients() {
		c.rollBack(a, lost)
		if keepsAccess {
			c.keepAccess(a, lost)
		} else {
			c.rollBackBans(a, lost)
		}
	}
}

// rollBack makes the client start a clean session, unless the restored one still fits its own. In
// that case, the client continues its open exchanges.
func (c *client) rollBack(a *archive, lost span) {
	hasChanged := func(sub *subscription) bool {
		return spans{sub.requested, at(sub.certain.to), at(sub.possible.to)}.overlaps(lost)
	}
	received, existed := a.received[c.session]
	if s := c.session; s == nil || !existed || s.expiry < time.Hour || slices.ContainsFunc(s.subscriptions, hasChanged) {
		c.giveUpSession()
		if c.name == witnessOf(c.site) {
			c.w.unwitnessed = append(c.w.unwitnessed, since(lost.to))
		}
	}
	// The broker cannot know the packet IDs of the deliveries that began after the backup.
	maps.DeleteFunc(c.received, func(id uint16, name string) bool { return received[id] != name })
	for i, p := range c.purges {
		if p.overlaps(lost) {
			c.purges[i].confirmed = never
		}
	}
}

// keepAccess repeats a purge that is still in effect, and ends the session of a deleted user. The
// broker must then report that it has no session.
func (c *client) keepAccess(a *archive, lost span) {
	if c.mayPurge(at(never)) {
		c.purges = append(c.purges, purge{since(lost.to), never})
	}

	changes := where(c.w.userChanges[a.userChanges:], func(u *userChange) bool { return u.user == c.name && u.undone == never })
	mayDisown := func(u *userChange) bool {
		return u.result == userDeleted || u.result == userCreated || u.result == resultUnknown
	}
	if slices.ContainsFunc(changes, mayDisown) {
		c.disownings = append(c.disownings, lost)
		c.giveUpSession()
		c.mustClean = !slices.ContainsFunc(changes, func(u *userChange) bool { return u.result == userDeleted })
	}
}

func (c *client) rollBackBans(a *archive, lost span) {
	c.endBans(lost.to)
	if a.banned[c] {
		c.bans = append(c.bans, since(lost.to))
	}
	if a.purged[c] {
		c.purges = append(c.purges, purge{since(lost.to), never})
	}
}

// applyRollbacks decides the fate of a message that was published after a backup that was restored.
// A will or a delayed message that was waiting in the backup is published again, unless its user
// has been deleted since, in which case it may never be.
func (o *oracle) applyRollbacks(m *message) {
	for _, lost := range m.from.site.rollbacks {
		if !lost.overlaps(span{m.sent.from, m.published.to}) {
			continue
		}
		waited := (m.willOf != nil || m.delayed()) && m.sent.from <= lost.from
		if m.delayed() && m.accepted && m.arrived.to < lost.from && lost.to < m.published.from &&
			!slices.Contains(m.from.disownings, lost) {
			continue
		}
		if m.copies > 1 && m.sent.to > lost.to {
			continue // its publisher has sent it to the restored broker
		}
		m.accepted = false
		if waited {
			m.rejected, m.recurs, m.published = false, true, since(min(m.published.from, lost.to))
		}
	}
}

// recoveries returns the restores and the repairs. The broker treats both as a step back.
func (s *site) recoveries() spans { return slices.Concat(s.restores, s.damages) }

// extraCopies returns how often a QoS 2 message may have been stored again, because the broker
// released its packet ID between two transmissions.
func (m *message) extraCopies() int {
	site := m.from.site
	return min(max(m.copies-1, 0), len(where(slices.Concat(site.recoveries(), site.migrations), m.sent.overlaps)))
}

// mayForget reports whether a restore or repair by t may have undone a delivery's acknowledgment.
func (d *delivery) mayForget(t instant) bool {
	device := d.session.device
	return slices.ContainsFunc(device.site.relapses, func(lost span) bool {
		return lost.to <= t && lost.overlaps(span{d.sent.from, device.deadline(d.sent.to) + checkpointDelay})
	})
}

// copyDurably copies a directory from the real disk.
func copyDurably(to vfs.FS, dir string) error {
	_, err := vfs.Clone(vfs.Default, to, dir, dir, vfs.CloneSync)
	for err == nil && dir != filepath.Dir(dir) {
		var parent vfs.File
		dir = filepath.Dir(dir)
		parent, err = to.OpenDir(dir)
		if err == nil {
			err = errors.Join(parent.Sync(), parent.Close())
		}
	}
	return err
}

// maxQoS returns the highest QoS that m can have at t. A restored bridge does not learn the QoS of
// the values that it reads back, and publishes them at QoS 1. A queued QoS 0 message is forwarded
// at its rule's QoS.
func (o *oracle) maxQoS(m *message, to *site, t instant) byte {
	qos := m.qos
	if qos == 0 && m.mayQueue && (to != o.sites[0] || m.recurs) {
		qos = byte(o.highestRuleQoS(m, t))
	}
	if m.retain && m.recurs && o.sites[0].recoveries().overlaps(span{0, t}) {
		return max(qos, 1)
	}
	return qos
}

// mayRecall reports whether a restored bridge may have connected at t to read back its values.
func (o *oracle) mayRecall(t instant) bool {
	return slices.ContainsFunc(o.sites[0].recoveries(), func(s span) bool { return s.to <= t && t <= o.caughtUp(bridgeKind, s.to) })
}

// mayMissRecall reports whether the operator may have replaced a restored bridge before it had read
// m back. Neither an export nor a new name knows of the restore.
func (o *oracle) mayMissRecall(m *message) bool {
	names, local := o.consumersOf(bridgeKind), o.sites[0]
	return slices.ContainsFunc(where(local.rollbacks, m.published.overlaps), func(lost span) bool {
		recalling := span{lost.to, o.caughtUp(bridgeKind, lost.to)}
		renaming := span{lost.from, recalling.to}
		return local.migrations.overlaps(recalling) || o.lowestRuleQoS(m, recalling.to) == unmatched ||
			(names[0].removals.overlaps(renaming) && names[1].removals.overlaps(renaming))
	})
}
