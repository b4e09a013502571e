package users

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/access/replica"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestRepairOnlyTakesAccessAway(t *testing.T) {
	line := func(f fields) string { return string(f.encode()) + "\n" }
	first := line(fields{name: "pump", version: 1, hash: "first"})
	second := line(fields{name: "pump", version: 2, hash: "second"})
	deleted := line(fields{name: "pump", revoked: 3, version: 3})
	again := line(fields{name: "pump", revoked: 3, version: 4, hash: "again"})
	other := line(fields{name: "other", version: 1, hash: "other"})
	const lost = "\x00\x00\x00\n"

	for what, tt := range map[string]struct{ journal, witness, want string }{
		"a lost rotation":                  {first + lost, second, second},
		"a lost deletion":                  {first + lost, deleted, deleted},
		"a deletion whose user is lost":    {lost, deleted, deleted},
		"a rotation whose user is lost":    {lost, second, ""},
		"a lost return of a deleted user":  {first + deleted + lost, again, deleted},
		"an outdated witness":              {again + lost, second + deleted, again},
		"a damaged witness":                {first + lost, line(fields{name: "pump", version: 2, sinceReset: -1, hash: "x"}), first},
		"a damaged line with a name":       {first + deleted[:10] + "\n", "", ""},
		"a deletion after a lost line end": {first + strings.Replace(other, "\n", "x", 1) + deleted, "", ""},
	} {
		n := newNode(t)
		testutil.Must(t, os.WriteFile(n.options.Path+".witness", []byte(tt.witness), 0o600))
		testutil.Must(t, Repair(n.options.Path, []byte(tt.journal)))
		n.restart()
		if got := string(n.Get("pump")); got != strings.TrimSuffix(tt.want, "\n") {
			t.Errorf("%s: got %q, want %q", what, got, tt.want)
		}
	}
}

// The last digits of a time are not a name that follows a checksum.
func TestRepairKeepsUsersWithNumericNames(t *testing.T) {
	n := newNode(t)
	kept, damaged := fields{name: "0042", version: 1, hash: "h"}.encode(), fields{name: "pump", version: 1893456000042, hash: "h"}.encode()
	testutil.Must(t, Repair(n.options.Path, []byte(kept+"\n"+damaged[:len(damaged)-1]+"\n")))
	n.restart()
	if got := slices.Collect(n.All()); !slices.Equal(got, []entry{kept}) {
		t.Errorf("the list is %q", got)
	}
}

// A correct checksum does not make a line valid, whether it is in the journal or in a note.
func TestInconsistentLinesAreRejected(t *testing.T) {
	n := newNode(t)
	for what, f := range map[string]fields{
		"no name":                     {version: 1, hash: "h"},
		"a reserved name":             {name: "$bridge", version: 1, hash: "h"},
		"no version":                  {name: "a", hash: "h"},
		"a version that cannot grow":  {name: "a", version: 1<<63 - 1, hash: "h"},
		"a reset before its deletion": {name: "a", revoked: 2, version: 1, hash: "h"},
		"an excessive size":           {name: "a", version: 1, hash: strings.Repeat("h", maxEntry)},
	} {
		line := []byte(f.encode() + "\n")
		testutil.Must(t, os.WriteFile(n.options.Path, line, 0o600))
		if _, err := Open(n.options); !errors.Is(err, replica.ErrDamaged) || n.Merge("a", line, 1) {
			t.Errorf("a line with %s is accepted: %v", what, err)
		}
	}
}

func TestIsInJournal(t *testing.T) {
	n := newNode(t)
	for _, name := range []string{"first", "stolen", "last"} {
		n.set(Change{Name: name})
	}
	n.revoke("stolen")
	for name, want := range map[string]bool{"first": true, "last": true, "stolen": false, "unknown": false} {
		if got, err := IsInJournal(n.options.Path, name); got != want || err != nil {
			t.Errorf("%s: got %t, %v", name, got, err)
		}
	}

	testutil.Must(t, os.WriteFile(n.options.Path, append([]byte("damage\n"), n.journal()...), 0o600))
	if _, err := IsInJournal(n.options.Path, "last"); !errors.Is(err, replica.ErrDamaged) {
		t.Errorf("a damaged journal: %v", err)
	}
}
