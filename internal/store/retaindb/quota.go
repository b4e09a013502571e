package retaindb

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// Quota bounds retained messages; 0: no limit.
type Quota struct {
	Topics int64 // below one first level
	Bytes  int64 // of all of them
}

// HasRoom reports whether a message of that size fits whatever its topic is, given the number and the
// bytes of all retained messages. That spares the reads of Fits.
func (q Quota) HasRoom(size, messages, bytes int64) bool {
	return (q.Bytes <= 0 || bytes+size <= q.Bytes) && (q.Topics <= 0 || messages < q.Topics)
}

// Fits says whether size bytes may be kept under key, in place of what is there; else the error is a store.ErrQuota, or of r. How many topics of the same first level have a retained
// message is counted under count, and have is how many bytes all retained messages take. What is no larger than what it replaces passes.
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
		return fmt.Errorf("%d bytes of retained messages are kept, the limit is %d (maxRetainedBytes): %w", have, q.Bytes, store.ErrQuota)
	}
	if !isNew || q.Topics <= 0 {
		return nil
	}
	n, err := kv.Counted(r, count)
	if err != nil {
		return err
	}
	if n >= q.Topics {
		return fmt.Errorf("%d topics with this first level have a retained message, the limit is %d (maxRetainedTopicNum): %w", n, q.Topics, store.ErrQuota)
	}
	return nil
}
