package changelog

import (
	"encoding/hex"
	"errors"
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// Next is the offset at which reading queue q goes on, and the note that came with what was read last.
func (c *Changelog) Next(q int) (next int64, note []byte) {
	c.queues[q].reading.Lock()
	defer c.queues[q].reading.Unlock()
	return c.queues[q].next, c.queues[q].note
}

// Read takes the records of queue q from Next on, in order and without a gap; next is where the log goes
// on after them. note is kept for the reader. An error is the view's, and nothing more can be applied.
//
// Afterwards Next may differ from next, because of a snapshot. The reader then goes on there, and calls
// Begin when it has reached the end again.
func (c *Changelog) Read(q int, entries []Entry, next int64, note []byte) error {
	for more := true; more; {
		// A snapshot describes the state right after the message with its begin record.
		n, partNext, partNote := countThroughBegin(entries), next, note
		if more = n < len(entries); more {
			partNext, partNote = entries[n].Offset, nil
		}
		jumped, err := c.readPart(q, entries[:n], partNext, partNote)
		if err != nil {
			return fmt.Errorf("update the view of sessions: %w", err)
		}
		more, entries = more && !jumped, entries[n:]
	}
	return nil
}

// countThroughBegin counts the entries up to the end of the first message that has a begin record.
func countThroughBegin(entries []Entry) int {
	for i := range entries {
		var r record
		if data := entries[i].Data; len(data) > 1 && kind(data[1]) == kindSnapshot && r.parse(data) == nil && len(r.body) > 0 && r.body[0] == partBegin {
			for offset := entries[i].Offset; i < len(entries) && entries[i].Offset == offset; {
				i++
			}
			return i
		}
	}
	return len(entries)
}

// readPart reports whether reading goes on somewhere else than at next.
func (c *Changelog) readPart(q int, entries []Entry, next int64, note []byte) (jumped bool, err error) {
	var read []happening
	err = c.updateQueue(q, func(qu *queue) (err error) {
		if err := c.keeper.Failed(); err != nil {
			return err
		}
		next = max(next, qu.next)
		switch qu.snapshots.status {
		case seeking:
			c.seekLocked(q, entries, next)
		case loading:
			err = c.loadLocked(q, entries, next)
		case unread:
			c.readFromStartLocked(q)
			fallthrough
		default:
			read, err = c.applyLocked(q, entries, next, note)
		}
		return err
	})
	if err != nil {
		return false, err
	}
	var e effects
	c.mu.Lock()
	for i := 0; i < len(read) && !c.closed; i++ {
		c.advanceChainsLocked(q, &read[i], &e)
	}
	c.mu.Unlock()
	e.run(c)
	err = c.updateQueue(q, func(qu *queue) (err error) {
		s := &qu.snapshots
		if s.status == synced || s.status == guessing {
			qu.beats.known = qu.beats.heard // what was read has had its effects
		}
		switch {
		case s.status == superseded:
			err, jumped = c.adoptLocked(q), true
		case s.status == stranded && qu.atEnd && s.phase == upgrading: // a snapshot may never come
			err, jumped = c.clearLocked(q, s.first, keepNothing), true
		}
		jumped = jumped || qu.next != next
		return err
	})
	if errors.Is(err, store.ErrClosed) { // by an effect
		return true, nil
	}
	return jumped, err
}

// happening is a record that was read, and what became of it.
type happening struct {
	record
	outcome
	mine   bool // this node wrote it, under the id that it had then
	fenced bool // it is the fence of this node
	shares []shareNote

	beginsSnapshot bool
	unsynced       bool // this node waits for a snapshot, so its result means nothing
	upgrading      bool // snapshots.phase as of this record
}

// now is what is known of the name since; nil: nothing.
func (hp *happening) now() *head {
	if hp.valid {
		return hp.is
	}
	return hp.was
}

// applyLocked brings the view up to date. It stops early at a snapshot that this node has to load.
// reading is held.
func (c *Changelog) applyLocked(q int, entries []Entry, next int64, note []byte) ([]happening, error) {
	qu := &c.queues[q]
	if len(entries) > 0 && qu.since == 0 {
		qu.since = entries[0].Time
	}
	x := c.beginTxnLocked(q)
	defer x.Close()
	read := make([]happening, 0, len(entries))
	writes := false // this node is to write a snapshot
	for i := 0; i < len(entries) && qu.snapshots.status != superseded; i++ {
		en := &entries[i]
		if en.Offset < qu.next {
			continue
		}
		c.stats.Read.Add(1)
		qu.newest = max(qu.newest, en.Time)
		var hp happening
		if err := hp.parse(en.Data); err != nil {
			c.passOver(q, en.Offset, err)
			continue
		}
		x.rec, x.clock = &view.Record{Offset: en.Offset, Time: en.Time, Run: int64(hp.node)}, qu.newest
		if err := c.applyRecordLocked(x, &hp); err != nil {
			return nil, fmt.Errorf("the record at offset %d of queue %d: %w", en.Offset, q, err)
		}
		writes = writes || hp.beginsSnapshot && hp.mine
		read = append(read, hp)
	}
	if len(entries) > 0 {
		if err := qu.buryNamesLocked(x, qu.newest); err != nil {
			return nil, err
		}
	}
	c.countDroppedWills(x)
	qu.next, qu.note = next, note
	if s := &qu.snapshots; s.status == superseded || next <= s.latest.end {
		// The state is not that of this offset, or depends on an end record that a truncation could
		// still remove. Without a note, the reader starts over after a restart or a new connection.
		qu.note = nil
	}
	if err := c.commit(x, qu); err != nil {
		return nil, err
	}
	c.noteBeginTimeLocked(q)
	if writes && qu.atEnd {
		return read, c.startWriterLocked(q)
	}
	return read, nil
}

func (c *Changelog) applyRecordLocked(x *txn, hp *happening) (err error) {
	q := int(x.q)
	qu := &c.queues[q]
	x.shares, x.unsound = nil, nil
	if hp.kind == kindSnapshot {
		err = c.applySnapshotLocked(x, hp)
	} else {
		qu.snapshots.records++
		hp.outcome, err = x.apply(&hp.record)
	}
	if err != nil {
		return err
	}
	if x.unsound != nil {
		c.passOver(q, x.rec.Offset, x.unsound)
	}
	if !hp.valid {
		c.stats.Void.Add(1)
	}
	c.noteNodeLocked(qu, q, hp)
	if hp.kind == kindBeat {
		qu.snapshots.hear(&hp.record, hp.mine, x.now)
	}
	err = c.noteLegacyLocked(x, hp)
	hp.upgrading, hp.unsynced = qu.snapshots.phase == upgrading, qu.snapshots.status == stranded
	hp.shares = x.shares
	c.noteSharesLocked(hp.shares, x.now)
	hp.body = nil // the entry's
	return err
}

// passOver tells that a record, or a part of it, does nothing here: a later version has written it, or it is damaged.
func (c *Changelog) passOver(q int, offset int64, err error) {
	c.stats.Unreadable.Add(1)
	c.log.Warn("a record of the sessions' changelog is passed over, or a part of it", "queue", q, "offset", offset, "err", err)
}

// beginTxnLocked begins a transaction of queue q. reading is held.
func (c *Changelog) beginTxnLocked(q int) *txn {
	t := view.Begin(c.db)
	t.Groups = &c.groups
	return &txn{Txn: t, q: uint16(q), origin: c.queues[q].origin, clock: c.queues[q].newest, since: c.queues[q].since, peers: c.queues[q].peers, now: c.opts.Now()}
}

func (c *Changelog) commit(x *txn, qu *queue) error {
	more := x.Sessions()
	qu.sessions += more
	if err := errors.Join(x.Set(queueKey(keyQueue, x.q), qu.encode(nil)), x.Set(queueKey(keySnapshots, x.q), qu.snapshots.encode(qu.next))); err != nil {
		return err
	}
	if err := x.Apply(); err != nil {
		return err
	}
	c.sessions.Add(more)
	return nil
}

// noteNodeLocked notes what a record says of the nodes. reading is held.
func (c *Changelog) noteNodeLocked(qu *queue, q int, hp *happening) {
	c.mu.Lock()
	defer c.mu.Unlock()
	me := c.nodes[q]
	hp.mine = hp.node == me
	switch {
	case hp.kind == kindBeat && hp.mine:
		now := c.opts.Now()
		if gap := now.Sub(qu.beats.seen); gap > 2*c.opts.Beat && !qu.beats.seen.IsZero() { // as those of others are about to
			qu.noteDeafTimeLocked(gap, now)
		}
		qu.beats.landed(hp.valid, hp.seq, now)
	case hp.kind == kindFence && hp.valid && hp.name == nodeName(me):
		hp.fenced = true
		if !hp.mine {
			c.stats.Fenced.Add(1)
		}
		c.renewIDLocked(q) // the new id tells later records of this node from earlier ones
		qu.beats = beats{}
	}
}

// advanceChainsLocked has the chains follow what was read. mu is held.
func (c *Changelog) advanceChainsLocked(q int, hp *happening, e *effects) {
	switch {
	case hp.kind == kindSnapshot || hp.unsynced:
		return
	case !c.ready[q]: // what was read before is read again: chains follow when it was read to its end
		if ch := c.chains[hp.name]; ch != nil && hp.mine && ch.under != nil && ch.under.seq == hp.seq && ch.under.read == nil {
			ch.under.read = &hp.outcome
		}
		return
	case hp.fenced:
		c.fenced(q, hp.mine, e)
		c.notifyGroups(hp, e)
		return
	case hp.kind == kindBeat && hp.mine:
		c.overtaken(q, hp.seq, e)
	case hp.kind == kindFence && hp.valid && hp.name != nodeName(hp.node): // else it has left
		c.log.Warn("a node is taken for dead: it was not heard of for too long", "queue", q, "node", hex.EncodeToString([]byte(hp.name)),
			"hint", "its clients' sessions can be taken over")
	}
	defer c.notifyGroups(hp, e)
	if hp.kind == kindBeat || hp.kind == kindFence {
		return
	}
	c.answerLegacyLocked(q, hp, e)
	ch := c.chains[hp.name]
	own := ch != nil && hp.mine && ch.under != nil && ch.under.seq == hp.seq
	if ch != nil && hp.valid {
		ch.head = *hp.is
	} else if own { // void: it was built on something old
		ch.head = head{last: none}
		if hp.was != nil {
			ch.head = *hp.was
		}
	}
	if own {
		c.landed(ch, &hp.outcome, e)
	} else if is := hp.now(); is != nil && is.owner == c.nodes[q] && (hp.kind == kindConnect && hp.valid || hp.kind == kindState) {
		c.stray(hp.name, is, e)
	}
	if ch != nil && hp.valid && c.chains[hp.name] == ch {
		c.heard(ch, hp, e)
	}
}

// notifyGroups tells of the groups that a record has changed.
func (c *Changelog) notifyGroups(hp *happening, e *effects) {
	for i := range hp.shares {
		filter := hp.shares[i].filter
		e.call(func() { c.opts.Shared(filter) })
	}
}

// fenced is told when this node has left queue q, or others took it for dead there: it owns nothing in it any more.
func (c *Changelog) fenced(q int, left bool, e *effects) {
	if !left {
		c.log.Error("other nodes took this one for dead: connections of its clients end", "queue", q,
			"hint", "it did not write to the sessions' changelog in time: look for a process that was stopped, or for a slow broker")
	}
	e.appends = nil // what was read before the fence, together with it, led to records under the new id, as if it were the former one
	for _, ch := range c.listChainsLocked(q) {
		c.unsend(ch, e) // it will come back under the former id, and says nothing then
		c.askNoMore(ch)
		ch.head.owner, ch.head.former = 0, 0 // nearly: what is not so makes the next record void, which is made again
		if ch.role == waiting {
			c.giveUp(ch, e)
		} else {
			c.lost(ch, e)
		}
		c.settle(ch, e)
	}
}

// unsend has what is under way not come back. It is made again, unless it is about a connection before the one that is on its way now.
func (c *Changelog) unsend(ch *chain, e *effects) {
	f := ch.under
	if f == nil {
		return
	}
	ch.under = nil
	if f.kind == kindWill {
		ch.wills = append(f.items, ch.wills...)
		return
	}
	if ch.role == joining || ch.role == waiting {
		for i := range f.items {
			c.end(&f.items[i], false, ch.name, e)
		}
		return
	}
	ch.queued = append(f.items, ch.queued...)
}
