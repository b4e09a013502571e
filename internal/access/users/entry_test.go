package users

import (
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/access/replica"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// sample pins the stored format. See docs/design/formats.md.
const sample = "00:1a\t0\t1893456000000\t60000\t$sha256$$EVB6Di9eadXfpApiob17bg\t" +
	"$sha256$$y6BrVzb69n5UsHtWHq6UOV53TFF6fZEKVDaeEmPM+9Q\t1893459600000\t0\td7bd055f\n" +
	"stolen\t0\t1893456000000\t0\t$sha256$$gj2Vqaco8U1ibfmolHBd2idBe4knQSNkJVtRXp8qwuI\tf6d71029\n" +
	"stolen\t1893456000001\t1893456000001\t0\t\t8686599a\n"

func TestSample(t *testing.T) {
	n := newNode(t)
	testutil.Must(t, os.WriteFile(n.options.Path, []byte(sample+"interrupted\t0\t18"), 0o600))
	n.restart()
	n.set(Change{Name: "after the crash"})
	n.restart()
	if n.Count() != 2 || n.login("00:1a", "new") == nil || n.login("00:1a", "old") == nil || n.login("stolen", "stolen") != nil {
		t.Errorf("the list is %q", slices.Collect(n.All()))
	}
}

// Every damaged byte is noticed. A repair revives a user only if the name in its tombstone is hit.
func TestDamage(t *testing.T) {
	n, tombstone := newNode(t), strings.LastIndex(sample, "stolen")
	for i := range len(sample) {
		data := []byte(sample)
		data[i] ^= 1
		testutil.Must(t, os.WriteFile(n.options.Path, data, 0o600))
		if _, err := Open(n.options); !errors.Is(err, replica.ErrDamaged) {
			t.Fatalf("byte %d: %v", i, err)
		}
		testutil.Must(t, Repair(n.options.Path, data))
		n.restart()
		inName := i >= tombstone && i <= tombstone+len("stolen")
		if (n.Hashes("stolen") != nil && !inName) || (n.Hashes("00:1a") == nil && i > strings.Index(sample, "\n")) {
			t.Errorf("byte %d: the list is %q", i, slices.Collect(n.All()))
		}
	}
}

func FuzzEntry(f *testing.F) {
	for line := range strings.Lines(sample) {
		f.Add([]byte(line[:len(line)-checksumSize-1]))
	}
	f.Add([]byte("x\t99999999999999999999\t99999999999999999999\thash\t"))
	f.Fuzz(func(t *testing.T, line []byte) {
		e, ok := parseEntry(fmt.Appendf(slices.Clone(line), "%08x", crc32.ChecksumIEEE(line)))
		if !ok {
			return
		}
		_ = auth.CheckUserHash(e.fields().hash) // it must not panic
		if dead, ok := parseEntry([]byte(e.tombstone(e.name(), 1))); !ok || dead.compare(e) <= 0 {
			t.Errorf("%q cannot be revoked", e)
		}
	})
}
