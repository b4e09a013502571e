package changelog

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// A log can lose its end, or all that it had, and another one can take its place, with yesterday's records or none. Then a node reads the queue again from its beginning, and keeps
// beside the view what it knew of each name. When it has read the queue to its end, it appends those again of which the log has nothing as new. All nodes that knew them do, and the
// first one counts. What is kept is in the database: so a node that is started again goes on, and a million sessions take no memory.

// repair is what this node knew of a name before its queue was read again.
type repair struct {
	last, time int64  // of the last valid record; or time is that of the newest one that it was made from
	body       []byte // of a kindState record
}

func (r *repair) encode() []byte {
	return append(binary.AppendVarint(binary.AppendVarint(nil, r.last), r.time), r.body...)
}

func (r *repair) decode(b []byte) error {
	d := newDecoder(b)
	r.last, r.time = d.Int(), d.Int()
	r.body = d.B
	return d.Err
}

// isNeeded says that the log, of which h is known now, has nothing of the name that is as new. What another node has appended again counts by what that one knew. Offsets tell it only
// of records of one time: they may be those of another log.
func (r *repair) isNeeded(h *head) bool {
	at := h.newest()
	return h.last == none || at < r.time || at == r.time && h.knew == 0 && h.last < r.last
}

const (
	repairChunk = 1000        // names that are written at once to the view
	repairMost  = 5000        // names that are appended at once, and wait for their records to come back
	repairAgain = time.Second // until what was appended is looked at again
)

// Rebuild has the view of queue q built again from the log, which now begins at from. Reading goes on at
// Next, and Begin follows. What this node knew is appended again if the log lacks it. With a gap it is
// outdated instead, because the log has dropped records that this node had not read.
func (c *Changelog) Rebuild(q int, from int64, gap bool) error {
	return c.updateQueue(q, func(qu *queue) error {
		keep := keepNothing
		switch s := &qu.snapshots; {
		case gap:
			keep = dropKept
		case s.status == synced && qu.next > s.latest.end, s.status == guessing: // not a snapshot that is being replayed
			keep = keepAll
		}
		return c.clearLocked(q, from, keep)
	})
}

// keeping says what clearLocked sets aside for repair.
type keeping byte

const (
	dropKept    keeping = iota // nothing, and it drops what was set aside earlier
	keepNothing                // more than that
	keepMissing                // everything, to be appended only where the log has nothing at all
	keepAll                    // everything, to be appended where the log has nothing as new
)

// clearLocked empties the state of queue q, whose log begins at from. reading is held.
func (c *Changelog) clearLocked(q int, from int64, keep keeping) error {
	qu := &c.queues[q]
	c.mu.Lock()
	c.ready[q], qu.repair = false, repairing{any: true}
	for _, ch := range c.chains {
		if ch.q == q && ch.under != nil {
			ch.under.read = nil
		}
	}
	c.mu.Unlock()
	names, err := c.namesOf(q)
	if err != nil {
		return err
	}
	x := c.beginTxnLocked(q)
	defer x.Close()
	x.rec = &view.Record{}
	for i, name := range names {
		if err := c.setAside(x, name, keep); err != nil {
			return err
		}
		if i%repairChunk == repairChunk-1 {
			if err := x.Apply(); err != nil { // if the process dies before the rest, the same begins again
				return err
			}
		}
	}
	for node := range qu.peers { // ids are of one queue
		if err := x.EndCheckpoint(int64(node)); err != nil {
			return err
		}
	}
	letters := []byte{keyOwned, keyGrave, keyPeer, keyShare, keyOwes, keyLate}
	if keep == dropKept {
		letters = append(letters, keyRepair)
	}
	for _, letter := range letters {
		if err := x.DeleteAll(queueKey(letter, uint16(q))); err != nil {
			return err
		}
	}
	qu.snapshots.closeWriter()
	qu.snapshots = newSnapshots(from, qu.snapshots.phase)
	qu.next, qu.origin, qu.since, qu.newest, qu.buried, qu.note = from, 0, 0, 0, 0, nil
	qu.peers, qu.beats, qu.begun, qu.atEnd = map[uint64]*peer{}, beats{}, false, false
	c.resetLegacyLocked(q)
	return c.commit(x, qu)
}

