package users

import (
	"errors"
	"fmt"
)

// invalidError is ErrInvalid with a detail that says what is wrong.
type invalidError string

func invalid(format string, args ...any) error { return invalidError(fmt.Sprintf(format, args...)) }

// Error implements error.
func (e invalidError) Error() string { return ErrInvalid.Error() + ": " + string(e) }

// Unwrap returns ErrInvalid.
func (invalidError) Unwrap() error { return ErrInvalid }

// Detail returns the text of an error for a caller that supplies its own title. For ErrInvalid,
// that is only what is wrong, such as "the user name $bridge is reserved".
func Detail(err error) string {
	if e, ok := errors.AsType[invalidError](err); ok {
		return string(e)
	}
	return err.Error()
}
