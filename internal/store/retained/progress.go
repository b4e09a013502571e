package retained

import "context"

// Next returns the next offset to read from queue q, and the bookmark that was passed to the last
// Read.
func (v *View) Next(q int) (next int64, bookmark []byte) {
	v.readMu[q].Lock()
	defer v.readMu[q].Unlock()
	return v.queues[q].next, v.queues[q].bookmark
}

// publishProgress records that the view includes queue q up to offset next, and wakes the callers
// of Wait.
func (v *View) publishProgress(q int, next int64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.next[q] = next
	if v.advanced != nil {
		close(v.advanced)
		v.advanced = nil
	}
}

// Wait blocks until the view includes all records of queue q below offset, or until ctx is done.
func (v *View) Wait(ctx context.Context, q int, offset int64) error {
	for {
		v.mu.Lock()
		if v.next[q] >= offset {
			v.mu.Unlock()
			return nil
		}
		if v.advanced == nil {
			v.advanced = make(chan struct{})
		}
		more := v.advanced
		v.mu.Unlock()
		select {
		case <-more:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
