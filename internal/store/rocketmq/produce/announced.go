package produce

// announced is a message that is about to come into a queue. Its sender has told the changelog so, and puts the message
// into the outbox when that is durable. The outbox already has it, so that it moves together with the others.
type announced struct {
	Item
	raw  []byte // encoded
	turn uint64 // counts the sender's announcements: only the last one is valid
}

// Announce adds a message that is about to come.
func (o *Outbox) Announce(e *Item, raw []byte, turn uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.announced = append(o.announced, announced{Item: *e, raw: raw, turn: turn})
}

// PutAnnounced puts an announced message behind those that collect. It does nothing if the message has moved to another
// queue.
func (o *Outbox) PutAnnounced(from Sender, turn uint64) {
	o.mu.Lock()
	a, ok := o.withdrawLocked(from, turn)
	if !ok {
		o.mu.Unlock()
		return
	}
	a.Due = o.producer.Deadline()
	o.putLocked(&a.Item, a.raw)
}

// Withdraw removes an announced message, and returns its size. It returns false if the message has moved to another
// queue.
func (o *Outbox) Withdraw(from Sender, turn uint64) (size int64, ok bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	a, ok := o.withdrawLocked(from, turn)
	return a.Size, ok
}

func (o *Outbox) withdrawLocked(from Sender, turn uint64) (a announced, ok bool) {
	for i, a := range o.announced {
		if a.From == from && a.turn == turn {
			o.announced = append(o.announced[:i], o.announced[i+1:]...)
			return a, true
		}
	}
	return a, false
}

// PutEncoded puts a message behind those that collect, however many there are. The message has waited elsewhere.
func (o *Outbox) PutEncoded(e *Item, raw []byte) {
	o.mu.Lock()
	o.putLocked(e, raw)
}

// putLocked is PutEncoded. It unlocks the outbox.
func (o *Outbox) putLocked(e *Item, raw []byte) {
	o.findBatchLocked(e.Size, e.LightQueues, true).addRaw(e, raw)
	next := o.takeNextBatchLocked()
	o.mu.Unlock()
	if next != nil {
		o.send(next)
	}
}

// LastAcked returns RocketMQ's offset behind the last message that the broker acknowledged; 0: not known. Messages that
// are sent from now on stand there or above.
func (o *Outbox) LastAcked() int64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.acked
}
