package fair

import (
	"errors"
	"fmt"
)

// Holder is the user that holds most of a resource. It is zero if no user stands out.
type Holder struct {
	User     string
	Percent  int    // of what is in use
	Resource string // such as "the sessions"
}

// Largest returns the user that holds most of the resource with the given name. u may be nil.
func (u *Usage) Largest(resource string) (h Holder) {
	if u == nil {
		return h
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	most := max(u.total/notable, 1) // a user with a single unit is not to blame
	for _, n := range u.largest {
		if held := min(u.heldLocked(n.hash), u.total); held > most {
			most, h = held, Holder{n.user, int(100 * held / u.total), resource}
		}
	}
	return h
}

func (h Holder) String() string {
	if h.User == "" {
		return fmt.Sprintf("anonymous clients hold %d%% of %s", h.Percent, h.Resource)
	}
	return fmt.Sprintf("user %.100q holds %d%% of %s", h.User, h.Percent, h.Resource)
}

// Clause returns h as the ending of a sentence, or "" if h is zero.
func (h Holder) Clause() string {
	if h.Percent == 0 {
		return ""
	}
	return "; " + h.String()
}

// Attach returns a refusal from which HolderIn can get h. Its text is unchanged, because only
// operators may learn the name. Attach returns nil if err is nil.
func (h Holder) Attach(err error) error {
	if err == nil {
		return nil
	}
	return &heldError{err, h}
}

type heldError struct {
	error
	holder Holder
}

func (e *heldError) Unwrap() error { return e.error }

// HolderIn returns the Holder that is attached to err, if any.
func HolderIn(err error) Holder {
	if e, ok := errors.AsType[*heldError](err); ok {
		return e.holder
	}
	return Holder{}
}
