package users

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// node is a list with its own clock, and the login method that uses it.
type node struct {
	*List
	t       *testing.T
	options Options
	now     time.Time
	method  *auth.Users
}

func newNode(t *testing.T) *node {
	n := &node{t: t, now: time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)}
	n.options = Options{Path: filepath.Join(t.TempDir(), FileName), Now: func() time.Time { return n.now }}
	n.restart()
	t.Cleanup(func() { testutil.Must(t, n.Close()) })
	return n
}

func (n *node) restart() {
	if n.List != nil {
		testutil.Must(n.t, n.Close())
	}
	list, err := Open(n.options)
	testutil.Must(n.t, err)
	n.List, n.method = list, auth.NewUsers(list, "")
}

func (n *node) set(c Change) Result {
	n.t.Helper()
	results, err := n.Set(n.t.Context(), []Change{c})
	testutil.Must(n.t, err)
	return results[0]
}

func (n *node) refuse(want error, changes ...Change) {
	n.t.Helper()
	before := slices.Collect(n.All())
	if _, err := n.Set(n.t.Context(), changes); !errors.Is(err, want) || !slices.Equal(slices.Collect(n.All()), before) {
		n.t.Errorf("%.80v has changed the list, or returned %v instead of %v", changes, err, want)
	}
}

func (n *node) revoke(name string) bool {
	found, err := n.Delete(n.t.Context(), []string{name})
	testutil.Must(n.t, err)
	return found[0]
}

// login returns Identity.StillValid, or nil after a refusal.
func (n *node) login(name, password string) func() bool {
	who, _ := n.method.Authenticate(&auth.Request{HasUsername: true, Username: name, HasPassword: true, Password: []byte(password)})
	return who.StillValid
}

func (n *node) journal() []byte {
	data, err := os.ReadFile(n.options.Path)
	testutil.Must(n.t, err)
	return data
}

func (n *node) mergeFrom(other *node) {
	for note := range other.Notes(other.All()) {
		n.Merge("a", note, 1)
	}
}

func TestRotation(t *testing.T) {
	const mac = "00:1a:2b:3c:4d:5e"
	n := newNode(t)
	first := n.set(Change{Name: mac}).Password
	lost := n.set(Change{Name: mac, KeepOld: time.Hour}).Password
	n.now = n.now.Add(time.Minute)
	retry := Change{Name: mac, Password: "chosen", KeepOld: time.Hour}
	n.set(retry)
	n.restart()
	var notified []string
	n.OnRevoked(func(name string) { notified = append(notified, name) })
	usesFirst, usesLost, usesChosen, before := n.login(mac, first), n.login(mac, lost), n.login(mac, "chosen"), n.journal()
	if n.set(retry).Outcome != Unchanged || !bytes.Equal(n.journal(), before) || notified != nil {
		t.Error("the same password has changed something")
	}
	n.now = n.now.Add(59 * time.Minute)
	n.ExpirePasswords()
	if usesFirst() || n.login(mac, first) != nil || !usesLost() || len(notified) != 1 {
		t.Errorf("the wrong passwords have ended, or %q were notified", notified)
	}
	n.set(Change{Name: mac, Password: lost})
	if !usesLost() || usesChosen() || n.login(mac, "chosen") != nil {
		t.Error("going back to a kept password has ended the wrong connections")
	}
	for range maxOld {
		n.set(Change{Name: mac, KeepOld: time.Hour})
	}
	n.refuse(ErrTooManyPasswords, Change{Name: mac, KeepOld: time.Hour})
	if !n.revoke(mac) || n.revoke(mac) || usesLost() || n.set(Change{Name: mac, UnlessRevoked: true}) != (Result{Outcome: Skipped}) {
		t.Error("the user is not revoked")
	}
	if n.set(Change{Name: mac, KeepOld: time.Hour}).Outcome != Created || usesLost() {
		t.Error("a new user has inherited a revoked password")
	}
}

func TestUnlessRevokedCreatesNewUsers(t *testing.T) {
	n := newNode(t)
	if got := n.set(Change{Name: "pump", UnlessRevoked: true}); got.Outcome != Created || got.WasDeleted {
		t.Errorf("a new name got %+v", got)
	}
	n.revoke("pump")
	if got := n.set(Change{Name: "pump"}); got.Outcome != Created || !got.WasDeleted {
		t.Errorf("a deleted name got %+v", got)
	}
}