// namesOf lists the names that stand in queue q.
func (c *Changelog) namesOf(q int) (names []string, err error) {
	err = kv.Range(c.db, []byte{keyHead}, []byte{keyHead + 1}, func(key, _ []byte) error {
		if name := string(key[1:]); c.queueOf(name) == q {
			names = append(names, name)
		}
		return nil
	})
	return names, err
}

// setAside takes all that is known of a name out of the view, and keeps it for repair as keep says, unless something newer is kept already.
func (c *Changelog) setAside(x *txn, name string, keep keeping) error {
	h, err := c.headOf(name)
	if err != nil {
		return err
	}
	if keep >= keepMissing && h.last != none && (!h.gone || c.queues[x.q].newest-h.time <= graveTime) {
		kept, err := c.repairOf(int(x.q), name)
		if err != nil {
			return err
		}
		if kept == nil || !kept.isNeeded(&h) {
			body, err := stateOf(c.db, int(x.q), name, &h)
			if err != nil {
				return err
			}
			r := repair{h.last, h.newest(), body}
			if keep == keepMissing {
				r.time = 0
			}
			if err := x.Set(repairKey(x.q, name), r.encode()); err != nil {
				return err
			}
		}
	}
	if err := x.removeAll(name); err != nil {
		return err
	}
	return x.Delete(headKey(name))
}

func repairKey(q uint16, name string) []byte { return append(queueKey(keyRepair, q), name...) }

// repairOf is what is kept of a name; nil: nothing.
func (c *Changelog) repairOf(q int, name string) (*repair, error) {
	value, err := kv.Get(c.db, repairKey(uint16(q), name))
	if err != nil || value == nil {
		return nil, err
	}
	r := new(repair)
	return r, r.decode(value)
}

// reopenChainsLocked has the chains of a queue that was read again go on from what it has now. reading and mu are held.
func (c *Changelog) reopenChainsLocked(q int, e *effects) error {
	chains := c.listChainsLocked(q)
	for _, ch := range chains {
		h, err := c.headOf(ch.name)
		if err != nil {
			return err
		}
		known := ch.head
		if f := ch.under; f != nil && f.read != nil && f.read.valid {
			known = *f.read.is
		}
		ch.head = h
		c.askNoMore(ch)
		c.resume(ch, e)
		if h.last != none && h.newest() > known.newest() && (ch.role == outsider || ch.role == joining) {
			c.lost(ch, e) // another node may have served the client in the records that were not followed
		}
		c.findLostLocked(ch)
	}
	if err := c.repairSomeLocked(q, e); err != nil {
		return err
	}
	if err := c.releaseStraysLocked(q, e); err != nil {
		return err
	}
	if err := c.beginLegacyLocked(q, e); err != nil {
		return err
	}
	for _, ch := range chains {
		if ch.under == nil && ch.lost == nil {
			c.reconcile(ch, e)
		}
		c.settle(ch, e)
	}
	return nil
}

// repairing is how far repair is in a queue.
type repairing struct {
	any  bool      // something may be kept
	next string    // the name to go on with
	left bool      // something was needed in this round
	when time.Time // of the next round
}

