package view

import (
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// bookmark replaces the bookmark for q, or deletes it if value is empty. Bookmarks need no limit,
// because there is one per queue and each fits in a record.
func (t *Txn) bookmark(q store.Queue, value []byte) error {
	if len(value) == 0 {
		return t.Delete(bookmarkKey(q))
	}
	return t.Set(bookmarkKey(q), value)
}

// Bookmark returns a copy of the value of the last store.Bookmark change for q, or nil if there is
// none.
func Bookmark(r pebble.Reader, q store.Queue) ([]byte, error) {
	value, err := kv.AppendValue(r, nil, bookmarkKey(q))
	if err != nil {
		return nil, fmt.Errorf("read the note for queue %d: %w", q, err)
	}
	return value, nil
}
