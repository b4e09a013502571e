package logical

import (
	"context"
	"sync"
)

// endQueries coalesces requests for the end offset of a queue. A caller that arrives while a
// request is in flight waits for the next request, which it shares with all other waiting callers.
// This keeps the number of requests low when many sessions move to this node at once. Each caller
// still gets the result of a request that was sent after the caller arrived.
type endQueries struct {
	mu      sync.Mutex
	running *endQuery // the most recently started request; nil before the first
	next    *endQuery // the request to send after the running one; nil if no caller is waiting
}

// endQuery is one request to the broker.
type endQuery struct {
	done chan struct{} // closed when end or err is set
	end  int64         // logical offset, or whatever the function passed to QueryEnd returns
	err  error
}

// join returns the request that the caller must wait for. If leader is true, the caller must also
// send that request, once the previous request (the second result) has completed.
func (e *endQueries) join() (a, before *endQuery, leader bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.next != nil {
		return e.next, nil, false
	}
	e.next = &endQuery{done: make(chan struct{})}
	return e.next, e.running, true
}

// startNext marks the next request as running, so that later callers wait for a new one.
func (e *endQueries) startNext() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.running, e.next = e.next, nil
}

// do returns the result of query, or of another caller's query that started during this call.
func (e *endQueries) do(query func() (int64, error)) (int64, error) {
	a, before, leader := e.join()
	if leader {
		if before != nil {
			<-before.done // The wait is bounded, because the previous request has a timeout.
		}
		e.startNext()
		a.end, a.err = query()
		close(a.done)
	}
	<-a.done
	return a.end, a.err
}

// FindEnd returns the logical end offset of q as of some moment during the call.
func (l *Logs) FindEnd(ctx context.Context, q *Log) (int64, error) {
	return q.ends.do(func() (int64, error) { return l.findEndNow(ctx, q) })
}

func (l *Logs) findEndNow(ctx context.Context, q *Log) (int64, error) {
	end, err := l.ReadEnd(ctx, q)
	return q.Offsets.LogicalBefore(end), err
}

// ReadEnd returns the broker offset of the end of q. It uses a pull, because a pull response can be
// checked against q's offset mapping. It pulls at the last checkpoint, so that the response
// contains little data.
func (l *Logs) ReadEnd(ctx context.Context, q *Log) (int64, error) {
	if err := l.EnsureCurrent(ctx, q); err != nil {
		return 0, err
	}
	res, err := l.PullOnce(ctx, q, q.Offsets.last.Load().Offset, 1)
	return res.MaxOffset, err
}

// QueryEnd calls query to get the end of q, coalescing concurrent calls. The result comes from a
// query that started during this call.
func (q *Log) QueryEnd(query func() (int64, error)) (int64, error) { return q.ends.do(query) }
