package nodelog

import (
	"encoding/binary"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/produce"
)

const (
	tag     = "MQTT_SYS" // of the messages of all logs
	maxBody = 512 << 10  // bytes of records that one message takes, unless a single record is larger
)

// Writer writes records to one queue, in order. One message is under way at a time, while the records of the next one collect. A message
// that fails is sent again after a pause, so its records may come to stand there twice. Whoever appends bounds what waits.
type Writer struct {
	log *Log
	q   *Queue

	mu          sync.Mutex
	waiting     []Record // for the next message
	underWay    bool     // a message is under way, or waits to be sent again
	closed      bool
	idle        chan struct{} // not nil: to be closed when there is nothing to write
	written     int64         // RocketMQ's offset behind the last message of this node
	silent      error         // why the last try to write failed; nil: it did not
	silentSince time.Duration // when that began, by Options.Elapsed
}

// Record is one record that is to be written.
type Record struct {
	Data []byte        // the Writer's from then on
	Due  time.Duration // when it is given up, by Options.Elapsed
	Done func(error)   // called once, on any goroutine; must not block. nil: nobody is told
}

func (r *Record) finish(err error) {
	if r.Done != nil {
		r.Done(err)
	}
}

// Append has a record written. It does not block.
func (w *Writer) Append(r Record) {
	w.mu.Lock()
	if w.closed {
		w.mu.Unlock()
		r.finish(store.ErrClosed)
		return
	}
	w.waiting = append(w.waiting, r)
	batch := w.takeBatchLocked()
	w.mu.Unlock()
	if batch != nil {
		w.send(batch, cluster.FirstPause)
	}
}

// takeBatchLocked takes the records of the message that is to be sent now; nil: none.
func (w *Writer) takeBatchLocked() []Record {
	if w.underWay || len(w.waiting) == 0 {
		return nil
	}
	n, size := 0, 0
	for ; n < len(w.waiting) && (n == 0 || size+len(w.waiting[n].Data) <= maxBody); n++ {
		size += len(w.waiting[n].Data) + binary.MaxVarintLen32
	}
	batch := slices.Clone(w.waiting[:n])
	clear(w.waiting[:n])
	if w.waiting = w.waiting[n:]; len(w.waiting) == 0 {
		w.waiting = nil
	}
	w.underWay = true
	return batch
}

// endBatchLocked ends the message that was under way, and takes the records of the next one; nil: none.
func (w *Writer) endBatchLocked() []Record {
	w.underWay = false
	next := w.takeBatchLocked()
	if next == nil && w.idle != nil {
		close(w.idle)
		w.idle = nil
	}
	return next
}

// send sends records in one message, and after wait again if that fails.
func (w *Writer) send(batch []Record, wait time.Duration) {
	addr, err := w.q.MasterAddr()
	if err != nil {
		w.handleFailure(batch, wait, err)
		return
	}
	props, err := message.AppendProperty(nil, codec.PropUniqKey, w.log.opts.IDs.AppendNext(nil))
	if err == nil {
		props, err = message.AppendProperty(props, "TAGS", tag)
	}
	if err != nil {
		w.handleFailure(batch, wait, err)
		return
	}
	size := 0
	for i := range batch {
		size += len(batch[i].Data) + binary.MaxVarintLen32
	}
	body := make([]byte, 0, size)
	for i := range batch {
		body = appendRecord(body, batch[i].Data)
	}
	now := time.Now()
	w.log.cluster.Client.Send(addr, &remoting.SendRequest{
		Topic: w.q.Name.Topic, QueueID: w.q.Name.ID, BrokerName: w.q.Name.Broker, Born: now, Properties: string(props), Body: body,
	}, now.Add(produce.RequestTimeout), func(res remoting.SendResult, err error) {
		if err != nil {
			w.handleFailure(batch, wait, err)
			return
		}
		w.handleSuccess(batch, res.QueueOffset)
	})
}