func TestRotationKeepsClientID(t *testing.T) {
	n := newNode(t)
	_, hash := auth.GeneratePassword()
	for _, c := range []Change{{Hash: hash + auth.TieToClientID("a\tb")}, {}, {Password: "chosen"}} {
		c.Name = "pump"
		n.set(c)
		if u, _ := n.Find("pump"); u.ClientID != "a\tb" {
			t.Errorf("after %+v: %+v", c, u)
		}
	}
}

func TestInvalidChanges(t *testing.T) {
	n := newNode(t)
	for _, c := range []Change{
		{},
		{Name: "good"},
		{Name: "a\tb"},
		{Name: "a\n"},
		{Name: "\xff"},
		{Name: store.ConsumerPrincipal},
		{Name: store.AnyUser},
		{Name: strings.Repeat("x", maxName+1)},
		{Name: "a", Hash: "plain"},
		{Name: "a", Hash: hashOfSize(maxHash + 1)},
		{Name: "a", Hash: hashOfSize(100), Password: "both"},
		{Name: "a", Password: strings.Repeat("x", maxPassword+1)},
		{Name: "a", KeepOld: -1},
		{Name: "a", KeepOld: maxKeepOld + 1},
		{Name: "a", Hash: auth.SaltedSHA256(nil, make([]byte, 32)) + "\n"},
	} {
		n.refuse(ErrInvalid, Change{Name: "good"}, c)
	}
}

// Nodes whose clocks are years apart exchange their lists at random.
func TestMergeNeverUndoesRevocation(t *testing.T) {
	random := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	nodes := []*node{newNode(t), newNode(t), newNode(t)}
	for _, n := range nodes {
		n.options.Path = ""
		n.restart()
	}
	ended := map[*node][]func() bool{}
	for range 1000 {
		n, name := nodes[random.IntN(len(nodes))], fmt.Sprint(random.IntN(20))
		n.now = time.Date(1970+random.IntN(100), 1, 1, 0, 0, 0, 0, time.UTC)
		before := n.Hashes(name)
		switch random.IntN(4) {
		case 0:
			if n.login(name, n.set(Change{Name: name}).Password) == nil {
				t.Fatal("a new password is refused")
			}
		case 1:
			n.revoke(name)
		case 2:
			if _, err := n.Set(t.Context(), []Change{{Name: name, KeepOld: maxKeepOld}}); !errors.Is(err, ErrTooManyPasswords) {
				testutil.Must(t, err)
			}
			before = nil
		default:
			n.mergeFrom(nodes[random.IntN(len(nodes))])
			before = nil
		}
		if before != nil {
			ended[n] = append(ended[n], func() bool { return slices.Contains(n.Hashes(name), before[0]) })
		}
		if slices.ContainsFunc(ended[n], func(valid func() bool) bool { return valid() }) {
			t.Fatal("a revoked password has returned")
		}
	}
	for i := range 2 * len(nodes) {
		nodes[(i+1)%len(nodes)].mergeFrom(nodes[i%len(nodes)])
	}
	for _, n := range nodes {
		if !slices.Equal(slices.Sorted(n.All()), slices.Sorted(nodes[0].All())) || n.usage.used != nodes[0].usage.used {
			t.Error("the nodes disagree")
		}
	}
}

func TestDeletionBeatsFastClock(t *testing.T) {
	n, fast := newNode(t), newNode(t)
	n.set(Change{Name: "stolen"})
	fast.mergeFrom(n)
	fast.now = fast.now.AddDate(50, 0, 0)
	fast.set(Change{Name: "stolen"})
	n.revoke("stolen")
	n.now = n.now.AddDate(20, 0, 0)
	testutil.Must(t, n.Sweep())
	if bytes.Contains(n.journal(), []byte("$")) {
		t.Error("the revoked hash is still in the journal")
	}
	n.restart()
	n.mergeFrom(fast)
	exported, err := fast.Records(t.Context())
	testutil.Must(t, err)
	if applied, err := n.MergeRecords(t.Context(), slices.Collect(exported)); applied != 0 || err != nil || n.Count() != 0 {
		t.Errorf("%d records were applied (%v), and there are %d users", applied, err, n.Count())
	}
}

