// Package userfile reads the credential files of other brokers: mosquitto's password files and
// dynamic-security.json, and CSV and JSON as EMQX, databases and spreadsheets write them.
// docs/reference/user-files.md specifies the formats.
//
// An error names a row by its position, and never quotes a value. In a file with swapped or shifted
// columns, even the user name may be a password.
package userfile

import (
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/users"
	"github.com/rocketmqtt/rocketmqtt/internal/base/textutil"
)

const (
	maxRow      = 64 << 10 // bytes
	maxProblems = 10
	maxIgnored  = 20
)

const noteSpaces = "some user names begin or end with a space, which their devices must send too"

// ErrInvalid is wrapped by every error that is caused by the contents of a file.
var ErrInvalid = errors.New("the file is invalid")

// invalidError is ErrInvalid with a detail that says what is wrong.
type invalidError string

func invalid(format string, args ...any) error { return invalidError(fmt.Sprintf(format, args...)) }

// Error implements error.
func (e invalidError) Error() string { return ErrInvalid.Error() + ": " + string(e) }

// Unwrap returns ErrInvalid.
func (invalidError) Unwrap() error { return ErrInvalid }

// User is one valid row. Exactly one of Password and Hash is set.
type User struct {
	users.Change
	Superuser bool
	// AssumedSHA256 means that the hash does not name its algorithm, and has the size of SHA-256.
	AssumedSHA256 bool

	note string // for Reader.Notes
	skip bool   // the row is valid, but its user cannot log in
}

// position is where a row begins. Only JSON has entry numbers, because it may be one long line.
type position struct{ line, entry int32 }

// String implements fmt.Stringer.
func (p position) String() string {
	if p.entry > 0 {
		return fmt.Sprintf("line %d (entry %d)", p.line, p.entry)
	}
	return fmt.Sprintf("line %d", p.line)
}

// row is a user, or the reason why one row is invalid.
type row struct {
	User
	at      position
	problem error
}

// Reader reads one file. It keeps one row in memory, and about 40 bytes for each user.
type Reader struct {
	// Ignored lists the first few columns or fields that have no meaning here.
	Ignored []string
	// Notes describes what may not work as it did before. Each is a constant, and appears once.
	Notes []string

	next     func() (row, error) // an error, including io.EOF, ends the file
	err      error
	seed     maphash.Seed
	seen     map[uint64]position // by the hash of the name
	problems []string            // the first maxProblems
	invalid  int
	skipped  int
}

// NewReader detects the encoding and the format of a file. Err reports a failure.
func NewReader(in io.Reader) *Reader {
	r := &Reader{seed: maphash.MakeSeed(), seen: map[uint64]position{}}
	r.next, r.err = r.detect(in)
	return r
}

// CheckFormat reads only as much of a file as it takes to recognize its format. It returns an error
// if there is none.
func CheckFormat(in io.Reader) error {
	if err := NewReader(in).err; !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}

// Users yields the valid rows and skips the others. A caller that must not act on an invalid file
// therefore reads the file twice.
func (r *Reader) Users(yield func(User) bool) {
	for r.err == nil {
		var next row
		next, r.err = r.next()
		if r.err != nil {
			return
		}
		r.addNote(next.note)
		if strings.TrimSpace(next.Name) != next.Name {
			r.addNote(noteSpaces)
		}
		switch err := r.check(&next); {
		case err != nil:
			r.invalid++
			if r.invalid <= maxProblems {
				r.problems = append(r.problems, fmt.Sprintf("%v: %v", next.at, err))
			}
		case next.skip:
			r.skipped++
		case !yield(next.User):
			return
		}
		if len(r.seen)+r.invalid > users.MaxUsers {
			r.err = invalid("it has more than %d rows, which is the limit for users", users.MaxUsers)
		}
	}
}

func (r *Reader) check(next *row) error {
	if next.problem != nil {
		return next.problem
	}
	if err := next.Validate(); err != nil && !next.skip {
		return errors.New(users.Detail(err))
	}
	key := maphash.String(r.seed, next.Name)
	if first, found := r.seen[key]; found {
		return fmt.Errorf("the user name is also on %v: delete one of the two", first)
	}
	r.seen[key] = next.at
	return nil
}

// Err returns what is wrong with the part of the file that Users has read.
func (r *Reader) Err() error {
	problems := slices.Clone(r.problems)
	if r.invalid > maxProblems {
		problems = append(problems, fmt.Sprintf("%d rows are invalid in all", r.invalid))
	}
	detail, isInvalid := errors.AsType[invalidError](r.err)
	switch {
	case isInvalid:
		problems = append(problems, string(detail))
	case r.err != nil && !errors.Is(r.err, io.EOF):
		return r.err
	case r.err != nil && len(r.seen)+r.invalid == r.skipped:
		return invalid("it contains no users")
	case len(problems) == 0:
		return nil
	}
	return invalid("%s", strings.Join(problems, "; "))
}

func (r *Reader) addNote(note string) {
	if note != "" && !slices.Contains(r.Notes, note) {
		r.Notes = append(r.Notes, note)
	}
}

func (r *Reader) ignore(column string) {
	column = strings.ToValidUTF8(textutil.Truncate(column, 40), "?")
	if column != "" && len(r.Ignored) < maxIgnored && !slices.Contains(r.Ignored, column) {
		r.Ignored = append(r.Ignored, column)
	}
}
