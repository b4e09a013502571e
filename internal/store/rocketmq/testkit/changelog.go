package testkit

import (
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/changelog"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Changelog is a changelog of sessions that remembers what it was told. It knows of wills, as the
// changelog of several nodes does.
type Changelog struct {
	*local.Store
	Mu      sync.Mutex     // guards what follows
	Changes []store.Change // all, in order
	Holding bool           // completions of Receive are held until ReleaseHeld
	held    []func()       // in order

	wills map[uint64]*OwedWill // by id
}

// OwedWill is a will as the changelog of several nodes has it.
type OwedWill struct {
	Claim   changelog.Claim
	Mine    bool     // this node has claimed it
	said    []string // what the changelog was told of it
	OnClaim func()   // called when the will was claimed, before the completion; nil: nothing is
}

// OpenChangelog opens a Changelog of this node's own. Whoever opens a store with it closes it.
func OpenChangelog(t testing.TB) *Changelog {
	t.Helper()
	own, err := local.Open(local.Options{Dir: t.TempDir(), DiskReserve: -1, Logger: Logger(), LeaveRetained: true, NoSync: true})
	testutil.Must(t, err)
	return &Changelog{Store: own}
}

// OweWill has a will be owed. Unless claim is zero, another node that is dead has claimed it.
func (c *Changelog) OweWill(id uint64, claim changelog.Claim) *OwedWill {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	if c.wills == nil {
		c.wills = map[uint64]*OwedWill{}
	}
	c.wills[id] = &OwedWill{Claim: claim}
	return c.wills[id]
}

// WillChanges returns what the changelog was told of a will.
func (c *Changelog) WillChanges(o *OwedWill) []string {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	return slices.Clone(o.said)
}

// Owing is that of the changelog of several nodes, as are the next three.
func (c *Changelog) Owing(_ string, id uint64) (changelog.Claim, bool, bool, error) {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	if o := c.wills[id]; o != nil {
		return o.Claim, o.Mine, true, nil
	}
	return changelog.Claim{}, false, false, nil
}

// ClaimWill says who publishes a will.
func (c *Changelog) ClaimWill(_ string, id uint64, before, claim changelog.Claim, done store.Completion) {
	c.Mu.Lock()
	o := c.wills[id]
	o.said = append(o.said, "claimed")
	if o.Claim == before {
		o.Claim, o.Mine = claim, true
	}
	then := o.OnClaim
	c.Mu.Unlock()
	if then != nil {
		then()
	}
	done.Appended(0, store.Position{}, nil)
}

// WillSent ends a will.
func (c *Changelog) WillSent(_ string, id uint64, done store.Completion) { c.end(id, "sent", done) }

// ReleaseWill ends a claim.
func (c *Changelog) ReleaseWill(_ string, id uint64, _ changelog.Claim, done store.Completion) {
	c.end(id, "released", done)
}

func (c *Changelog) end(id uint64, what string, done store.Completion) {
	c.Mu.Lock()
	o := c.wills[id]
	o.said = append(o.said, what)
	if what == "released" {
		o.Claim, o.Mine = changelog.Claim{}, false
	} else {
		delete(c.wills, id)
	}
	c.Mu.Unlock()
	if done != nil {
		done.Appended(0, store.Position{}, nil)
	}
}

// Change appends to the changelog; see store.Store.
func (c *Changelog) Change(ch *store.Change, done store.Completion, token uint64) {
	c.Mu.Lock()
	c.Changes = append(c.Changes, *ch)
	if c.Holding && ch.Kind == store.Receive {
		done = holder{c, done}
	}
	c.Mu.Unlock()
	c.Store.Change(ch, done, token)
}

// holder is the completion of a change whose own is held.
type holder struct {
	c    *Changelog
	done store.Completion
}

func (h holder) Appended(token uint64, at store.Position, err error) {
	h.c.Mu.Lock()
	defer h.c.Mu.Unlock()
	h.c.held = append(h.c.held, func() { h.done.Appended(token, at, err) })
}

// ReleaseHeld waits until n completions are held, and calls them.
func (c *Changelog) ReleaseHeld(t *testing.T, n int) {
	t.Helper()
	testutil.Eventually(t, fmt.Sprint(n, " receipts are durable"), func() bool {
		c.Mu.Lock()
		defer c.Mu.Unlock()
		return len(c.held) == n
	})
	for _, tell := range c.held {
		tell()
	}
}

// Kinds returns the kinds of the changes, except notes.
func (c *Changelog) Kinds() []store.ChangeKind {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	var kinds []store.ChangeKind
	for _, ch := range c.Changes {
		if ch.Kind != store.Note {
			kinds = append(kinds, ch.Kind)
		}
	}
	return kinds
}
