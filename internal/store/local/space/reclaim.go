package space

// Effort says how much copying is acceptable in order to free space. It is the largest ratio of
// the size of the data that is processed to the space that is freed.
type Effort int64

// The levels of effort.
const (
	InAdvance  Effort = 8  // nobody is waiting yet
	LastResort Effort = 64 // the alternative is to refuse publishes or to delete pending messages
	AtAnyCost  Effort = 1 << 20
)

// IsWorthwhile reports whether it pays to copy the pending part of x in order to free the rest.
func (e Effort) IsWorthwhile(x Extent) bool { return x.Size-x.Pending > x.Size/int64(e) }

// Extent is a segment or a table of kept messages, with the size of its pending messages.
type Extent struct{ Size, Pending int64 }

// Pick returns how many of the oldest segments should be deleted, and how much space that frees.
// It stops at a segment whose pending messages cannot be copied for lack of space.
func Pick(u Usage, segments []Extent, need int64, e Effort) (n int, gain int64) {
	var size, sum int64
	for i, x := range segments {
		if gain >= need || (x.Pending > 0 && !Copy.fits(u, State{}, x.Pending-sum)) {
			break
		}
		size, sum = size+x.Size, sum+x.Size-x.Pending
		enough := size / int64(e)
		if e == AtAnyCost {
			enough = min(size/int64(LastResort), u.MinGain())
		}
		if sum > max(gain, enough) && (n == 0 || min(e, LastResort).IsWorthwhile(x)) {
			n, gain = i+1, sum
		}
	}
	return n, gain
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
	AwaitProgress // publishers keep waiting until the subscribers have recorded their progress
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
}

// Next advances an attempt to its next step.
func Next(u Usage, a Attempt) Attempt {
	if a.Step == Begin {
		a.Effort = InAdvance
		if u.Lacks(a.Demand.Bytes) {
			a.Effort = max(LastResort, a.Demand.Effort)
		}
	}
	isAwaited := a.Effort == AtAnyCost || a.MayBeginRefusing()
	switch {
	case a.Step == Begin && (a.Shortage <= 0 || (a.BackingOff && !isAwaited)):
		a.Step = Skipped
	case a.HasFreed:
		a.Step = Freed
	case a.Step == CompactView && a.Phase == Accepting && a.Unconfirmed > u.Reserve/8:
		a.Step = Exhausted
		if a.isUrgent(u) {
			a.Step = AwaitProgress
		}
	case a.Step == DropRemoved && !a.isUrgent(u), a.Step == DropOverdue:
		a.Step = Exhausted
	default:
		a.Step++
	}
	return a
}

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
		return st, false
	}
	before := st.Phase
	st.Phase = Accepting
	if a.isUrgent(u) && (a.Step == Exhausted || a.Phase == Refusing) {
		st.Phase = Refusing
	}
	spare, limit := u.lasting(), u.Reserve+u.lasting()-u.Available() // messages stop at the limit
	st.favoredFloor = min(st.favoredFloor, limit-u.Reserve/2)
	if spare >= limit {
		st.favoredFloor, st.favoredBytes = limit-u.Reserve/2, 0
	} else if a.Step == Exhausted && (spare < st.favoredFloor/2 || (spare < st.favoredFloor+lastBytes && st.favoredBytes < spare/2)) {
		// Another program has taken the share of the favored writes, so they get half of the rest.
		st.favoredFloor, st.favoredBytes = spare/2, 0
	}
	if a.Step == Freed {
		return st, true
	}
	if wasYieldedTo || before == Accepting || st.Phase == Accepting {
		st.recheckAt = min(spare, limit) - min(spare, u.Reserve)/8
	}
	st.round++
	if wasYieldedTo {
		st.Demand.Effort = 0
	}
	return st, true
}
