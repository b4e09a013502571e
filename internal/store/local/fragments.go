package local

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// Pebble copies a value several times to write it, and loads all of it whenever a reader or a
// compaction comes near its key. The view therefore never gets a large message as one value.
// Its usual key holds a stub, which is the record without its properties and payload. The header of
// a stub is unchanged, so its length and checksum describe the whole body. That body is stored in
// fragments, whose keys consist of a prefix for the message and a position in the body.
//
// The fragments of a kept message directly follow its stub, in the same table. A retained message's
// fragments have the kind keyFragment. They are written before the transaction that adds the stub,
// and deleted by the transaction that removes it. See delayed.go for delayed messages.
//
// Before segment version 4, every message was stored whole. Readers accept both forms.

const fragmentSize = 32 << 10

// errRemoved means that a message has left the view since its stub was read.
var errRemoved = errors.New("the message is no longer in the view")

// fragmentsOf returns the prefix of the fragments of a kept or retained message.
func fragmentsOf(kind byte, offset int64) []byte { return view.NumberKey(kind, offset, "") }

func fragmentKey(prefix []byte, pos int) []byte {
	return binary.BigEndian.AppendUint32(slices.Clip(prefix), uint32(pos))
}

// isLarge reports whether readers share the body of the record, and the view stores it as a stub.
func (h *header) isLarge() bool { return h.length >= largeRecord }

// isStub reports whether body, which follows h in the view, lacks its properties and payload.
func (h *header) isStub(body []byte) bool { return h.isLarge() && len(body) < int(h.length) }

// storedBodyOK is bodyOK for a value of the view. Only Pebble's own checksums protect a stub.
func (h *header) storedBodyOK(body []byte, salt uint32) bool {
	return h.isStub(body) || h.bodyOK(body, salt)
}

// storedSize returns the size of the record in a value of the view, including its fragments.
func storedSize(value []byte) int64 {
	var h header
	if len(value) < recordHeader {
		return int64(len(value))
	}
	h.decode(value)
	return h.size()
}

// stubOf returns the part of a body that the view stores under the message's usual key.
func stubOf(h *header, body []byte) []byte {
	if !h.isLarge() {
		return body
	}
	p, err := parseMessage(h, body)
	if err != nil {
		return body // its readers report that
	}

	fixed := fixedSize(h.flags)
	forward := fixed + len(p.rec.Topic)
	stub := slices.Concat(body[:forward], body[forward+len(p.rec.Forward):len(body)-len(p.rec.Payload)])
	if h.flags&flagForward != 0 {
		binary.LittleEndian.PutUint32(stub[fixedSize(h.flags&(flagOrigin|flagExpires)):], 0)
	}
	return stub
}

// writeFragments passes the fragments of a body to set, in the order of their keys.
func writeFragments(prefix, body []byte, set func(key, value []byte) error) error {
	for pos := 0; pos < len(body); pos += fragmentSize {
		if err := set(fragmentKey(prefix, pos), body[pos:min(pos+fragmentSize, len(body))]); err != nil {
			return err
		}
	}
	return nil
}

// put writes a fragment outside the transaction, which would otherwise hold a copy of all of them.
func (v *sessionView) put(key, value []byte) error { return v.db.Set(key, value, pebble.NoSync) }

// deleteFragments deletes the fragments of a body of up to size bytes. A range deletion would be
// smaller, but a salvage does not understand those.
func deleteFragments(b *pebble.Batch, prefix []byte, size int64) (err error) {
	for pos := 0; pos < int(size) && err == nil; pos += fragmentSize {
		err = b.DeleteSized(fragmentKey(prefix, pos), fragmentSize, nil)
	}
	return err
}

// deleteRetainedFragments deletes the fragments of the retained message with header h.
func deleteRetainedFragments(b *pebble.Batch, h *header) error {
	return deleteFragments(b, fragmentsOf(keyFragment, h.offset), int64(h.length))
}

// readFragments returns the verified body of a stub, or errStored.
func readFragments(db pebble.Reader, prefix []byte, h *header, salt uint32) ([]byte, error) {
	var body []byte
	err := kv.Range(db, fragmentKey(prefix, 0), kv.PrefixEnd(prefix), func(_, value []byte) error {
		if body == nil {
			body = make([]byte, 0, h.length)
		}
		body = append(body, value...)
		return nil
	})
	if err == nil && !h.bodyOK(body, salt) {
		err = errStored
	}
	return body, err
}

// loadBody returns the whole body of a stub, which its readers share. It returns errRemoved if the
// message is gone. The caller should not have an open iterator, which would keep memtables alive
// while loadBody waits for its turn.
func (v *sessionView) loadBody(kind byte, h *header) ([]byte, error) {
	return v.s.large.load(h, func() ([]byte, error) {
		owner := view.NumberKey(keyRetainedAt, h.offset, "")
		if kind == keyKept {
			v.s.kept.mu.RLock()
			defer v.s.kept.mu.RUnlock()
			owner = keptKey(h.offset)
		}

		body, err := readFragments(v.db, fragmentsOf(kind, h.offset), h, v.s.salt)
		if !errors.Is(err, errStored) {
			return body, err
		}
		if value, err := kv.Get(v.db, owner); err != nil {
			return nil, err
		} else if value == nil {
			return nil, errRemoved
		}
		return nil, errStored
	})
}

// loadRecord is loadBody for a caller that needs the decoded message.
func (v *sessionView) loadRecord(kind byte, h *header) (store.Record, error) {
	body, err := v.loadBody(kind, h)
	if err != nil {
		return store.Record{}, err
	}
	p, err := parseMessage(h, body)
	return p.rec, err
}

// removeStrayFragments deletes the fragments whose stub a crash or a repair has lost. The replay
// may not write that stub again, because the log can have lost the record too.
func (v *sessionView) removeStrayFragments() error {
	err := errors.Join(
		v.removeUnowned(keyFragment, func(name []byte) (bool, error) {
			topic, err := kv.Get(v.db, append([]byte{keyRetainedAt}, name...))
			return topic != nil, err
		}),
		v.removeUnowned(keyDelayedFragment, func(name []byte) (bool, error) { return view.HasSession(v.db, string(name)) }))
	if err != nil {
		return fmt.Errorf("remove an incomplete message from the view: %w", err)
	}
	return nil
}

// removeUnowned deletes the fragments of one kind for which isOwned returns false. Its argument is
// their prefix without the kind.
func (v *sessionView) removeUnowned(kind byte, isOwned func(name []byte) (bool, error)) error {
	it, err := v.db.NewIter(&pebble.IterOptions{LowerBound: []byte{kind}, UpperBound: []byte{kind + 1}})
	if err != nil {
		return err
	}
	for more := it.First(); more && err == nil; {
		const positionSize = 4
		prefix := it.Key()[:len(it.Key())-positionSize]
		var owned bool
		owned, err = isOwned(prefix[1:])
		if owned {
			more = it.SeekGE(kv.PrefixEnd(prefix))
		} else if err == nil {
			err = v.db.Delete(it.Key(), pebble.NoSync)
			more = it.Next()
		}
	}
	return errors.Join(err, it.Close())
}
