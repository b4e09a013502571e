package ban

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A purge in the journal is resumed at startup. It survives the copy that version f08bad05 shares,
// and ends with its ban.
func TestPurgeOutlivesRestartsAndOlderNodes(t *testing.T) {
	const withoutPurge = `{"kind":"user","value":"intruder","version":1000`
	path := filepath.Join(t.TempDir(), "bans")
	testutil.Must(t, os.WriteFile(path, []byte(withoutPurge+`,"purge":true}`+"\n"), 0o600))
	l, err := Open(path, time.Now)
	testutil.Must(t, err)
	defer func() { testutil.Must(t, l.Close()) }()
	testutil.Receive(t, l.PurgeAdded())
	_, err = l.Add(Key{Client, "c"}, "", "", 0) // a ban of the client must not hide its user's
	testutil.Must(t, err)
	if !l.Merge("a", []byte(withoutPurge+"}\n"), 2000) || !l.Purges("c", "intruder") || l.Purges("c", "ann") || len(l.PurgeTargets()) != 1 {
		t.Errorf("the targets are %v", l.PurgeTargets())
	}
	testutil.Must(t, l.Lift(Key{User, "intruder"}))
	if l.Purges("c", "intruder") || len(l.PurgeTargets()) != 0 {
		t.Error("the purge has outlived its ban")
	}
	if _, err := l.AddWithPurge(Key{Address, "10.0.0.1"}, "", "", 0); !errors.Is(err, ErrInvalid) {
		t.Errorf("the purge of an address returned %v", err)
	}
}
