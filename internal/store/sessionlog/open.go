package sessionlog

import (
	"encoding/binary"
	"errors"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// openView opens the Pebble database, and rebuilds it if it is damaged.
func (c *Core) openView() error {
	c.keeper.OnFailure = c.opts.Failed
	rebuilt, err := kv.OpenOrRebuild(&kv.OpenOptions{
		Dir: c.opts.Dir, FS: c.opts.FS, CacheBytes: c.opts.ViewBytes, MemTableBytes: uint64(min(c.opts.ViewBytes/6, 16<<20)), Files: 500,
		Failed: c.keeper.Failed,
		Fail:   c.keeper.Fail,
		Warn:   func(text string) { c.log.Warn("warning from the session view's database", "text", text) },
	}, c.load)
	if rebuilt != nil {
		c.log.Warn("view is damaged; rebuilding it", "directory", c.opts.Dir, "err", rebuilt)
	}
	return err
}

func (qu *queue) encode(b []byte) []byte {
	b = binary.AppendVarint(binary.AppendVarint(b, qu.next), qu.origin)
	b = binary.AppendVarint(binary.AppendVarint(binary.AppendVarint(b, qu.sessions), qu.firstTime), qu.clock)
	if qu.isReleasingLocked() { // after a crash, the queue is read again
		return b
	}
	return append(b, qu.bookmark...)
}

// load restores the read progress, peers and snapshot status of every queue from db.
func (c *Core) load(db *pebble.DB) error {
	c.db = db
	c.sessions.Store(0)
	for q := range c.queues {
		if err := c.queues[q].loadProgress(); err != nil {
			return err
		}
	}
	return c.tally.Load(db)
}

func (qu *queue) loadProgress() error {
	qu.next, qu.origin, qu.sessions, qu.firstTime, qu.clock, qu.bookmark = 0, 0, 0, 0, 0, nil
	qu.peers = map[uint64]*peer{}
	value, err := kv.Get(qu.view.db, queueKey(keyQueue, uint16(qu.number)))
	if err != nil {
		return err
	}
	if value != nil {
		d := newDecoder(value)
		qu.next, qu.origin, qu.sessions, qu.firstTime, qu.clock = d.Int(), d.Int(), d.Int(), d.Int(), d.Int()
		if d.Err != nil {
			return d.Err
		}
		if len(d.B) > 0 {
			qu.bookmark = d.B
		}
	}
	qu.view.sessions.Add(qu.sessions)
	return errors.Join(qu.loadPeers(), qu.loadSnapshots(), qu.deleteCopiedChunks())
}

func (qu *queue) loadSnapshots() error {
	value, err := kv.Get(qu.view.db, queueKey(keySnapshots, uint16(qu.number)))
	if err != nil {
		return err
	}
	s, ok := decodeSnapshots(value, qu.next)
	if !ok {
		s = newSnapshots(qu.origin, noUpgrade)
	}
	s.skipAttempts = maxSkipAttempts
	qu.snapshots = s
	switch {
	case !ok && qu.next > 0: // a legacy version wrote the view, so it may contain guesses
		qu.snapshots.status, qu.snapshots.phase, qu.snapshots.served = migrating, upgrading, true
	case s.status == seeking || s.status == loading || s.status == superseded:
		return qu.clearLocked(s.first, keepNothing)
	}
	return nil
}

func (qu *queue) loadPeers() error {
	prefix := queueKey(keyPeer, uint16(qu.number))
	now := qu.opts.Now()
	defer qu.noteVersionsLocked()
	return kv.Each(qu.view.db, prefix, func(dbKey, value []byte) error {
		node, _ := splitNumber(dbKey)
		p := &peer{lastSeen: now}
		if err := p.decode(value); err != nil {
			return err
		}
		qu.peers[node] = p
		return nil
	})
}
