package users

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/access/replica"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestCarry(t *testing.T) {
	line := func(f fields) string { return string(f.encode()) + "\n" }
	first := line(fields{name: "pump", version: 10, hash: "first"})
	second := line(fields{name: "pump", version: 20, hash: "second"})
	deleted := line(fields{name: "pump", revoked: 30, version: 30})
	again := line(fields{name: "pump", revoked: 30, version: 40, hash: "again"})
	doubted := line(fields{name: "pump", revoked: 11, version: 11})
	other := line(fields{name: "other", version: 1, hash: "other"})
	const lost = "\x00\x00\x00\n"

	for what, tt := range map[string]struct {
		backup, replaced, witness, want string
		isIntact, isDisowned            bool
	}{
		"added":                      {"", first, "", first, true, false},
		"rotated":                    {first, first + second, "", second, true, false},
		"deleted":                    {first, deleted, "", deleted, true, true},
		"enrolled again":             {first, again, "", again, true, true},
		"enrolled after the backup":  {deleted, again, "", again, true, true},
		"enrolled before the backup": {again, again, "", again, true, false},
		"a newer backup":             {deleted, second, "", deleted, true, false},
		"an interrupted write":       {first, first + second[:14], "", first, true, false},

		"a lost user":                      {first, lost, "", first, false, false},
		"a lost rotation":                  {first, lost, second, second, false, false},
		"a lost deletion":                  {first, "", deleted, deleted, false, true},
		"a lost return":                    {deleted, lost, again, deleted, false, false},
		"a damaged rotation":               {first, first + second[:14] + lost, "", doubted, false, true},
		"a damaged deletion":               {first, deleted[:7], "", doubted, false, true},
		"a deletion after a lost line end": {first, strings.Replace(other, "\n", "x", 1) + deleted, "", doubted, false, true},
		"an unchanged, truncated line":     {first, first[:12], "", first, false, false},
		"an unchanged line with a bad bit": {first, strings.Replace(first, "10", "90", 1), "", first, false, false},
	} {
		n, from := newNode(t), filepath.Join(t.TempDir(), FileName)
		testutil.Must(t, os.WriteFile(n.options.Path, []byte(tt.backup), 0o600))
		testutil.Must(t, os.WriteFile(from+".witness", []byte(tt.witness), 0o600))
		done, err := Carry(n.options.Path, replica.Replaced{Path: from, Data: []byte(tt.replaced), IsDamaged: !tt.isIntact})
		testutil.Must(t, err)

		n.restart()
		if got := string(n.Get("pump")) + "\n"; got != tt.want {
			t.Errorf("%s: got %q, want %q", what, got, tt.want)
		}
		if slices.Contains(done.Disowned, "pump") != tt.isDisowned || slices.Contains(done.Doubtful, "pump") != (tt.want == doubted) {
			t.Errorf("%s: the result is %+v", what, done)
		}
	}
}

func TestCarryHidesTheBackupFromALaterHolder(t *testing.T) {
	const now = 500
	earlier := fields{name: "earlier", revoked: 1, version: 2, hash: "h", recreated: instant{2, 100}}.encode() + "\n"
	later := fields{name: "later", revoked: 1, version: 2, hash: "h", recreated: instant{2, 100}}.encode() + "\n"
	n := newNode(t)
	testutil.Must(t, os.WriteFile(n.options.Path, []byte(earlier), 0o600))
	_, err := Carry(n.options.Path, replica.Replaced{Data: []byte(earlier + later), Now: func() int64 { return now }})
	testutil.Must(t, err)

	n.restart()
	for name, want := range map[string]int64{"earlier": 100, "later": now} {
		if got := n.Get(name).fields().recreated.store; got != want {
			t.Errorf("%s has held its name since %d, want %d", name, got, want)
		}
	}
}
