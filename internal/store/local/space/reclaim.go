package space

// Effort says how much copying is acceptable in order to free space. It is the largest ratio of
// the size of the data that is processed to the space that is freed.
type Effort int64

// The levels of effort.
const (
	// InAdvance applies while nobody is waiting yet. Copying has to free an eighth of the data,
	// because it competes with publishers for the disk, and the messages may soon be read anyway.
	InAdvance Effort = 8
	// LastResort applies if the alternative is to refuse publishes or to delete pending messages.
	// It still has a limit, so that a disk full of pending messages is not copied over and over.
	LastResort Effort = 64
	// AtAnyCost applies if even the reserve is running out. Its ratio is so large that practically
	// any gain is enough.
	AtAnyCost Effort = 1 << 20
)

// IsWorthwhile reports whether it pays to copy the pending part of x in order to free the rest.
func (e Effort) IsWorthwhile(x Extent) bool { return x.Size-x.Pending > x.Size/int64(e) }

// Reusable returns how much of the log's capacity new messages can fill again and again. It leaves
// out the unneeded messages that would not be worth a copy of the pending ones. The result stays
// positive until the disk is really full, because that space can still be filled once.
func Reusable(capacity, pending int64) int64 {
	free := max(capacity-pending, 0)
	return max(free-pending/int64(LastResort), negligiblePart(free))
}

// Extent is a segment or a table of kept messages, with the size of its pending messages.
type Extent struct{ Size, Pending int64 }

// Pick returns how many of the oldest segments should be deleted, and how much space that frees.
// It stops at a segment whose pending messages cannot be copied for lack of space.
func Pick(u Usage, segments []Extent, need int64, e Effort) (n int, gain int64) {
	var size, freed int64 // of the segments so far
	for i, x := range segments {
		if gain >= need {
			break
		}
		// The copy can use the space that the earlier segments have freed by then.
		canCopy := x.Pending <= 0 || Copy.fits(u, State{}, x.Pending-freed)
		if !canCopy {
			break
		}

		size += x.Size
		freed += x.Size - x.Pending

		// Segments are deleted in order, so the first pick may include segments that free nothing.
		// A later segment extends the pick only if it is also worthwhile by itself.
		paysOff := freed > max(gain, e.minGain(u, size))
		mayExtend := n == 0 || min(e, LastResort).IsWorthwhile(x)
		if paysOff && mayExtend {
			n = i + 1
			gain = freed
		}
	}
	return n, gain
}

// minGain returns the gain that deleting segments of the given total size has to exceed. An attempt
// at any cost accepts whatever LastResort would, and any other gain that is not negligible.
func (e Effort) minGain(u Usage, size int64) int64 {
	if e == AtAnyCost {
		return min(size/int64(LastResort), u.MinGain())
	}
	return size / int64(e)
}

// Step is a stage of an attempt to free space.
type Step uint8

// An attempt takes the steps from DeleteUnneeded to DropOverdue in order, until one of them frees
// anything. The remaining values are the ways in which it can end.
const (
	Begin          Step = iota
	DeleteUnneeded      // delete the messages that are not pending
	ProbeQuota          // find out whether a quota has been raised
	CompactView         // drop deleted retained messages, delayed messages and sessions
	DropRemoved         // delete what removed bridges and webhooks have collected
	DropOverdue         // delete the pending messages that are older than the retention time

	Skipped       // there is enough space, or another attempt would be a waste
	Freed         // another attempt follows at once
	AwaitProgress // publishers keep waiting for the subscribers' progress, or for returning space
	Exhausted
)

// Attempt is the reclaimer's account of one attempt to free space.
type Attempt struct {
	Phase  Phase  // at the beginning
	Demand Demand // likewise
	Step   Step
	Effort Effort

	// The reclaimer fills in the following fields.
	Shortage   int64
	BackingOff bool // a recent attempt has freed nothing
	HasFreed   bool // the result of Step
	// Unconfirmed is the size of the messages that may turn out to be unneeded within a moment. A
	// fast publisher can fill a small disk before its subscribers have recorded their progress.
	Unconfirmed int64
	Returning   Returning
	// HasWaited means that publishers have waited long enough for Returning, and are now refused.
	HasWaited bool
}

// Next advances an attempt to its next step.
func Next(u Usage, a Attempt) Attempt {
	if a.Step == Begin {
		a.Effort = InAdvance
		expected := a.Returning.Bytes
		if u.Lacks(a.Demand.Bytes) {
			a.Effort = max(LastResort, a.Demand.Effort)
			expected = a.Returning.Certain
		}
		a.Shortage -= expected
	}

	// The backoff saves useless work, but must not delay writers that wait for the result.
	isAwaited := a.Effort == AtAnyCost || a.MayBeginRefusing()
	maySkip := a.Shortage <= 0 || (a.BackingOff && !isAwaited)
	// The steps after CompactView delete pending messages. That is premature if subscribers are
	// about to confirm enough messages, or if earlier deletions have yet to take effect.
	expectsProgress := a.Phase == Accepting && a.Unconfirmed > u.minAwaited()
	expectsSpace := a.Returning.Bytes > 0

	switch {
	case a.Step == Begin && a.Shortage <= 0 && expectsSpace && a.isUrgent(u):
		a.Step = a.await(u, !a.HasWaited)
	case a.Step == Begin && maySkip:
		a.Step = Skipped
	case a.HasFreed:
		a.Step = Freed
	case a.Step == CompactView && (expectsProgress || expectsSpace):
		a.Step = a.await(u, expectsProgress || !a.HasWaited)
	// Overdue messages are still pending, so they are deleted only if messages do not fit.
	case a.Step == DropRemoved && !a.isUrgent(u), a.Step == DropOverdue:
		a.Step = Exhausted
	default:
		a.Step++
	}
	return a
}

