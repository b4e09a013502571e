package queuelog

import (
	"context"
	"sync"
)

// ends asks where a queue ends. A caller that comes while an answer is on its way waits for the next question, which it
// shares with all others who wait. So many sessions that move at once ask little, and each gets an answer to a question
// that was asked after it came.
type ends struct {
	mu      sync.Mutex
	running *endAsked // the last question; nil: none was asked
	next    *endAsked // is asked when running is answered; nil: nobody waits
}

// endAsked is a question to the broker.
type endAsked struct {
	done chan struct{} // closed when end or err is set
	end  int64         // logical; for AskEnd whatever its question returns
	err  error
}

// join returns the question to wait for. If mine, the caller has to ask it, after before is answered.
func (e *ends) join() (a, before *endAsked, mine bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.next != nil {
		return e.next, nil, false
	}
	e.next = &endAsked{done: make(chan struct{})}
	return e.next, e.running, true
}

// beginQuestion has later callers ask again.
func (e *ends) beginQuestion() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.running, e.next = e.next, nil
}

// ask returns the answer to question, or to that of another caller. It was asked during the call.
func (e *ends) ask(question func() (int64, error)) (int64, error) {
	a, before, mine := e.join()
	if mine {
		if before != nil {
			<-before.done // its asker's context ends soon
		}
		e.beginQuestion()
		a.end, a.err = question()
		close(a.done)
	}
	<-a.done
	return a.end, a.err
}

// FindEnd returns a logical offset at which q ended during the call.
func (l *Logs) FindEnd(ctx context.Context, q *Log) (int64, error) {
	return q.ends.ask(func() (int64, error) { return l.findEndNow(ctx, q) })
}

func (l *Logs) findEndNow(ctx context.Context, q *Log) (int64, error) {
	end, err := l.ReadEnd(ctx, q)
	return q.Offsets.LogicalBefore(end), err
}

// ReadEnd returns RocketMQ's offset of the end of q. It asks by a pull, because the answer then comes from the right
// log; it pulls at the last checkpoint, where there is little to read.
func (l *Logs) ReadEnd(ctx context.Context, q *Log) (int64, error) {
	if err := l.EnsureCurrent(ctx, q); err != nil {
		return 0, err
	}
	res, err := l.PullOnce(ctx, q, q.Offsets.last.Load().Offset, 1)
	return res.MaxOffset, err
}

// AskEnd returns the answer to question, or to that of another caller. It was asked during the call.
func (q *Log) AskEnd(question func() (int64, error)) (int64, error) { return q.ends.ask(question) }
