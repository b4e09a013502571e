package produce

import "slices"

// announced is a message that is waiting to enter an outbox. Its Sender has recorded the target
// queue in the session log, and adds the message to the outbox once that record is durable. The
// outbox tracks the message in the meantime, so that a failover moves it together with the other
// messages.
//
// Later messages of the same stream need no record, but wait too, so that they do not overtake it.
// They are called followers.
type announced struct {
	Item
	raw []byte // the encoded message
	seq uint64 // sequence number of the Sender's announcement; only the latest is valid

	isFollower bool
}

// Announce registers a message that is waiting for the session log before it can be sent.
func (o *Outbox) Announce(e *Item, raw []byte, seq uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.announceLocked(announced{Item: *e, raw: raw, seq: seq})
}

func (o *Outbox) announceLocked(a announced) {
	if o.announcedIn == nil {
		o.announcedIn = map[stream]int{}
	}
	o.announced = append(o.announced, a)
	o.announcedIn[a.stream()]++
}

// uncountLocked must be called for each message that leaves o.announced.
func (o *Outbox) uncountLocked(s stream) {
	o.announcedIn[s]--
	if o.announcedIn[s] == 0 {
		delete(o.announcedIn, s)
	}
}

// mustFollowLocked reports whether e would overtake an announced message.
func (o *Outbox) mustFollowLocked(e *Item) bool {
	return len(o.announced) > 0 && o.announcedIn[e.stream()] > 0
}

// releaseFollowersLocked appends the followers in s that no longer wait for an announced message.
func (o *Outbox) releaseFollowersLocked(s stream) {
	o.wakeWaitersLocked()
	if o.announcedIn[s] == 0 {
		return
	}

	// The messages of other streams close up, and the rest of the list is moved after them.
	kept, i := 0, 0
	for ; i < len(o.announced); i++ {
		a := &o.announced[i]
		if a.stream() != s {
			o.announced[kept] = *a
			kept++
			continue
		}
		if !a.isFollower {
			break
		}
		a.Deadline = o.producer.Deadline()
		o.addLocked(&a.Item, a.raw)
		o.uncountLocked(s)
	}
	o.announced = slices.Delete(o.announced, kept, i)
}

// PutAnnounced appends an announced message to the outbox. It does nothing if the message has moved
// to another queue.
func (o *Outbox) PutAnnounced(from Sender, seq uint64) {
	o.mu.Lock()
	defer o.unlockAndSend()
	if a, ok := o.withdrawLocked(from, seq); ok {
		a.Deadline = o.producer.Deadline()
		o.addLocked(&a.Item, a.raw)
		o.releaseFollowersLocked(a.stream())
	}
}

// Withdraw removes an announced message and returns its size. It returns false if the message has
// moved to another queue.
func (o *Outbox) Withdraw(from Sender, seq uint64) (size int64, ok bool) {
	o.mu.Lock()
	defer o.unlockAndSend()
	a, ok := o.withdrawLocked(from, seq)
	o.releaseFollowersLocked(a.stream())
	return a.Size, ok
}

func (o *Outbox) withdrawLocked(from Sender, seq uint64) (a announced, ok bool) {
	for i, a := range o.announced {
		if a.Sender == from && a.seq == seq {
			o.announced = slices.Delete(o.announced, i, i+1)
			o.uncountLocked(a.stream())
			return a, true
		}
	}
	return a, false
}

// PutEncoded appends an encoded message to the outbox without blocking, even if the current batch
// is full. It is meant for messages that have already waited elsewhere.
func (o *Outbox) PutEncoded(e *Item, raw []byte) {
	o.mu.Lock()
	defer o.unlockAndSend()
	if o.mustFollowLocked(e) {
		o.announceLocked(announced{Item: *e, raw: raw, isFollower: true})
	} else {
		o.addLocked(e, raw)
	}
}

func (o *Outbox) addLocked(e *Item, raw []byte) {
	o.findBatchLocked(e.Size, e.HasLMQs, true).addRaw(e, raw)
	o.noteArrivalLocked(e)
}

// unlockAndSend releases o.mu, and sends the next batch unless one is in flight.
func (o *Outbox) unlockAndSend() {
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