// repairSomeLocked appends again what the log has lost of some names, and forgets what it has. reading and mu are held.
func (c *Changelog) repairSomeLocked(q int, e *effects) error {
	r, now := &c.queues[q].repair, c.opts.Now()
	if !r.any || now.Before(r.when) || len(c.sent[q]) >= repairMost {
		return nil
	}
	x := view.Begin(c.db)
	defer x.Close()
	prefix := queueKey(keyRepair, uint16(q))
	looked, next := 0, ""
	var over [][]byte
	err := kv.Range(c.db, repairKey(uint16(q), r.next), kv.After(prefix), func(key, value []byte) error {
		name := string(key[len(prefix):])
		if looked++; looked > repairMost {
			next = name
			return kv.Stop
		}
		needed, err := c.repairOne(q, name, value, e)
		if !needed && err == nil {
			over = append(over, bytes.Clone(key))
		}
		r.left = r.left || needed
		return err
	})
	for _, key := range over {
		if err == nil {
			err = x.Delete(key)
		}
	}
	if err != nil {
		return err
	}
	if r.next = next; next == "" {
		r.any, r.left, r.when = r.left, false, now.Add(repairAgain)
	}
	return x.Apply()
}

// repairOne has a name that the log has lost something of be appended again. It has a chain then, which looks after the record.
func (c *Changelog) repairOne(q int, name string, value []byte, e *effects) (needed bool, err error) {
	var r repair
	if err := r.decode(value); err != nil {
		return false, err
	}
	h, err := c.headOf(name)
	if err != nil || !r.isNeeded(&h) {
		return false, err
	}
	ch := c.chains[name]
	if ch == nil {
		ch = c.newChainLocked(name, q, &h)
	}
	c.settle(ch, e)
	return true, nil
}

// newChainLocked makes the chain of a name. mu is held.
func (c *Changelog) newChainLocked(name string, q int, h *head) *chain {
	ch := &chain{name: name, q: q, head: *h}
	c.chains[name] = ch
	c.findLostLocked(ch)
	return ch
}

// findLostLocked has a chain append first what the log has lost of its name: who comes for a session must not find that there is none. mu is held, and the database open.
func (c *Changelog) findLostLocked(ch *chain) {
	if ch.lost = nil; !c.queues[ch.q].repair.any {
		return
	}
	r, err := c.repairOf(ch.q, ch.name)
	if err != nil {
		c.keeper.Fail(err)
	} else if r != nil && r.isNeeded(&ch.head) {
		ch.lost = r.body
	}
}

// repaired is told when a state that was appended again was read back. When it does not count another node was first, and may have known less; or nobody can judge the name yet (legacy_guess.go):
// then it is tried again later, and whoever wants the client id has to come again.
func (c *Changelog) repaired(ch *chain, valid bool, e *effects) {
	switch {
	case valid:
	case !ch.head.isUnknown():
		c.findLostLocked(ch)
	case ch.role == joining:
		c.fail(ch, store.ErrAway, e)
	}
}

var errUnconfirmed = fmt.Errorf("%w: the session log does not show whether the CONNECT was accepted", store.ErrAway)

// resume says what became of a record that was under way while its queue was read again.
func (c *Changelog) resume(ch *chain, e *effects) {
	switch f := ch.under; {
	case f == nil:
	case f.read != nil && f.read.valid:
		c.landed(ch, f.read, e)
	case f.read == nil && ch.head.isBase(&f.record) && f.node == c.nodes[ch.q]: // it is on its way, or lost
		f.appendTo(ch.q, e)
	case f.read == nil && f.join != nil && (f.join.done != nil || f.join.abandoned) && ch.head.newest() > f.at:
		// A snapshot may have skipped it. Other records can be repeated, but a second connect would
		// make the will of the first one due.
		c.unsend(ch, e)
		ch.withdrawWillOf(f.join)
		if f.join == ch.join {
			c.fail(ch, errUnconfirmed, e)
		}
	default: // it does not count
		c.unsend(ch, e)
	}
}

// releaseStraysLocked gives up what this node owns and has no use for. reading and mu are held.
func (c *Changelog) releaseStraysLocked(q int, e *effects) error {
	return kv.Each(c.db, numberKey(keyOwned, uint16(q), c.nodes[q], ""), func(key, _ []byte) error {
		_, name := splitNumber(key)
		if c.chains[name] != nil {
			return nil
		}
		h, err := c.headOf(name)
		if err == nil {
			c.stray(name, &h, e)
		}
		return err
	})
}
