package users

import (
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func (n *node) wantHeldSince(want time.Time) {
	n.t.Helper()
	if got, ok := n.HeldSince("lock"); ok == want.IsZero() || (ok && got != want.UnixMilli()) {
		n.t.Errorf("got %d, %t; want %v", got, ok, want)
	}
}

func TestOnlyANewHolderMovesHeldSince(t *testing.T) {
	n, other := newNode(t), newNode(t)
	n.set(Change{Name: "lock"})
	n.set(Change{Name: "lock"})
	n.wantHeldSince(time.Time{})
	n.now = n.now.Add(time.Hour)
	n.revoke("lock")
	n.wantHeldSince(n.now) // another method may still accept the name

	n.now = n.now.Add(time.Hour)
	enrolled := n.now
	for _, c := range []Change{{Name: "lock"}, {Name: "lock"}, {Name: "lock", KeepOld: 3 * time.Hour}} {
		n.set(c)
		n.now = n.now.Add(time.Hour)
		n.wantHeldSince(enrolled)
	}
	if got := len(n.Hashes("lock")); got != 2 {
		t.Errorf("the user has %d passwords, want 2", got)
	}
	_, _, err := n.EndOld(t.Context(), []string{"lock"})
	testutil.Must(t, err)
	n.restart()
	n.wantHeldSince(enrolled)
	other.mergeFrom(n)
	other.wantHeldSince(enrolled)
}

func TestHeldSinceIgnoresStepsOfTheClock(t *testing.T) {
	n := newNode(t)
	step := n.useStoreClock()
	n.set(Change{Name: "lock"})
	n.revoke("lock")
	n.set(Change{Name: "lock"})
	enrolled := n.options.Clock.Now()
	step(24 * time.Hour)
	n.wantHeldSince(enrolled)
}

// Version 0.8 reads the mark as the three fields of an old password, which has to be over.
func TestMarkLooksLikeAnEndedPassword(t *testing.T) {
	line := fields{name: "lock", revoked: 1, version: 2, hash: "h", recreated: instant{2, 3}}.encode()
	if want := "lock\t1\t2\t0\th\trecreated:2:3\t0\t0\t"; !strings.HasPrefix(string(line), want) || len(line) != len(want)+checksumSize {
		t.Errorf("got %q", line)
	}
}
