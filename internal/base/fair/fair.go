// Package fair keeps one user from using up a resource that all users share. It implements the rule
// of isolateUsers: a user may take more only while it holds less than four times what is free.
//
// This is the dynamic threshold with which network switches divide a shared buffer. One user gets
// at most 80%, and n users together get 4n/(4n+1). See docs/design/isolation.md.
//
// The package also finds out whom to name when a resource is full (holder.go, majority.go).
package fair

import (
	"errors"
	"fmt"
	"hash/maphash"
	"math"
	"strings"
	"sync"
)

// ErrShare means that a user holds too much of a resource to take more.
var ErrShare = errors.New("the user has used up its share")

// Nobody is the holder of whatever counts against no user, such as an operator's message. It is
// never refused or named. No user name begins with a control character. The name "" stands for all
// anonymous clients together.
const Nobody = "\x7f"

const (
	factor = 4 // a user may hold this many times what is free

	rows, columnBits = 4, 10
	columns          = 1 << columnBits

	// A user is worth naming if it holds at least one part in notable of the total.
	notable  = 100
	maxNames = 8
)

// seed is random, so that nobody can choose a name that shares its counters with another one.
var seed = maphash.MakeSeed()

// Usage estimates how much of one resource each user holds, and applies the rule. It is safe for
// concurrent use, and its lock is a leaf. The zero value is ready to use.
//
// The amounts are in a count-min sketch, which takes 32 KiB for any number of users. An estimate is
// never too low. It is exact for a few users, and too high by about a thousandth of the total for
// very many.
type Usage struct {
	mu      sync.Mutex
	total   int64
	cells   [rows][columns]int64
	largest []name // the users that held most when they last took something

	reserved map[string]int64 // see Reserve; it has an entry only for a write in flight
	released sync.Cond
}

type name struct {
	user string
	hash uint64
}

func column(hash uint64, row int) uint64 { return hash >> (row * columnBits) % columns }

// Add records that a user has taken n units, or has given them back if n is negative. It does not
// keep the string.
func (u *Usage) Add(user string, n int64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.addLocked(user, n)
}

func (u *Usage) addLocked(user string, n int64) {
	u.total += n
	if user == Nobody {
		return
	}

	hash := maphash.String(seed, user)
	for row := range u.cells {
		u.cells[row][column(hash, row)] += n
	}
	if held := u.heldLocked(hash); n > 0 && held >= u.total/notable {
		u.rememberLocked(user, hash, held)
	}
}

// rememberLocked keeps the name of a user that holds much, because a sketch cannot list its keys.
func (u *Usage) rememberLocked(user string, hash uint64, held int64) {
	// The margin keeps equal users from displacing each other, which would allocate each time.
	smallest, least := -1, held-held/8
	for i, other := range u.largest {
		if other.hash == hash {
			return
		}
		if n := u.heldLocked(other.hash); n < least {
			smallest, least = i, n
		}
	}

	if len(u.largest) < maxNames {
		u.largest = append(u.largest, name{strings.Clone(user), hash})
	} else if smallest >= 0 {
		u.largest[smallest] = name{strings.Clone(user), hash}
	}
}

func (u *Usage) heldLocked(hash uint64) int64 {
	held := int64(math.MaxInt64)
	for row := range u.cells {
		held = min(held, u.cells[row][column(hash, row)])
	}
	return max(held, 0)
}

// Held returns the estimated amount that a user holds.
func (u *Usage) Held(user string) int64 {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.heldLocked(maphash.String(seed, user))
}

// Total returns the exact amount that all users and Nobody hold.
func (u *Usage) Total() int64 {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.total
}

// Room returns how many more units a user may take. The rule applies to each unit, so that one
// large request cannot take what many small ones could not.
func Room(held, free int64) int64 { return max(factor*free-held+factor, 0) / (factor + 1) }

// Check returns an error that wraps ErrShare if a user may not take n more units.
func (u *Usage) Check(user string, n, free int64) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	_, err := u.checkLocked(user, n, free)
	return err
}

func (u *Usage) checkLocked(user string, n, free int64) (room int64, err error) {
	if user == Nobody {
		return math.MaxInt64, nil
	}
	held := u.heldLocked(maphash.String(seed, user))
	room = Room(held, free)
	if n > room {
		return room, fmt.Errorf("%w: it holds %d and needs %d more, while %d are free", ErrShare, held, n, max(free, 0))
	}
	return room, nil
}
