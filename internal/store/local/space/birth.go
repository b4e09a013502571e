package space

// Birth writes have two sources of space. The first is the upper half of the Favored writes' share,
// so that wills keep the lower half. But other writes may have taken that, while a device can still
// resume its session. Birth writes may then take a small part of whatever is left. That part is not
// renewed until the Favored writes' share is. Like the CONNECT that resumes a session, they may use
// the ballast.

// birthParts divides the remaining space. The rest is for the writes that lead out of a full disk.
const birthParts = 8

// birthRoom returns what is left of the two sources.
func (st State) birthRoom(u Usage) (shared, last int64) {
	// If another program has taken the usual share, the new one is as large as its floor.
	forWills := min(favoredShare(u.Reserve), st.favoredFloor) / 2
	shared = min(u.lasting()-st.favoredFloor-forWills, u.Spare()-lastBytes)
	return shared, (u.Spare()-lastBytes)/birthParts - st.birthBytes
}

// admitBirth decides on a Birth write of n bytes that does not fit above the reserve.
func (st State) admitBirth(u Usage, n int64) (Verdict, State) {
	shared, last := st.birthRoom(u)
	if n > max(shared, last) {
		return st.waitOrRefuse(n)
	}
	if n > shared {
		st.birthBytes += n
	}
	st.favoredBytes += n
	return Go, st
}

// BirthRoom returns the size of the largest Birth write that fits.
func (l *Ledger) BirthRoom() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return max(l.state.birthRoom(l.Usage()))
}

// BirthAllowance returns how much the recent birth messages that would otherwise have been refused
// may add up to. It is the size of their first source.
func (s Sizes) BirthAllowance() int64 { return favoredShare(max(s.Reserve, minReserve)) / 2 }
