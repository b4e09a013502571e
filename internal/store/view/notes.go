package view

import (
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// note replaces the note for q, or deletes it if value is empty. Notes need no limit, because there
// is one per queue and each fits in a record.
func (t *Txn) note(q store.Queue, value []byte) error {
	if len(value) == 0 {
		return t.Delete(noteKey(q))
	}
	return t.Set(noteKey(q), value)
}

// Note returns a copy of the value of the last store.Note change for q, or nil if there is none.
func Note(r pebble.Reader, q store.Queue) ([]byte, error) {
	value, err := kv.AppendValue(r, nil, noteKey(q))
	if err != nil {
		return nil, fmt.Errorf("read the note for queue %d: %w", q, err)
	}
	return value, nil
}
