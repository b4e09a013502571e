package users

import (
	"context"
	"errors"
	"iter"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/crypto/bcrypt"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// scriptedCluster is a Cluster in which the test passes the notes on.
type scriptedCluster struct {
	isBlind bool   // a broker cannot be read
	onWrite func() // may be nil
}

func (*scriptedCluster) HasList() bool                                 { return true }
func (*scriptedCluster) AllSupportUsers() bool                         { return true }
func (c *scriptedCluster) CatchUp(context.Context, bool) (bool, error) { return !c.isBlind, nil }

func (c *scriptedCluster) Write(context.Context, iter.Seq[[]byte]) error {
	if c.onWrite != nil {
		c.onWrite()
	}
	return nil
}

func (n *node) endOld(name string) int {
	n.t.Helper()
	ended, _, err := n.EndOld(n.t.Context(), []string{name})
	testutil.Must(n.t, err)
	return ended
}

func TestAddLeavesUsersAlone(t *testing.T) {
	n := newNode(t)
	add := Change{Name: "pump", UnlessExists: true}
	first := n.set(add)
	before := string(n.journal())
	for _, password := range []string{"", "chosen", first.Password} {
		add.Password = password
		if got := n.set(add); got != (Result{Outcome: Exists}) || string(n.journal()) != before {
			t.Errorf("with the password %q: %+v", password, got)
		}
	}
	n.revoke("pump")
	if first.Outcome != Created || n.set(add).Outcome != Created {
		t.Error("a new or deleted name was not created")
	}
}

func TestConcurrentAddsCreateOnce(t *testing.T) {
	n := newNode(t)
	results := make([][]Result, 20)
	var all sync.WaitGroup
	for i := range results {
		all.Go(func() {
			var err error
			results[i], err = n.Set(t.Context(), []Change{{Name: "a", UnlessExists: true}, {Name: "b", UnlessExists: true}})
			if err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	created := 0
	for _, pair := range results {
		for i, r := range pair {
			if r.Outcome == Created {
				created++
			}
			if (r.Outcome == Created) != (n.login("ab"[i:i+1], r.Password) != nil) {
				t.Errorf("the password does not fit the outcome %s", r.Outcome)
			}
		}
	}
	if created != 2 || len(n.turns.pending) != 0 {
		t.Errorf("%d users were created, and %d turns remain", created, len(n.turns.pending))
	}
}

func TestOnlyConflictingCallsWait(t *testing.T) {
	n := newNode(t)
	n.set(Change{Name: "stolen"})
	release, err := n.turns.await(t.Context(), []string{"stolen", "new"}, true)
	testutil.Must(t, err)
	n.set(Change{Name: "other", UnlessExists: true})
	n.revoke("stolen")
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := n.turns.await(canceled, []string{"new"}, false); !errors.Is(err, context.Canceled) {
		t.Errorf("a conflicting call has returned %v", err)
	}
	release()
	n.set(Change{Name: "new"})
}

func TestAddLosesToAnotherNode(t *testing.T) {
	n, other, cluster := newNode(t), newNode(t), &scriptedCluster{isBlind: true}
	n.Join(cluster)
	password := other.set(Change{Name: "unseen", UnlessExists: true}).Password
	n.now = n.now.Add(time.Hour)
	n.set(Change{Name: "unseen", UnlessExists: true})
	n.restart()
	n.mergeFrom(other)
	if n.login("unseen", password) == nil {
		t.Error("a node that could not see a user has replaced it")
	}

	n.Join(cluster)
	cluster.isBlind, other.now = false, n.now.Add(time.Millisecond)
	cluster.onWrite = func() {
		other.set(Change{Name: "racing"})
		n.mergeFrom(other)
	}
	if got := n.set(Change{Name: "racing", UnlessExists: true}); got != (Result{Outcome: Exists}) {
		t.Errorf("the loser has got %+v", got)
	}
}

func TestEndOld(t *testing.T) {
	n := newNode(t)
	first := n.set(Change{Name: "pump"}).Password
	second := n.set(Change{Name: "pump", KeepOld: time.Hour}).Password
	current := n.set(Change{Name: "pump", KeepOld: time.Hour}).Password
	var notified []string
	n.OnRevoked(func(name string) { notified = append(notified, name) })
	n.SetBudgets(func(_ int64, write func() error) error { return write() }, func(int64, func() error) error { return errors.New("full") })
	n.now = n.now.Add(time.Minute)

	ended, unknown, err := n.EndOld(t.Context(), []string{"typo", "pump"})
	if ended != 1 || len(unknown) != 1 || unknown[0] != "typo" || err != nil || len(notified) != 1 || n.endOld("pump") != 0 {
		t.Errorf("%d ended, %q unknown, %q notified: %v", ended, unknown, notified, err)
	}
	n.restart()
	if n.login("pump", first) != nil || n.login("pump", second) != nil || n.login("pump", current) == nil {
		t.Error("the wrong passwords are valid")
	}
	if u, _ := n.Find("pump"); !u.OldUntil.IsZero() || n.now.Sub(u.Changed).Round(time.Second) != time.Minute {
		t.Errorf("%+v", u)
	}

	n.Join(&scriptedCluster{isBlind: true})
	if _, _, err := n.EndOld(t.Context(), []string{"pump"}); !errors.Is(err, ErrNotCurrent) {
		t.Errorf("without a current list: %v", err)
	}
}

// Whatever another node does at the same time, no password that either has ended comes back.
func TestEndOldRevivesNothing(t *testing.T) {
	for _, keep := range []time.Duration{0, time.Hour} {
		n, other := newNode(t), newNode(t)
		old := n.set(Change{Name: "pump"}).Password
		current := n.set(Change{Name: "pump", KeepOld: time.Hour}).Password
		other.mergeFrom(n)
		other.set(Change{Name: "pump", KeepOld: keep})
		n.now = n.now.Add(time.Minute)
		n.endOld("pump")
		n.mergeFrom(other)
		if n.login("pump", old) != nil || (n.login("pump", current) != nil) != (keep > 0) {
			t.Errorf("beside a change that keeps passwords for %v, the wrong ones are valid", keep)
		}
	}
}

func TestSimilarPasswordReplaces(t *testing.T) {
	stem := strings.Repeat("a", 72)
	bcryptOf := func(password string) string {
		hash, err := bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)
		testutil.Must(t, err)
		return string(hash)
	}
	pbkdf2, err := auth.HashPassword("old", 1)
	testutil.Must(t, err)
	for _, tt := range []struct {
		hash, old, next string
		want            Outcome
	}{
		{bcryptOf(stem), stem + "old", stem + "new", Replaced},
		{bcryptOf(stem), stem + "old", stem, Replaced},
		{bcryptOf("old"), "old", "old\x00old", Replaced},
		{pbkdf2, "old", "old\x00new", Replaced},
		{bcryptOf(stem[1:]), stem[1:], stem[1:], Unchanged},
	} {
		n := newNode(t)
		n.set(Change{Name: "pump", Hash: tt.hash})
		connected := n.login("pump", tt.old)
		got := n.set(Change{Name: "pump", Password: tt.next}).Outcome
		if keeps := got == Unchanged; got != tt.want || connected() != keeps || (n.login("pump", tt.old) != nil) != keeps {
			t.Errorf("%q after %q: %s", tt.next, tt.old, got)
		}
		if n.login("pump", tt.next) == nil {
			t.Errorf("%q is refused", tt.next)
		}
	}
}
