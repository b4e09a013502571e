package local

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/retaindb"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// retainedChanges collects a transaction's changes of retained messages until its commit. In the
// order of their keys, one iterator finds all the old messages, and each topic and each counter is
// written only once.
type retainedChanges struct {
	list []retainedChange
	data []byte // backs the slices and strings in list
	// fragmented lists the records whose fragments have been written, but not their stubs.
	fragmented []header
}

type retainedChange struct {
	key, value []byte // value is the record or its stub, or nil to delete the message
	topic      string
	offset     int64 // of the record that makes the change
	only       int64 // unless negative, the change applies only to the message with this offset
}

func (c *retainedChanges) reset() {
	clear(c.list)
	c.list, c.data, c.fragmented = c.list[:0], c.data[:0], nil
	if cap(c.data) > 4*slabSize {
		*c = retainedChanges{}
	}
}

// add adds a change, and returns the space for a value of the given size.
func (c *retainedChanges) add(name string, offset, only int64, size int) (value []byte) {
	if n := 1 + 2*len(name) + size; cap(c.data)-len(c.data) < n { // list keeps the old array
		c.data = make([]byte, 0, max(n, min(2*cap(c.data), 4*slabSize)))
	}
	start := len(c.data)
	c.data = append(retaindb.AppendTopicKey(c.data, keyRetained, name), name...)
	middle, end := len(c.data)-len(name), len(c.data)
	c.data = c.data[:end+size]
	if size > 0 {
		value = c.data[end:]
	}
	c.list = append(c.list, retainedChange{c.data[start:middle], value, unsafeString(c.data[middle:end]), offset, only})
	return value
}

// retain makes a record the retained message of its topic or, if its payload is empty or has no
// room, deletes the retained message [MQTT-3.3.1-5] [MQTT-3.3.1-6].
func (t *txn) retain(h *header, body []byte) error {
	p, err := parseMessage(h, body)
	if err != nil {
		return err
	}
	if len(p.rec.Payload) == 0 || h.notRetained {
		t.retained.add(p.rec.Topic, h.offset, -1, 0)
		return nil
	}

	stub := stubOf(h, body)
	value := t.retained.add(p.rec.Topic, h.offset, -1, recordHeader+len(stub))
	h.put(value, t.v.s.salt)
	copy(value[recordHeader:], stub)
	if !h.isStub(stub) {
		return nil
	}
	t.retained.fragmented = append(t.retained.fragmented, *h)
	return writeFragments(fragmentsOf(keyFragment, h.offset), body, t.v.put)
}

// expireRetained applies a kindRetainedExpired record, whose body is the offset and topic of the
// expired message.
func (t *txn) expireRetained(h *header, body []byte) error {
	d := view.Decoder{B: body}
	offset, name := d.Int(), d.String()
	if d.Err != nil {
		return fmt.Errorf("offset %d: %w: %w", h.offset, d.Err, store.ErrCorrupt)
	}
	t.retained.add(name, h.offset, offset, 0)
	return nil
}

// writeRetained turns the collected changes into writes.
func (t *txn) writeRetained() error {
	list := t.retained.list
	slices.SortFunc(list, func(a, b retainedChange) int {
		return cmp.Or(bytes.Compare(a.key, b.key), cmp.Compare(a.offset, b.offset))
	})
	it, err := t.v.db.NewIter(nil)
	if err != nil {
		return err
	}
	for counted := t.state.retained; len(list) > 0 && err == nil; {
		n, first := 1, topic.First(list[0].topic)
		for n < len(list) && list[n].topic == list[0].topic {
			n++
		}
		err, list = t.writeTopic(it, list[:n]), list[n:]
		if err == nil && t.state.retained != counted && (len(list) == 0 || topic.First(list[0].topic) != first) {
			err, counted = t.Count(retainedCountKey(first), t.state.retained-counted), t.state.retained
		}
	}

	for i := range t.retained.fragmented { // the same transaction has replaced these
		err = errors.Join(err, deleteRetainedFragments(t.writeOnly(), &t.retained.fragmented[i]))
	}
	return errors.Join(err, it.Close())
}

// writeTopic applies the changes of one topic.
func (t *txn) writeTopic(it *pebble.Iterator, changes []retainedChange) error {
	t.quota.NoteWritten(changes[0].topic)
	old, oldValue, err := t.findRetained(it, &changes[0])
	var last *retainedChange
	for i, current := 0, old.offset; i < len(changes); i++ {
		if c := &changes[i]; c.only < 0 || c.only == current {
			last, current = c, c.offset
		}
	}
	if err != nil || last == nil {
		return err
	}
	b := t.writeOnly()
	if old.offset >= 0 {
		t.state.retained, t.state.retainedBytes = t.state.retained-1, t.state.retainedBytes-old.size()
		err = errors.Join(t.countRetained(last.topic, oldValue, -1), b.Delete(view.NumberKey(keyRetainedAt, old.offset, ""), nil))
		if last.value == nil {
			err = errors.Join(err, b.Delete(last.key, nil))
		}
		// A repair can apply a record again, which then replaces itself.
		if old.isStub(oldValue[recordHeader:]) && old.offset != last.offset {
			err = errors.Join(err, deleteRetainedFragments(b, &old))
		}
	}
	if err != nil || last.value == nil {
		return err
	}
	t.retained.fragmented = slices.DeleteFunc(t.retained.fragmented, func(h header) bool { return h.offset == last.offset })
	t.state.retained, t.state.retainedBytes = t.state.retained+1, t.state.retainedBytes+storedSize(last.value)
	return errors.Join(t.countRetained(last.topic, last.value, 1), b.Set(last.key, last.value, nil),
		b.Set(view.NumberKey(keyRetainedAt, last.offset, ""), unsafeBytes(last.topic), nil))
}

// countRetained counts a stored message n times against its user.
func (t *txn) countRetained(name string, value []byte, n int64) error {
	if !t.quota.IsCounting(name) {
		return nil
	}
	it, err := t.v.s.describeRetained(nil, value)
	t.quota.Count(it, storedSize(value), n)
	return err
}

// findRetained returns the message that c replaces, or a header with the offset -1.
func (t *txn) findRetained(it *pebble.Iterator, c *retainedChange) (header, []byte, error) {
	if !it.SeekPrefixGE(c.key) {
		return header{offset: -1}, nil, it.Error()
	}
	value, err := it.ValueAndErr()
	h, ok := parseHeader(value, t.v.s.salt)
	if err == nil && !ok {
		err = fmt.Errorf("retained message of %q: %w", c.topic, store.ErrCorrupt)
	}
	return h, value, err
}
