package users

import (
	"slices"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// useStoreClock restarts n as a standalone node, whose store time is decades behind n.now. The
// result sets the system clock without moving the store time.
func (n *node) useStoreClock() (step func(time.Duration)) {
	ahead := 20 * 365 * 24 * time.Hour
	n.options.Now = nil
	n.options.Clock = store.NewClock(func() time.Time { return n.now.Add(-ahead) }, func() time.Time { return n.now })
	n.restart()
	return func(d time.Duration) { n.now, ahead = n.now.Add(d), ahead+d }
}

// expireAfter lets time pass, and returns the users whose connections then have to be checked.
func (n *node) expireAfter(d time.Duration) (names []string) {
	n.OnRevoked(func(name string) { names = append(names, name) })
	defer n.OnRevoked(func(string) {})
	n.now = n.now.Add(d)
	n.ExpirePasswords()
	slices.Sort(names)
	return names
}

func (n *node) oldUntil(name string) time.Time {
	u, _ := n.Find(name)
	return u.OldUntil
}

func TestEachEndIsReportedOnce(t *testing.T) {
	n := newNode(t)
	for _, c := range []Change{
		{Name: "twice"},
		{Name: "twice", KeepOld: 1 * time.Hour},
		{Name: "twice", KeepOld: 3 * time.Hour},
		{Name: "once"},
		{Name: "once", KeepOld: 2 * time.Hour},
		{Name: "reset"},
		{Name: "reset", KeepOld: 2 * time.Hour},
		{Name: "reset"},
	} {
		n.set(c)
	}
	if got := n.oldUntil("twice").Sub(n.now); got != 3*time.Hour {
		t.Errorf("the last old password is said to end in %v", got)
	}

	for hour, want := range [][]string{{"twice"}, {"once"}, {"twice"}, nil} {
		early, due := n.expireAfter(time.Hour-time.Millisecond), n.expireAfter(time.Millisecond)
		if early != nil || !slices.Equal(due, want) {
			t.Errorf("hour %d: got %q early and %q on time, want %q", hour+1, early, due, want)
		}
	}
}

func TestShorterRotationEndsEarlierPasswordsToo(t *testing.T) {
	standalone := newNode(t)
	standalone.useStoreClock()
	for _, n := range []*node{newNode(t), standalone} {
		n.set(Change{Name: "pump"})
		n.set(Change{Name: "pump", KeepOld: 24 * time.Hour})
		n.set(Change{Name: "pump", KeepOld: time.Hour})
		n.now = n.now.Add(time.Hour)
		if got := len(n.Hashes("pump")); got != 1 {
			t.Errorf("%d passwords are valid", got)
		}
	}
}

func TestOnlyFormerPasswordsAreKept(t *testing.T) {
	n := newNode(t)
	first := n.set(Change{Name: "pump", KeepOld: time.Hour}).Password
	if got := n.Hashes("pump"); len(got) != 1 || !n.oldUntil("pump").IsZero() {
		t.Errorf("a new user has the hashes %q", got)
	}

	// Going back to a kept password needs no room for one more.
	for range maxOld {
		n.set(Change{Name: "pump", KeepOld: time.Hour})
	}
	if got := n.set(Change{Name: "pump", Password: first, KeepOld: time.Hour}); got.Outcome != Replaced {
		t.Errorf("got %+v", got)
	}
}

func TestOldPasswordIgnoresStepsOfTheSystemClock(t *testing.T) {
	for _, jump := range []time.Duration{-48 * time.Hour, 48 * time.Hour} {
		n := newNode(t)
		step := n.useStoreClock()
		old := n.set(Change{Name: "pump"}).Password
		n.set(Change{Name: "pump", KeepOld: time.Hour})

		step(jump)
		n.restart()
		if n.login("pump", old) == nil || n.oldUntil("pump").Sub(n.now) != time.Hour || n.expireAfter(time.Minute) != nil {
			t.Errorf("after a step of %v, the old password ends at %v", jump, n.oldUntil("pump"))
		}
		if n.expireAfter(59*time.Minute) == nil || n.login("pump", old) != nil {
			t.Errorf("after a step of %v, the old password does not end", jump)
		}
	}
}

func TestJournalOfAClusterOnAStandaloneNode(t *testing.T) {
	n := newNode(t)
	old := n.set(Change{Name: "pump"}).Password
	n.set(Change{Name: "pump", KeepOld: time.Hour})

	n.useStoreClock()
	if n.login("pump", old) == nil || n.expireAfter(time.Hour) == nil || n.login("pump", old) != nil {
		t.Error("the old password does not end after an hour")
	}
}

func TestChangesAreDatedByTheSystemClock(t *testing.T) {
	standalone := newNode(t)
	standalone.useStoreClock()
	standalone.set(Change{Name: "pump"})
	if u, _ := standalone.Find("pump"); !u.Changed.Equal(standalone.now) {
		t.Errorf("a standalone node reports %v", u.Changed)
	}

	testutil.Simulate(t, "without options", func(t *testing.T) {
		list, err := Open(Options{})
		testutil.Must(t, err)
		_, err = list.Set(t.Context(), []Change{{Name: "pump"}})
		if u, _ := list.Find("pump"); err != nil || !u.Changed.Equal(time.Now()) {
			t.Errorf("got %v, %v", u.Changed, err)
		}
	})
}
