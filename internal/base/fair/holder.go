package fair

import (
	"errors"
	"fmt"
)

// Holder says who has filled a resource. It is zero if nobody stands out.
type Holder struct {
	User     string // that holds most of it
	Percent  int    // of what is in use; 0 if no user is named
	Resource string // such as "the sessions"

	// If the owner of the resource knows more than the user, Cause says what takes it up. Remedy
	// then replaces the general advice, and begins with the step that is most likely to help.
	Cause, Remedy string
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
			most, h = held, Holder{User: n.user, Percent: int(100 * held / u.total), Resource: resource}
		}
	}
	return h
}

// String returns "" if h names neither a cause nor a user.
func (h Holder) String() string {
	user := fmt.Sprintf("user %.100q holds %d%% of %s", h.User, h.Percent, h.Resource)
	if h.User == "" {
		user = fmt.Sprintf("anonymous clients hold %d%% of %s", h.Percent, h.Resource)
	}

	switch {
	case h.Percent == 0:
		return h.Cause
	case h.Cause == "":
		return user
	}
	return h.Cause + "; " + user
}

// Clause returns h as the ending of a sentence, or "" if it has nothing to say.
func (h Holder) Clause() string {
	if text := h.String(); text != "" {
		return "; " + text
	}
	return ""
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
