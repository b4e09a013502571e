package produce

// announced is a message that is waiting to enter an outbox. Its Sender has recorded the target
// queue in the session log, and adds the message to the outbox once that record is durable. The
// outbox tracks the message in the meantime, so that a failover moves it together with the other
// messages.
type announced struct {
	Item
	raw []byte // the encoded message
	seq uint64 // sequence number of the Sender's announcement; only the latest is valid
}

// Announce registers a message that is waiting for the session log before it can be sent.
func (o *Outbox) Announce(e *Item, raw []byte, seq uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.announced = append(o.announced, announced{Item: *e, raw: raw, seq: seq})
}

// PutAnnounced appends an announced message to the outbox. It does nothing if the message has moved
// to another queue.
func (o *Outbox) PutAnnounced(from Sender, seq uint64) {
	o.mu.Lock()
	a, ok := o.withdrawLocked(from, seq)
	if !ok {
		o.mu.Unlock()
		return
	}
	a.Deadline = o.producer.Deadline()
	o.putLocked(&a.Item, a.raw)
}

// Withdraw removes an announced message and returns its size. It returns false if the message has
// moved to another queue.
func (o *Outbox) Withdraw(from Sender, seq uint64) (size int64, ok bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	a, ok := o.withdrawLocked(from, seq)
	return a.Size, ok
}

func (o *Outbox) withdrawLocked(from Sender, seq uint64) (a announced, ok bool) {
	for i, a := range o.announced {
		if a.Sender == from && a.seq == seq {
			o.announced = append(o.announced[:i], o.announced[i+1:]...)
			return a, true
		}
	}
	return a, false
}

// PutEncoded appends an encoded message to the outbox without blocking, even if the current batch
// is full. It is meant for messages that have already waited elsewhere.
func (o *Outbox) PutEncoded(e *Item, raw []byte) {
	o.mu.Lock()
	o.putLocked(e, raw)
}

// putLocked implements PutEncoded. The caller must hold o.mu, which putLocked releases.
func (o *Outbox) putLocked(e *Item, raw []byte) {
	o.findBatchLocked(e.Size, e.HasLMQs, true).addRaw(e, raw)
	next := o.takeNextBatchLocked()
	o.mu.Unlock()
	if next != nil {
		o.send(next)
	}
}

// LastAcked returns the broker offset just after the last acknowledged message, or 0 if it is
// unknown. Any message sent from now on is stored at or after that offset.
func (o *Outbox) LastAcked() int64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.acked
}