func TestConcurrentChangesAreDurable(t *testing.T) {
	n := newNode(t)
	var group errgroup.Group
	for i := range 100 {
		group.Go(func() (err error) {
			name := fmt.Sprint(i % 7)
			if i%5 == 4 {
				_, err = n.Delete(t.Context(), []string{name})
			} else {
				_, err = n.Set(t.Context(), []Change{{Name: name}})
			}
			return err
		})
	}
	testutil.Must(t, errors.Join(n.Sweep(), group.Wait()))
	before := slices.Sorted(n.All())
	n.restart()
	if len(before) != 7 || !slices.Equal(slices.Sorted(n.All()), before) {
		t.Errorf("a restart has changed %q", before)
	}
}

func TestLimits(t *testing.T) {
	n := newNode(t)
	n.options.MaxBytes = 460
	n.restart()
	n.set(Change{Name: "a"})
	n.set(Change{Name: "b"})
	n.refuse(ErrFull, Change{Name: "a"}, Change{Name: "c"}, Change{Name: "d"})
	n.set(Change{Name: "c"})
	n.set(Change{Name: "a", Password: "a full list allows rotations", KeepOld: time.Hour})
	n.revoke("b")
	n.options.MaxBytes = 0
	n.restart()
	n.usage.used.users = MaxUsers
	n.refuse(ErrFull, Change{Name: "b"})
	n.revoke("c")
	for _, c := range []Change{{Name: "b"}, {Name: "b", Password: "chosen"}} {
		n.set(c)
		// The name was deleted, and the mark is shorter on a node without store time.
		if got, want := amountOf(n.Get("b")).bytes+int64(len("1800000000000")-1), c.maxSize()+maxMarkSize; got != want {
			t.Errorf("%+v takes up to %d bytes, but Check expects %d", c, got, want)
		}
	}
}

func TestFailingDisk(t *testing.T) {
	n, other := newNode(t), newNode(t)
	n.set(Change{Name: "stolen"})
	other.set(Change{Name: "merged"})
	works := func(_ int64, write func() error) error { return write() }
	n.SetBudgets(works, func(int64, func() error) error { return errDisk })
	n.refuse(errDisk, Change{Name: "stolen"})
	n.mergeFrom(other)
	if !n.revoke("stolen") || !errors.Is(n.Save(), errDisk) || n.Hashes("merged") == nil {
		t.Error("a full disk has blocked a deletion or a merge")
	}
	n.SetBudgets(works, works)
	testutil.Must(t, n.Save())
	n.restart()
	if n.Count() != 1 || n.Hashes("merged") == nil {
		t.Errorf("the journal is %q", n.journal())
	}
}

func TestPage(t *testing.T) {
	n := newNode(t)
	for _, name := range []string{"z1", "a1 b", "a1", "c1", "x", "d1", "b1", "a10"} {
		n.set(Change{Name: name})
	}
	n.revoke("b1")
	got := []string{""}
	for more := true; more; {
		var page []User
		page, more = n.Page("1", got[len(got)-1], 2)
		got = append(got, page[0].Name, page[1].Name)
	}
	if !slices.Equal(got[1:], []string{"a1", "a1 b", "a10", "c1", "d1", "z1"}) {
		t.Errorf("%q", got)
	}
}

func TestPagesAreSortedWhateverTheOrderOfCreation(t *testing.T) {
	n := newNode(t)
	n.options.Path = ""
	n.restart()
	const count = 50
	for _, i := range rand.New(rand.NewPCG(testutil.Seed(t), 0)).Perm(count) {
		n.set(Change{Name: fmt.Sprintf("%02d", i)})
	}

	after := ""
	for i := range count {
		page, more := n.Page("", after, 1)
		if len(page) != 1 || page[0].Name != fmt.Sprintf("%02d", i) || more != (i < count-1) {
			t.Fatalf("after %q: got %+v, more: %t", after, page, more)
		}
		after = page[0].Name
	}
}
