package systemlog

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
)

// A master that has lost its slave serves a message at once, but responds to its writer only after
// seconds. A CONNECT needs several writes in a row, and would time out. The Writer waits for a
// response only to keep its messages in order, so it also continues once the Reader has seen the
// message, unless a caller is waiting for the response.

// slowResponse is how long the Writer waits for the response in any case. It limits the number of
// open requests.
const slowResponse = 100 * time.Millisecond

// request is one attempt to send a batch.
type request struct {
	batch   []Record
	key     string // UNIQ_KEY of the message; empty if a caller needs the response
	sentAt  time.Time
	handled atomic.Bool // whether the Writer has continued

	mu       sync.Mutex
	answered bool
	status   remoting.SendStatus
	err      error
	waiting  []func(remoting.SendStatus, error) // at most one for each record that has been sent
}

// noteRead is called with the key and the broker offset of each message that the Reader sees.
func (w *Writer) noteRead(key string, offset int64) {
	r := w.latest.Load()
	if r == nil || r.key == "" || r.key != key || r.handled.Load() {
		return
	}
	w.log.opts.Producer.RunLater(slowResponse-time.Since(r.sentAt), func() {
		if batch := r.take(); batch != nil {
			w.handleSuccess(batch, offset)
		}
	})
}

// newRequest returns the request for a batch whose message has the given key.
func newRequest(batch []Record, key []byte) *request {
	r := &request{batch: batch, sentAt: time.Now()}
	if !slices.ContainsFunc(batch, func(r Record) bool { return r.Done != nil }) {
		r.key = string(key)
	}
	return r
}

// take returns the batch to its first caller, and nil to the others.
func (r *request) take() (batch []Record) {
	if !r.handled.Swap(true) {
		batch, r.batch = r.batch, nil
	}
	return batch
}

// AwaitStatus reports whether the records that have been sent so far are as durable as the broker
// is configured to make them. Reading a record back does not show that, because a broker serves
// messages before it has flushed or replicated them. It does both in order, so the status of the
// latest request covers all earlier ones. done may run on any goroutine, and must not block.
func (w *Writer) AwaitStatus(done func(remoting.SendStatus, error)) {
	r := w.latest.Load()
	if r == nil {
		done(remoting.SendOK, nil)
		return
	}
	r.mu.Lock()
	answered := r.answered
	if !answered {
		r.waiting = append(r.waiting, done)
	}
	r.mu.Unlock()
	if answered {
		done(r.status, r.err)
	}
}

func (r *request) noteAnswer(status remoting.SendStatus, err error) {
	r.mu.Lock()
	waiting := r.waiting
	r.answered, r.status, r.err, r.waiting = true, status, err, nil
	r.mu.Unlock()
	for _, done := range waiting {
		done(status, err)
	}
}
