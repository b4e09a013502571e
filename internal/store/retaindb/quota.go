package retaindb

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// Quota limits retained messages. A zero field means no limit.
type Quota struct {
	Topics int64 // maximum number per first-level topic
	Bytes  int64 // maximum total size
}

// HasRoom reports whether a message of the given size fits regardless of its topic. The other
// arguments are the number and total size of all retained messages. If HasRoom returns true, the
// caller can skip Fits and its database reads.
func (q Quota) HasRoom(size, messages, bytes int64) bool {
	return (q.Bytes <= 0 || bytes+size <= q.Bytes) && (q.Topics <= 0 || messages < q.Topics)
}

// Fits checks whether a message of the given size may be stored under key, replacing any existing
// message. It returns store.ErrQuota if the message does not fit, or the error from reading r.
// count is the key of the counter for the message's first-level topic. The last argument is the
// total size of all retained messages. A message that is no larger than the one it replaces always
// fits.
func (q Quota) Fits(r pebble.Reader, key, count []byte, size, have int64) error {
	old, done, err := r.Get(key)
	if err != nil && !errors.Is(err, pebble.ErrNotFound) {
		return err
	}
	isNew := err != nil
	if !isNew {
		size -= int64(len(old))
		done.Close() //nolint:errcheck // cannot fail
	}
	if q.Bytes > 0 && size > 0 && have+size > q.Bytes {
		return fmt.Errorf("retained messages use %d bytes, and the limit is %d (maxRetainedBytes): %w", have, q.Bytes, store.ErrQuota)
	}
	if !isNew || q.Topics <= 0 {
		return nil
	}
	n, err := kv.ReadCounter(r, count)
	if err != nil {
		return err
	}
	if n >= q.Topics {
		return fmt.Errorf("this first-level topic has %d retained messages, and the limit is %d (maxRetainedTopicNum): %w",
			n, q.Topics, store.ErrQuota)
	}
	return nil
}
