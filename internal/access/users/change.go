package users

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"golang.org/x/sync/errgroup"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
)

// Change creates a user or replaces its password. With neither Password nor Hash, a password is
// generated.
type Change struct {
	Name, Password string
	Hash           string // in a format that auth.CheckUserHash accepts
	// KeepOld is how long the current password stays valid. Earlier ones stay valid too, but no
	// longer than that, so a rotation whose response was lost can be repeated.
	KeepOld       time.Duration
	UnlessRevoked bool // leaves a deleted user deleted
	UnlessExists  bool // leaves an existing user alone
}

// Outcome is the effect of a Change.
type Outcome string

// The outcomes.
const (
	Created   Outcome = "created"
	Replaced  Outcome = "replaced"
	Unchanged Outcome = "unchanged"
	Skipped   Outcome = "skipped" // because of UnlessRevoked
	Exists    Outcome = "exists"  // because of UnlessExists
)

// Result is the result of a Change.
type Result struct {
	Outcome  Outcome
	Password string // only if it was generated
	// WasDeleted means that the change has created a user again that an operator had deleted.
	WasDeleted bool
}

// Validate checks a change without hashing. Its errors wrap ErrInvalid and contain no secret.
func (c *Change) Validate() error {
	switch err := checkName(c.Name); {
	case err != nil:
		return err
	case len(c.Password) > maxPassword:
		return invalid("the password is longer than %d bytes", maxPassword)
	case c.KeepOld < 0 || c.KeepOld > maxKeepOld:
		return invalid("the old password can be kept for 0 seconds to 10 years")
	case c.Hash == "":
		return nil
	case c.Password != "":
		return invalid("it has both a password and a hash")
	}
	return checkHash(c.Hash)
}

func checkName(name string) error {
	if len(name) > maxName {
		return invalid("the user name is longer than %d bytes", maxName)
	}
	if err := auth.CheckPrincipal(name); err != nil {
		return invalid("%v", err)
	}
	return nil
}

func checkHash(hash string) error {
	if len(hash) > maxHash || strings.ContainsFunc(hash, unicode.IsControl) {
		return invalid("the hash is too long or contains control characters")
	}
	if err := auth.CheckUserHash(hash); err != nil {
		return invalid("%v", err)
	}
	return nil
}

func checkBatch(size int) error {
	if size > MaxBatch {
		return invalid("one call can change at most %d users", MaxBatch)
	}
	return nil
}

func validateAll(changes []Change) error {
	seen := make(map[string]bool, len(changes))
	for _, c := range changes {
		if err := c.Validate(); err != nil {
			return err
		}
		if seen[c.Name] {
			return invalid("%q appears twice", c.Name)
		}
		seen[c.Name] = true
	}
	return checkBatch(len(changes))
}

// draft is a Change that is about to be stored.
type draft struct {
	Change
	Result
	began entry // the user's entry when the call began
}

// hashAll fills in the hashes. Only chosen passwords take time.
func (l *List) hashAll(ctx context.Context, drafts []draft) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(hashers())
	for i := range drafts {
		switch d := &drafts[i]; {
		case d.Hash != "", d.Outcome == Exists:
		case d.Change.Password == "":
			d.Result.Password, d.Hash = auth.GeneratePassword()
			d.Hash += d.began.clientIDOption()
		default:
			group.Go(func() error { return l.hashChosen(ctx, d) })
		}
	}
	return group.Wait()
}

// hashChosen reuses the hash of a password that is already valid, which keeps its connections.
func (l *List) hashChosen(ctx context.Context, d *draft) error {
	if err := l.hashing.Acquire(ctx, 1); err != nil {
		return err
	}
	defer l.hashing.Release(1)
	for _, hash := range l.validHashes(d.began) {
		if auth.MatchesUserHash(hash, []byte(d.Change.Password)) {
			d.Hash = hash
			return nil
		}
	}
	const iterations = 10_000 // the default of the passwd command
	hash, err := auth.HashPassword(d.Change.Password, iterations)
	d.Hash = hash + d.began.clientIDOption()
	return err
}

// clientIDOption returns the text that ties e to a client ID, which a new password keeps.
func (e entry) clientIDOption() string {
	if id := auth.TiedClientID(e.fields().hash); id != "" {
		return auth.TieToClientID(id)
	}
	return ""
}

// decide sets the outcome of d, and returns the entry that has to be stored, if any. Unless
// the list is current, another password may have been set, so even the same one is stored.
func (l *List) decide(d *draft, now int64, current bool) (entry, error) {
	old := d.began.fields()
	next := old.next(d.Name, now)
	next.hash = d.Hash
	wasDeleted := d.began != "" && old.hash == ""
	switch {
	case d.Outcome == Exists, d.UnlessExists && l.Get(d.Name).isLive():
		d.Result = Result{Outcome: Exists}
		return "", nil
	case old.hash == d.Hash:
		d.Outcome, next.old = Unchanged, l.stillValid(old.old)
		if current {
			return "", nil
		}
	case old.hash != "":
		d.Outcome = Replaced
	case wasDeleted && d.UnlessRevoked:
		d.Result = Result{Outcome: Skipped}
		return "", nil
	default:
		d.Outcome, d.WasDeleted = Created, wasDeleted
	}

	next.recreated = old.recreated
	if d.WasDeleted {
		next.recreated = l.currentTime()
	}

	if d.Outcome == Replaced && d.KeepOld > 0 {
		kept := l.keep(old.hash, d.KeepOld)
		next.old = []oldHash{kept}
		for _, o := range l.stillValid(old.old) {
			if l.end(o) > l.end(kept) {
				o.until, o.storeUntil = kept.until, kept.storeUntil
			}
			next.old = append(next.old, o)
		}
		// A kept password that becomes the current one again must not count against maxOld.
		next.old = slices.DeleteFunc(next.old, func(o oldHash) bool { return o.hash == d.Hash })
	}
	if len(next.old) > maxOld {
		return "", fmt.Errorf("%w: %q already has %d", ErrTooManyPasswords, d.Name, maxOld)
	}

	if len(next.old) > 0 {
		next.sinceReset = next.version - old.reset()
	}
	if d.UnlessExists && !current {
		// The user may exist on a broker that could not be read. With the earliest reset, this
		// entry loses to that one.
		next.sinceReset = next.version - next.revoked
	}
	return next.encode(), nil
}
