package space

// Class says how much of the disk a write may use. The way out of a full disk is that clients read
// their backlog or an operator deletes something, so those writes must always find room.
type Class uint8

// The classes, in the order in which a disk that fills up stops them.
const (
	// Optional files are those that the store can do without, such as the topic index.
	Optional Class = iota
	// Ordinary writes add data: messages and, once those are refused, new subscriptions.
	Ordinary
	// Favored writes add data too, but clients depend on them: new sessions, new members of groups,
	// and the publication of wills and delayed messages.
	Favored
	// Compaction is the output of a compaction of the view.
	Compaction
	// Copy is the reclaimer's copy of pending messages, which frees more space than it takes.
	Copy
	// Birth writes replace a will with the message that shows its device as online; see birth.go.
	Birth
	// Draining writes resume a session, start a QoS 2 delivery or delete a retained message.
	Draining
	// Concluding writes are never refused. They record acknowledgments, progress and deletions, and
	// their callers have no way back. For example, a checkpoint that followed a refused Progress
	// change would move the session past messages that it has not received.
	Concluding
	// Report is the report of damage, which is never refused either. Unlike a Concluding write, it
	// cannot yield to the reclaimer, which waits for it like any other reader of the damage.
	Report
)

const (
	// maxCompactionFloor limits compactionFloor. The writes that continue are small, and any more
	// would only make compactions fail that could have freed space.
	maxCompactionFloor = 1 << 20
	// ViewCopies is how often the view's copy of a record is on the disk while it is compacted,
	// once in the input and once in the output.
	ViewCopies = 2
	// copyRoomSegments is the spare space, in segments, that writes leave to an attempt at any
	// cost. It may have to copy a whole segment, and the second segment is a margin.
	copyRoomSegments = 2
)

// compactionFloor returns the space that a compaction leaves to the writes that continue while it
// runs. It is a small part of a small reserve, or no compaction would fit there.
func (s Sizes) compactionFloor() int64 { return min(s.Reserve/8, maxCompactionFloor) }

// floor returns the spare space that must be left after a write of n bytes.
func (c Class) floor(u Usage, st State, n int64) int64 {
	unavailable := u.Spare() - u.Available()
	switch c {
	case Optional:
		return unavailable + u.Reserve
	case Ordinary:
		return unavailable + u.required(n) - n
	case Favored:
		return max(st.favoredFloor-u.Compacting, u.Ballast+lastBytes)
	case Compaction:
		return u.compactionFloor()
	case Copy, Draining:
		return lastBytes
	default:
		return -unlimited
	}
}

func (c Class) fits(u Usage, st State, n int64) bool { return u.Spare()-n >= c.floor(u, st, n) }

func (c Class) mayUseBallast() bool { return c > Favored }

// isBackground reports whether the store itself makes the write. It never waits, because the
// reclaimer may be waiting for it.
func (c Class) isBackground() bool {
	return c == Optional || c == Compaction || c == Copy || c == Report
}

// Request describes a write. A writer that has to wait asks again with the same Request.
type Request struct {
	Class Class
	Bytes int64
	View  int64 // the size of the view's copy of the record

	waitedFor int64 // the first round that the write has waited for, or 0
	retry     <-chan struct{}
}

// Cost returns the space that the write needs.
func (r *Request) Cost() int64 {
	if r.Class == Ordinary {
		return r.Bytes + ViewCopies*r.View // the copy also needs room for its compaction
	}
	return r.Bytes + r.View
}

// isRoomy is a shortcut for the common case. If it is true, Admit returns Go whatever else holds.
func (r *Request) isRoomy(spare, reserve int64) bool {
	return spare-r.Cost() >= reserve+maxCompaction+maxBallast
}

// Verdict is the answer to a Request.
type Verdict uint8

// The verdicts.
const (
	Go Verdict = iota
	Wait
	Refuse
)

// Phase says what happens to a message that does not fit.
type Phase uint8

// The phases.
const (
	Accepting Phase = iota // it waits for the reclaimer
	Refusing               // it is refused, because the reclaimer has found nothing to free
)

// Demand is what the writers ask of the reclaimer's next attempt.
type Demand struct {
	Bytes  int64  // the largest write that is waiting
	Effort Effort // the least effort, or 0
}

// State is what the policy remembers between its decisions.
type State struct {
	Phase  Phase
	Demand Demand
	// A round is a series of attempts, and ends with one that frees nothing. Round 0 is startup,
	// when no write can wait because the reclaimer is not running.
	round int64
	// Favored writes stop when the spare space falls to favoredFloor. favoredBytes is how much of
	// their share the store itself has used since the floor was set.
	favoredFloor, favoredBytes int64
	// birthBytes is how much Birth writes have taken from their last source since then.
	birthBytes int64
	// Draining leaves obsolete records at the end of the log. When they have brought the spare
	// space down to recheckAt, the next attempt deletes them at any cost.
	recheckAt int64
}

func initialState() State { return State{favoredFloor: unlimited, recheckAt: -unlimited} }

// Admit decides whether a write may proceed, and returns the new state.
func Admit(u Usage, st State, r Request) (Verdict, State) {
	n := r.Cost()

	// While there is room for messages, the classes after Ordinary need no special treatment.
	if n == 0 || min(r.Class, Ordinary).fits(u, st, n) {
		return Go, st
	}
	if r.Class.isBackground() {
		if r.Class.fits(u, st, n) {
			return Go, st
		}
		return Refuse, st
	}
	if r.Class == Ordinary {
		return st.waitOrRefuse(n)
	}

	// The remaining classes may write into the reserve. Before they use it up, the reclaimer has to
	// delete the records that they have made obsolete.
	if u.lasting() < st.recheckAt {
		st.Demand.Effort = AtAnyCost
	}

	// A round at any cost needs the remaining space, so a write that would take it yields. It does
	// so for one round only, because these writes must not wait indefinitely.
	withinShare := Favored.fits(u, st, n)
	mayYield := r.waitedFor == 0 || r.waitedFor == st.round
	takesCopyRoom := !withinShare || u.Spare()-n < copyRoomSegments*u.Segment
	if st.Demand.Effort == AtAnyCost && mayYield && takesCopyRoom {
		return Wait, st
	}

	switch {
	case r.Class == Birth:
		return st.admitBirth(u, n)
	case withinShare:
		st.favoredBytes += n
		return Go, st
	case r.Class == Favored:
		return st.waitOrRefuse(n)
	case r.Class.fits(u, st, n):
		return Go, st
	}
	return Refuse, st
}

func (st State) waitOrRefuse(n int64) (Verdict, State) {
	if st.Phase == Refusing {
		return Refuse, st
	}
	st.Demand.Bytes = max(st.Demand.Bytes, n)
	return Wait, st
}
