package retained

import (
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// RecordsBelow is like Renew, but returns the messages and tombstones whose records are below
// offsets[q] in their queue q. Once they are rewritten, no node needs that part of the log.
func (v *View) RecordsBelow(after string, offsets []int64) (recs []view.Entry, next string, err error) {
	now := v.opts.Now()
	return v.selectRecords(after, func(e *entry) bool {
		return max(e.offset, 0) < offsets[v.QueueOf(e.rec.Topic)] && !v.isExpired(e, now)
	})
}
