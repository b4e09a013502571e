package admin

// Kind says what an Error means for who has asked.
type Kind int

// Kinds of errors.
const (
	Invalid     Kind = iota + 1 // the question is wrong: it fails again
	NotFound                    // there is no such thing
	Conflict                    // things are not as the caller believed
	Unavailable                 // it may be tried again
)

// Error is why a question is not answered, or nothing was done.
type Error struct {
	Kind   Kind
	Title  string // always the same words for the same cause
	Detail string // of this time; may be empty
	Hint   string // what to do; may be empty
}

func (e *Error) Error() string {
	if e.Detail == "" {
		return e.Title
	}
	return e.Title + ": " + e.Detail
}
