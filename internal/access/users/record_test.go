package users

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func (n *node) export() []Record {
	n.t.Helper()
	records, err := n.Records(n.t.Context())
	testutil.Must(n.t, err)
	return slices.Collect(records)
}

func (n *node) importRecords(records ...Record) (applied int) {
	n.t.Helper()
	applied, err := n.MergeRecords(n.t.Context(), records)
	testutil.Must(n.t, err)
	return applied
}

// hashOfSize returns a valid hash, which a client ID fills up to a number of bytes.
func hashOfSize(size int) string {
	_, hash := auth.GeneratePassword()
	padding := size - len(hash+auth.TieToClientID("x")) + 1
	return hash + auth.TieToClientID(strings.Repeat("x", padding))
}

func TestExportAndImport(t *testing.T) {
	from, to := newNode(t), newNode(t)
	to.useStoreClock()
	ended := from.set(Change{Name: "pump"}).Password
	kept := from.set(Change{Name: "pump", KeepOld: time.Minute}).Password
	current := from.set(Change{Name: "pump", KeepOld: time.Hour}).Password
	from.set(Change{Name: "stolen"})
	from.revoke("stolen")
	to.set(Change{Name: "stolen"})

	records := from.export()
	to.now = to.now.Add(time.Minute)
	if first, second := to.importRecords(records...), to.importRecords(records...); first != 2 || second != 0 {
		t.Errorf("%d records were applied, and then %d", first, second)
	}
	if got := to.expireAfter(0); got != nil {
		t.Errorf("an ended password of %q was imported", got)
	}

	to.restart()
	if to.login("pump", ended) != nil || to.login("pump", kept) == nil || to.login("pump", current) == nil || !to.IsDeleted("stolen") {
		t.Errorf("the list is %q", slices.Collect(to.All()))
	}
	if got := to.oldUntil("pump"); !got.Equal(from.oldUntil("pump")) {
		t.Errorf("the old password ends at %v instead of %v", got, from.oldUntil("pump"))
	}
}

func TestInvalidRecords(t *testing.T) {
	n := newNode(t)
	hash := hashOfSize(maxHash)
	old := func(count int) []OldPassword {
		return slices.Repeat([]OldPassword{{hash, n.now.Add(time.Hour)}}, count)
	}
	largest := Record{Name: strings.Repeat("x", maxName), Revoked: 1, Version: 3, SinceReset: 1, Hash: hash, Old: old(maxOld)}

	for what, r := range map[string]Record{
		"no version":                     {Name: "a"},
		"a version after the year 9999":  {Name: "a", Version: 1 << 50, Hash: hash},
		"a negative deletion":            {Name: "a", Revoked: -1, Version: 2, Hash: hash},
		"a reset after its version":      {Name: "a", Version: 2, SinceReset: -1, Hash: hash},
		"a reset before its deletion":    {Name: "a", Revoked: 2, Version: 3, SinceReset: 2, Hash: hash},
		"a deletion with a password":     {Name: "a", Revoked: 2, Version: 2, Hash: hash},
		"a user without a password":      {Name: "a", Version: 2},
		"a deletion with an old one":     {Name: "a", Revoked: 2, Version: 2, Old: old(1)},
		"too many old passwords":         {Name: "a", Version: 2, Hash: hash, Old: old(maxOld + 1)},
		"an invalid name":                {Name: "a\tb", Version: 2, Hash: hash},
		"a deletion of an invalid name":  {Name: "a\tb", Revoked: 2, Version: 2},
		"a password in place of a hash":  {Name: "a", Version: 2, Hash: "secret"},
		"an old password without a hash": {Name: "a", Version: 2, Hash: hash, Old: append([]OldPassword{{Hash: "secret"}}, old(1)...)},
	} {
		_, err := n.MergeRecords(t.Context(), []Record{largest, r})
		if !errors.Is(err, ErrInvalid) || strings.Contains(err.Error(), "secret") || n.Len() != 0 {
			t.Fatalf("%s: got %v, and %d entries", what, err, n.Len())
		}
	}

	// Whatever is accepted has to be readable at the next start.
	n.importRecords(largest)
	n.restart()
	if got := len(n.Hashes(largest.Name)); got != 1+maxOld {
		t.Errorf("the largest record has %d passwords", got)
	}
}
