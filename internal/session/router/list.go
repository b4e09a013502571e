package router

import "sync/atomic"

// list holds the subscriptions for one filter. Readers iterate over it without a lock while a
// single writer modifies it. This is safe because the writer fills a slot before it publishes the
// new length, sets removed slots to nil, and replaces the whole array when it is full or mostly
// empty.
type list struct {
	state       atomic.Pointer[slots]
	endsInSlash bool // of the filter; see store.Slashed
}

type slots struct {
	at   []atomic.Pointer[Subscription]
	used atomic.Int32 // the number of slots that have ever been filled
	live int          // the number of non-nil slots; only the writer uses it
}

func newList() *list {
	l := &list{}
	l.state.Store(&slots{at: make([]atomic.Pointer[Subscription], 1)})
	return l
}

func (l *list) add(s *Subscription) {
	st := l.state.Load()
	if int(st.used.Load()) == len(st.at) {
		st = l.resize(st)
	}
	s.slot = int(st.used.Load())
	st.at[s.slot].Store(s)
	st.live++
	st.used.Add(1)
}

// len returns the number of subscriptions. Only the writer may call it.
func (l *list) len() int { return l.state.Load().live }

// remove removes s, and reports whether it was in the list.
func (l *list) remove(s *Subscription) bool {
	st := l.state.Load()
	if s.slot < 0 || s.slot >= len(st.at) || st.at[s.slot].Load() != s {
		return false
	}
	st.at[s.slot].Store(nil)
	s.slot = -1
	st.live--
	if used := int(st.used.Load()); used > 8 && st.live < used/4 {
		l.resize(st)
	}
	return true
}

// resize copies the subscriptions to a new array with room for twice as many.
func (l *list) resize(st *slots) *slots {
	next := &slots{at: make([]atomic.Pointer[Subscription], max(2, 2*st.live)), live: st.live}
	n := 0
	for i := range st.used.Load() {
		if s := st.at[i].Load(); s != nil {
			s.slot = n
			next.at[n].Store(s)
			n++
		}
	}
	next.used.Store(int32(n))
	l.state.Store(next)
	return next
}

// each calls f for every subscription that was present at the start of the call and has not been
// removed since.
func (l *list) each(f func(*Subscription)) {
	st := l.state.Load()
	for i := range st.used.Load() {
		if s := st.at[i].Load(); s != nil {
			f(s)
		}
	}
}
