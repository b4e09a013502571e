package store

import "sync"

// Completion receives the result of an asynchronous write. It is called exactly once per write, on
// any goroutine. It must not block or call Log.Append.
type Completion interface {
	// Appended reports the position of the record, or an error. token is the value that the caller
	// passed with the write.
	Appended(token uint64, at Position, err error)
}

// CompletionFunc adapts a function to Completion. A closure allocates, so the paths that run for
// every message use a type of their own and the token instead.
type CompletionFunc func(at Position, err error)

// Appended implements Completion.
func (f CompletionFunc) Appended(_ uint64, at Position, err error) { f(at, err) }

// ErrorFunc is a CompletionFunc that does not need the position.
type ErrorFunc func(err error)

// Appended implements Completion.
func (f ErrorFunc) Appended(_ uint64, _ Position, err error) { f(err) }

// Result is the outcome of a write.
type Result struct {
	At  Position
	Err error
}

// Waiter is a Completion for a caller that waits. It needs capacity for every write that it is
// passed to, because a Completion must not block. Receive from it directly to wait for other events
// as well.
type Waiter chan Result

// NewWaiter returns a Waiter for one write at a time.
func NewWaiter() Waiter { return make(Waiter, 1) }

// Appended implements Completion.
func (w Waiter) Appended(_ uint64, at Position, err error) { w <- Result{at, err} }

// Wait waits for the next write to complete, and returns its error.
func (w Waiter) Wait() error { return (<-w).Err }

// Await starts one write, and waits for its result.
func Await(write func(done Completion)) (Position, error) {
	w := NewWaiter()
	write(w)
	r := <-w
	return r.At, r.Err
}

// WriteGroup waits for any number of writes. The zero value is ready to use.
type WriteGroup struct {
	pending sync.WaitGroup
	once    sync.Once
	err     error
}

// Add returns the Completion for one more write.
func (g *WriteGroup) Add() Completion {
	g.pending.Add(1)
	return ErrorFunc(func(err error) {
		if err != nil {
			g.once.Do(func() { g.err = err })
		}
		g.pending.Done()
	})
}

// Wait waits for the writes so far, and returns the error of the first one that failed.
func (g *WriteGroup) Wait() error {
	g.pending.Wait()
	return g.err
}

// DiskWaiter is a caller that lends its goroutine to the store, and has other duties. The store
// notifies it before and after that goroutine waits for the disk.
type DiskWaiter interface {
	BeginDiskWait()
	EndDiskWait()
}