// await returns the end of an attempt that expects space to appear without further deletions.
func (a *Attempt) await(u Usage, mayWait bool) Step {
	if mayWait && a.Phase == Accepting && a.isUrgent(u) {
		return AwaitProgress
	}
	return Exhausted
}

// minAwaited returns the size of the unconfirmed messages above which the reclaimer waits for them
// to be confirmed. Busy subscribers always have a few, which would free too little to be worth
// stalling the publishers.
func (s Sizes) minAwaited() int64 { return s.Reserve / 8 }

// MayBeginRefusing reports whether publishers wait for the attempt, and are refused if it fails.
func (a *Attempt) MayBeginRefusing() bool { return a.Effort != InAdvance && a.Phase == Accepting }

// isUrgent reports whether messages did not fit when the attempt began, and still do not.
func (a *Attempt) isUrgent(u Usage) bool { return a.Effort != InAdvance && u.Lacks(a.Demand.Bytes) }

// begin hands the writers' demand to a new attempt.
func (st State) begin() (State, Attempt) {
	a := Attempt{Phase: st.Phase, Demand: st.Demand}
	st.Demand.Bytes = 0
	return st, a
}

// end returns the state after an attempt, and whether the waiting writers should ask again.
func (st State) end(u Usage, a Attempt) (_ State, wake bool) {
	// Publishers would only start the same attempt again. The writes that yield to an attempt must
	// be woken, however, because they include the progress that is awaited.
	wasYieldedTo := a.Demand.Effort == AtAnyCost
	if a.Step == AwaitProgress && !wasYieldedTo {
		st.Demand.Bytes = max(st.Demand.Bytes, a.Demand.Bytes) // the writer is still waiting
		return st, false
	}

	// Refusing begins only when there is nothing left to free, but then lasts until messages fit
	// again. Otherwise every small gain would make the publishers wait again.
	wasRefusing := st.Phase != Accepting
	st.Phase = Accepting
	if a.isUrgent(u) && (a.Step == Exhausted || a.Phase == Refusing) {
		st.Phase = Refusing
	}

	spare := u.lasting()
	limit := u.Reserve + u.lasting() - u.Available() // messages stop at this much spare space
	st = st.withFavoredFloor(u, a, spare, limit)

	if a.Step == Freed { // the round continues
		return st, true
	}

	// Attempts repeat while messages are refused. If each of them lowered recheckAt, it would stay
	// ahead of the shrinking space, and never be reached.
	keepsRefusing := wasRefusing && st.Phase != Accepting
	if wasYieldedTo || !keepsRefusing {
		st.recheckAt = min(spare, limit) - recheckStep(min(spare, u.Reserve))
	}

	st.round++
	if wasYieldedTo {
		st.Demand.Effort = 0
	}
	return st, true
}

// recheckStep returns how much of the remaining reserve may be written between two attempts at any
// cost. Such attempts are expensive and make clients wait, so they must not follow every write. A
// much larger step would leave them no room for their copies.
func recheckStep(remaining int64) int64 { return remaining / 8 }

// withFavoredFloor returns the state with the floor of the Favored writes after an attempt. limit
// is the spare space at which messages stop.
func (st State) withFavoredFloor(u Usage, a Attempt, spare, limit int64) State {
	usualFloor := limit - favoredShare(u.Reserve)
	st.favoredFloor = min(st.favoredFloor, usualFloor)

	switch {
	case spare >= limit: // Messages fit, so the whole share is available again.
		st.favoredFloor = usualFloor
		st.favoredBytes, st.birthBytes = 0, 0
	case a.Step == Exhausted && st.hasLostFavoredShare(spare):
		// The favored writes get half of the rest, so the floor is the other half.
		st.favoredFloor = favoredShare(spare)
		st.favoredBytes, st.birthBytes = 0, 0
	}
	return st
}

// hasLostFavoredShare reports whether another program seems to have taken the share of the Favored
// writes. If the store has used the share itself, the floor must stay, or those writes would take
// the whole reserve half by half.
func (st State) hasLostFavoredShare(spare int64) bool {
	// Favored writes stop at the floor, so they cannot explain that half of it is gone too.
	isFarBelowFloor := spare < st.favoredFloor/2

	// The share is gone, although the store has used less of it than a new share would be.
	isAtFloor := spare < st.favoredFloor+lastBytes
	hasUsedLittle := st.favoredBytes < favoredShare(spare)

	return isFarBelowFloor || (isAtFloor && hasUsedLittle)
}
