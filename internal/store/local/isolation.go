package local

import (
	"cmp"
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/space"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// This file limits each user to its share of the disk (Options.Shares).
//
// Only a census (census.go) can tell which messages are pending. Until the next one, the store
// assumes the worst: that all it has written since is pending, and belongs to the user who asks. A
// write that passes even then is admitted. One that does not is refused only if a recent census
// confirms that, and otherwise waits for a new one. A user that has next to nothing never waits.

const (
	// A census is followed by a pause of censusPause times its duration, which limits its CPU time.
	// The pause is at least censusPoll if little was written before it.
	censusPause = 3
	censusPoll  = 50 * time.Millisecond
	// A census justifies refusals for a second plus censusLife times its duration, so a user that
	// keeps trying causes little work.
	censusLife = 10
	// A user whose room is less than one part in shareTolerance of the free space can be refused
	// without a new census. Ever smaller remainders would otherwise need one each.
	shareTolerance = 8
	// maxGuessWait is how long writes wait for the first census, which may take minutes on a large
	// disk. They are then admitted until it is complete.
	maxGuessWait = time.Second
	// A user has next to nothing while it holds less than one part in littleParts of the space that
	// is certain to be free. At least one such part of the reserve always counts as free, because
	// the free space dips whenever the view is flushed or compacted.
	littleParts = 16
	// maxShareWait is how long a write waits for subscribers to record their progress.
	maxShareWait = 10 * time.Second
)

// diskShares is the state of the rule. Store.mu guards it.
type diskShares struct {
	census *census
	// isGuess means that the census is empty, and that its free space is only what any user could
	// take even if it held the whole store.
	isGuess bool
	// expires is when the census stops justifying refusals, or when writes stop waiting for the
	// successor of a guess.
	expires time.Time
	grown   int64 // the cost of all writes since the census began
	shrunk  int64 // how much capacity the disk has lost since then
	safe    int64 // the room that every user had then

	isWanted, isRunning bool // the next census
	isAwaited           bool // a write waits for it
	onCensus            notifier
}

// charge describes a write that counts against a user. The zero value is exempt.
type charge struct {
	applies bool
	user    string
	isBatch bool
	// retained is the message if it has yet to be compared with the retained one of its topic.
	retained *store.Message
	replaces bool      // it adds no retained message, so only the user's backlog matters
	isQueued bool      // it may become pending even at QoS 0
	since    time.Time // when the write began to wait
}

// chargeFor exempts imports, and the wills and delayed messages that were accepted earlier.
func (s *Store) chargeFor(m *store.Message) (c charge) {
	if !s.opts.Shares.IsOn() || m.Will || store.IsReservedTopic(m.Topic) {
		return c
	}
	c.user = m.Publisher.Holder()
	c.applies = c.user != fair.Nobody
	if m.Retains() {
		c.retained = m
	}
	return c
}

// chargeForChange exempts all changes except a client's new delayed message.
func (s *Store) chargeForChange(c *store.Change) charge {
	if !s.opts.Shares.IsOn() || c.Kind != store.Connect || !store.IsDelayedKey(c.Client) || s.surveyor.importing.Load() != nil {
		return charge{}
	}
	d, err := view.ParseDelayed(c.Client, c.Principal, nil)
	if err != nil {
		return charge{}
	}
	return s.chargeFor(&store.Message{Will: d.Message.Will, Publisher: store.NewPublisher(d.Publisher, d.User)})
}

func (d *diskShares) holdingsFor(c *charge) *holdings {
	if c.replaces {
		return &d.census.backlog
	}
	return &d.census.total
}

func (d *diskShares) tolerance() int64 { return d.census.free / shareTolerance }

// isWithinShareLocked reports whether a write is certain to leave its user within its share. It
// asks for the next census when 3/4 of the user's room is gone, so that the user need not wait.
func (s *Store) isWithinShareLocked(c *charge, r *space.Request) bool {
	d, n := &s.shares, r.Cost()+s.shares.shrunk
	soon := d.grown + d.grown/3 + n
	if soon <= d.safe || (d.census.isCapped && r.View == 0) {
		return true
	}

	room := fair.Room(d.holdingsFor(c).all.Held(c.user), d.census.free)
	fits := d.grown+n <= room || (d.isGuess && !d.expires.IsZero() && !time.Now().Before(d.expires))
	if fits && soon > room && d.grown >= d.tolerance() {
		s.requestCensusLocked()
	}
	return fits || s.admitSmallUserLocked(c, r.Cost())
}

// admitSmallUserLocked exempts a write of n bytes if its user has next to nothing. The write then
// counts as pending until the next census. If the growth since the last one was this user's after
// all, it thus passes its share only by a small part of what is left.
func (s *Store) admitSmallUserLocked(c *charge, n int64) bool {
	d, u := &s.shares, s.ledger.Usage()
	free := max(d.census.free-d.grown-d.shrunk, u.Available()-u.Reserve, u.Reserve/littleParts)
	usage := &d.holdingsFor(c).all
	held, little := usage.Held(c.user), free/littleParts
	// Before the first census, the user may hold everything, so only the smallest amounts pass.
	isUnknown := d.isGuess && held+n > u.Reserve/littleParts/littleParts
	if isUnknown || held > little || n > fair.Room(held, free) {
		return false
	}

	usage.Add(c.user, n)
	if held+n > little/2 {
		s.requestCensusLocked()
	}
	c.applies = false
	return true
}

// resolveShareLocked either refuses a write that may exceed its user's share, or releases mu in
// order to learn more. In that case, the caller checks the write again.
func (s *Store) resolveShareLocked(c *charge, r *space.Request) error {
	if c.isBatch { // AppendBatch then tries the messages one by one
		return fair.ErrShare
	}
	if c.retained != nil {
		s.mu.Unlock()
		defer s.mu.Lock()
		return s.compareRetained(c)
	}
	if s.ledger.IsFull() { // the ledger's answer names the real cause
		c.applies = false
		return nil
	}

	d, now := &s.shares, time.Now()
	c.since = cmp.Or(c.since, now)
	if err := d.confirmRefusal(c, r.Cost(), now); err != nil {
		return s.reclaimer.explainShortage().Attach(fmt.Errorf("%w: %w", store.ErrFull, err))
	}

	var timeout <-chan time.Time
	if d.isGuess {
		d.expires = cmp.Or(d.expires, now.Add(maxGuessWait))
		timeout = time.After(d.expires.Sub(now))
	}
	taken := d.onCensus.next()
	d.isAwaited = true
	s.requestCensusLocked()
	s.mu.Unlock()
	defer s.mu.Lock()
	s.opts.BeforeWait()
	select {
	case <-taken:
	case <-timeout:
	case <-s.failure.done:
		return s.failure.get()
	case <-s.stop:
		return store.ErrClosed
	}
	return nil
}

// confirmRefusal returns an error if the user is at its share even in the best case, in which none
// of the newest messages remain pending.
func (d *diskShares) confirmRefusal(c *charge, n int64, now time.Time) error {
	if d.isGuess || now.After(d.expires) {
		return nil
	}
	h, waited := d.holdingsFor(c), now.Sub(c.since)
	unsettled := h.all.Total() - h.settled.Total()
	if n+d.tolerance() <= fair.Room(h.settled.Held(c.user), d.census.free+unsettled) && waited < maxShareWait {
		return nil
	}
	return h.all.Check(c.user, n+min(d.grown, d.tolerance()), d.census.free)
}

// compareRetained exempts the deletion of a retained message, and a replacement that cannot become
// pending. A user beyond its share can thus keep its topics up to date.
func (s *Store) compareRetained(c *charge) error {
	m := c.retained
	c.retained = nil
	s.opts.BeforeWait()
	exists, err := s.hasRetained(m.Topic)
	if err != nil {
		return err
	}

	deletes := len(m.Payload) == 0 && exists
	c.replaces = len(m.Payload) == 0 || exists
	c.applies = !deletes && (!c.replaces || m.QoS > 0 || c.isQueued)
	return nil
}

// awaitRoomToRetain waits until m can be retained as an ordinary message, or returns store.ErrFull.
// A QoS 0 message is checked before the append, because it is delivered either way.
func (s *Store) awaitRoomToRetain(m *store.Message) error {
	c, r := s.chargeFor(m), space.Request{Class: space.Ordinary, Bytes: recordSize(m), View: recordSize(m)}
	var err error
	if c.applies {
		s.mu.Lock()
		for err == nil && c.applies && !s.isWithinShareLocked(&c, &r) {
			err = s.resolveShareLocked(&c, &r)
		}
		s.mu.Unlock()
	}
	if err != nil {
		return err
	}
	return s.awaitDiskSpace(r.Cost())
}

func (s *Store) requestCensusLocked() {
	if !s.shares.isWanted {
		s.shares.isWanted = true
		s.trimSoon()
	}
}

// guessShares spares a disk with plenty of room the census at startup.
func (s *Store) guessShares() {
	r := s.reclaimer
	c := &census{capacity: r.capacity()}
	c.free = fair.Room(r.size()+space.ViewCopies*r.liveInView(), c.capacity-r.size())
	s.mu.Lock()
	defer s.mu.Unlock()
	s.shares.census, s.shares.isGuess, s.shares.safe = c, true, fair.Room(0, c.free)
}

// startCensusIfDue follows each run of the reclaimer. The census gets its own goroutine, because
// publishers would soon wait for a reclaimer that was busy reading a large disk.
func (s *Store) startCensusIfDue() error {
	d := &s.shares
	s.mu.Lock()
	isNeeded := s.opts.Shares.IsOn() || d.isWanted // a write may have waited since they were on
	isAwaited := d.isAwaited
	d.isAwaited = false
	s.mu.Unlock()
	if !isNeeded {
		return nil
	}

	// A user at its share never gets near a quota, so nothing else would notice that it is gone.
	if isAwaited {
		s.ledger.ProbeQuota(true, s.stop)
	}

	capacity := s.reclaimer.capacity()
	s.mu.Lock()
	end, grown, tolerance := s.tail.Load(), d.grown, d.tolerance()
	d.shrunk = max(d.census.capacity-capacity, 0)
	drift := max(capacity-d.census.capacity, d.census.capacity-capacity) // as by other programs
	hasDrifted := drift > tolerance && !s.ledger.Sizes().IsNegligible(drift)
	isDue := !d.isRunning && (d.isWanted || hasDrifted)
	d.isRunning = d.isRunning || isDue
	s.mu.Unlock()
	if !isDue {
		return nil
	}

	if u := s.ledger.Usage(); u.View+u.Unflushed > tolerance {
		if err := s.reclaimer.settleView(); err != nil {
			return err
		}
	}
	capacity = s.reclaimer.capacity()
	s.tasks.Go(func() {
		select {
		case <-time.After(s.renewCensus(capacity, end, grown)):
		case <-s.stop:
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		d.isRunning = false
		if d.isWanted {
			s.trimSoon()
		}
	})
	return nil
}

// renewCensus replaces the census, and returns the pause before the next one. grown is the value of
// diskShares.grown when the log ended at end.
func (s *Store) renewCensus(capacity, end, grown int64) (pause time.Duration) {
	if s.awaitVisible(end) != nil {
		return 0
	}
	began := time.Now()
	c, err := s.reclaimer.takeCensus(capacity, end)
	took := time.Since(began)
	life := time.Second + censusLife*took
	if err != nil {
		s.limitedLog.Error("failed to count the disk space of each user", "err", err)
	}

	d := &s.shares
	s.mu.Lock()
	defer s.mu.Unlock()
	defer d.onCensus.wakeWaiters()
	d.isWanted, d.isGuess, d.shrunk = false, err != nil, 0
	if err != nil { // nobody is refused or kept waiting on a guess
		d.census, d.safe, d.expires = &census{capacity: capacity}, 0, began
		return life
	}

	if grown <= d.tolerance() {
		pause = censusPoll
	}
	d.census, d.grown, d.expires = c, d.grown-grown, time.Now().Add(life)
	d.safe = fair.Room(c.total.all.Total(), c.free)
	return max(pause, censusPause*took)
}
