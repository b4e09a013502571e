package session

// rare holds state that most clients never need, such as that of QoS 2. It takes one word until it
// is first edited. A node can have a million idle clients, so every word of a Client counts.
type rare[T any] struct{ p *T }

// get returns a copy of the state, without allocating it.
func (r rare[T]) get() (value T) {
	if r.p != nil {
		value = *r.p
	}
	return value
}

// edit returns the state for changing it.
func (r *rare[T]) edit() *T {
	if r.p == nil {
		r.p = new(T)
	}
	return r.p
}