// handleSuccess is told that a message stands at offset.
func (w *Writer) handleSuccess(batch []Record, offset int64) {
	w.mu.Lock()
	if w.silent != nil {
		w.log.outages.end(w.q.Queue, true)
	}
	w.silent, w.written = nil, offset+1
	next := w.endBatchLocked()
	w.mu.Unlock()
	if next != nil {
		w.send(next, cluster.FirstPause)
	}
	for i := range batch {
		batch[i].finish(nil)
	}
}

// handleFailure sends a message's records again after wait, except those that are given up.
func (w *Writer) handleFailure(batch []Record, wait time.Duration, err error) {
	l := w.log
	l.cluster.RestoreIfMissing(w.q.Queue, err)
	now := time.Duration(0)
	if l.opts.Elapsed != nil {
		now = l.opts.Elapsed()
	}
	silent := w.noteSilence(now, err)
	ended := l.cluster.Context.Err() != nil
	again, gone := batch, []Record(nil)
	switch {
	case ended:
		again, gone = nil, batch
	case l.opts.Elapsed != nil:
		again, gone = w.giveUp(batch, now, err)
	}
	for i := range gone {
		gone[i].finish(silent)
	}
	longer := min(2*wait, cluster.LongestPause)
	if len(again) > 0 {
		l.opts.Producer.RunLater(wait, func() { w.send(again, longer) })
		return
	}
	w.mu.Lock()
	next := w.endBatchLocked()
	w.mu.Unlock()
	switch {
	case next == nil:
	case ended: // each message has one last try
		w.send(next, wait)
	default:
		l.opts.Producer.RunLater(wait, func() { w.send(next, longer) })
	}
}

// noteSilence notes that the broker did not take a message, and returns why. The first time that is reported.
func (w *Writer) noteSilence(now time.Duration, err error) error {
	silent := fmt.Errorf("topic %s on broker %s: %w", w.q.Name.Topic, w.q.Name.Broker, err)
	w.mu.Lock()
	first := w.silent == nil
	w.silent = silent
	if first {
		w.silentSince = now
	}
	w.mu.Unlock()
	if first && w.log.outages.noteOutage(w.q.Queue, true) {
		w.log.opts.Unwritable(w.q.Queue, err)
	}
	return silent
}

// giveUp parts the records of a message that failed: those to send again, and those that are due or can never be written.
func (w *Writer) giveUp(batch []Record, now time.Duration, err error) (again, gone []Record) {
	lasting := produce.IsLasting(err)
	for _, r := range batch {
		if r.Due <= now || lasting && len(batch) == 1 {
			gone = append(gone, r)
		} else {
			again = append(again, r)
		}
	}
	if lasting && len(again) > 1 { // one of them is the reason: they are sent one by one
		w.mu.Lock()
		w.waiting = slices.Concat(again[1:], w.waiting)
		w.mu.Unlock()
		again = again[:1]
	}
	return again, gone
}

// Silence says why the last try to write failed, and since when tries have, by Options.Elapsed; nil: it did not fail.
func (w *Writer) Silence() (since time.Duration, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.silentSince, w.silent
}

// IsBehind reports whether more waits to be written than one message takes, and the broker takes it.
func (w *Writer) IsBehind() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.silent == nil && w.underWay && len(w.waiting) > 0
}

// Written returns RocketMQ's offset behind the last message of this node. Brokers may show a message a moment after they have acknowledged it.
func (w *Writer) Written() int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.written
}

// Flush ends writing: later records are refused. It waits until all is written, at most for d, and reports whether it is.
func (w *Writer) Flush(d time.Duration) bool {
	w.mu.Lock()
	w.closed = true
	var idle chan struct{}
	if w.underWay {
		idle = make(chan struct{})
		w.idle = idle
	}
	w.mu.Unlock()
	if idle == nil {
		return true
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-idle:
		return true
	case <-t.C:
		return false
	}
}
