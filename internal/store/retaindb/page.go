// Package retaindb lays out retained messages in a Pebble database: their keys, the search by topic
// filter, and their quotas. Both stores use it.
package retaindb

import (
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

const (
	pageSteps    = 10_000   // maximum number of keys examined per page
	recordWeight = 100      // per-record overhead that counts toward maxBytes
	pieceBytes   = 16 << 10 // maximum size of a buffer that small values share
)

// HasExpired reports whether a retained message has expired, given its publish time and the current
// time, both in Unix milliseconds. keep is the maximum lifetime of a retained message in
// milliseconds, or 0 for no limit.
func HasExpired(rec *store.Record, published, now, keep int64) bool {
	return (rec.Expires != 0 && now > rec.Expires) || (keep > 0 && now-published > keep)
}

// DecodeRetained decodes a retained message into rec, which may alias value. It returns false for a
// message that has expired. With kv.Stop, it leaves the message for the next page.
type DecodeRetained func(value []byte, rec *store.Record) (valid bool, err error)

// FindRetained returns one page of the retained messages that match filter; see store.Retained. The
// messages are stored in db under TopicKey(kind, topic).
func FindRetained(
	db *pebble.DB, kind byte, filter, after string, maxBytes int, decode DecodeRetained,
) (recs []store.Record, next string, err error) {
	p := page{left: maxBytes, decode: decode}
	if after == "" && filter != store.AllRetained && !topic.HasWildcard(filter) {
		err = p.lookUp(db, TopicKey(kind, filter))
	} else {
		next, err = p.search(db, kind, filter, after)
	}
	if err != nil {
		return nil, after, fmt.Errorf("read retained messages: %w", err)
	}
	return p.recs, next, nil
}

// page collects the records for one call to FindRetained.
type page struct {
	decode DecodeRetained
	left   int // remaining size of the page, in bytes
	recs   []store.Record
	// piece is the current buffer for copies of values. The first one is sized exactly for its
	// value, because most pages hold a single message.
	piece []byte
}

// lookUp adds the message of one topic. Unlike a search, it can use the Bloom filters. Otherwise, a
// subscription would read the next topic's message, which may be a large picture, from each table.
func (p *page) lookUp(db *pebble.DB, key []byte) error {
	value, done, err := db.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	_, err = p.addMessage(value)
	return errors.Join(err, done.Close())
}

func (p *page) search(db *pebble.DB, kind byte, filter, after string) (next string, err error) {
	it, err := db.NewIter(&pebble.IterOptions{LowerBound: []byte{kind}, UpperBound: []byte{kind + 1}})
	if err != nil {
		return "", err
	}
	next, err = walkTopics(it, kind, filter, after, pageSteps, p.addMessage)
	return next, errors.Join(err, it.Close())
}

// addMessage adds the message in value to the page, unless the page is full. The first message
// always fits.
func (p *page) addMessage(value []byte) (full bool, err error) {
	n, weight := len(p.recs), recordWeight+len(value)
	if weight > p.left && n > 0 {
		return true, nil
	}
	if n == cap(p.recs) {
		// Grow quickly, because plain append would reallocate a page about ten times.
		p.recs = slices.Grow(p.recs, min(7*n, p.left/weight)+1)
	}
	if len(p.piece)+len(value) > cap(p.piece) {
		p.piece = make([]byte, 0, max(len(value), min(2*cap(p.piece), pieceBytes)))
	}
	start := len(p.piece)
	p.recs, p.piece = p.recs[:n+1], append(p.piece, value...)
	if valid, err := p.decode(slices.Clip(p.piece[start:]), &p.recs[n]); !valid || err != nil {
		p.recs, p.piece = p.recs[:n], p.piece[:start] // the next message reuses the memory
		if errors.Is(err, kv.Stop) {
			return true, nil
		}
		return false, err
	}
	p.left -= weight
	return false, nil
}
