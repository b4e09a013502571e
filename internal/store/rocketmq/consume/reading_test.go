package consume

import (
	"errors"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/logical"
)

// If a queue is truncated during a read, the read fails. Otherwise the offset that it had reached
// could be mistaken for the offset of a message stored after the truncation.
func TestTruncationDuringRead(t *testing.T) {
	q := &logical.Log{}
	q.Offsets.Truncate(15)
	for _, from := range []int64{10, 20} {
		r := &reading{q: q, ctx: t.Context(), from: from, recs: make([]store.Record, 20-from)}
		if recs, at, missed, err := r.result(20, nil); !errors.Is(err, store.ErrUnavailable) || at != from || len(recs) > 0 || missed > 0 {
			t.Errorf("from %d: %d messages, next offset %d, %v", from, len(recs), at, err)
		}
	}
}
