package local

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// openScript replaces the log on disk with the records of a script (see segmentOf), and opens it.
func openScript(t *testing.T, disk vfs.FS, records []byte) (*Store, error) {
	t.Helper()
	testutil.Must(t, disk.MkdirAll("data/log", 0o700))
	f, err := disk.Create("data/log/"+segmentName(0), vfs.WriteCategoryUnspecified)
	testutil.Must(t, err)
	_, err = f.Write(segmentOf(records))
	testutil.Must(t, errors.Join(err, f.Close()))

	s, err := Open(Options{Dir: "data", FS: disk, DiskReserve: -1, RetentionTime: -1, MaxIndexBytes: -1})
	if err == nil {
		t.Cleanup(func() { testutil.Must(t, s.Close()) })
	}
	return s, err
}

// The start record of a large fleet updates the view in several steps. If the replay ends right
// after it, the next replay must not apply the earlier changes again. A repeated CONNECT would look
// like a takeover, and publish the will of its own connection.
func TestInterruptedReplayAppliesNoChangeTwice(t *testing.T) {
	const fleet = 10_000 // as many connections as one step ends
	kinds, bodies := []byte{kindStart}, [][]byte{nil}
	for i := range fleet {
		c := store.Change{Kind: store.Connect, Client: fmt.Sprint("pump-", i), Expiry: 3600}
		if i == fleet-1 {
			c.Client, c.Will, c.WillAt = "last", &store.Will{ID: 1, Topic: "gone", Delay: 600}, store.Immediately
		}
		kinds, bodies = append(kinds, kindChange), append(bodies, view.AppendChange(nil, &c))
	}
	records := script(append(kinds, kindStart), append(bodies, nil))

	// A record of a newer release ends the first replay.
	disk := vfs.NewMem()
	_, err := openScript(t, disk, append(records, script([]byte{31}, [][]byte{nil})...))
	if !errors.Is(err, store.ErrCorrupt) || !strings.Contains(err.Error(), "unknown kind 31") {
		t.Fatalf("Open returned %v", err)
	}

	s, err := openScript(t, disk, records)
	testutil.Must(t, err)
	if wills, err := s.EarlierWills("last"); err != nil || len(wills) > 0 {
		t.Errorf("a client that has connected once has the earlier wills %+v, %v", wills, err)
	}
	if last, err := s.Load("last"); err != nil || last == nil || last.WillAt == 0 || last.ExpiresAt == 0 {
		t.Errorf("the restart has not ended the connection of %+v, %v", last, err)
	}
	if n := s.CountSessions(); n != fleet {
		t.Errorf("the store counts %d sessions, want %d", n, fleet)
	}
}

// A body that ends within its publisher must not pass for a message of another client or user.
func TestDamagedPublisherIsRejected(t *testing.T) {
	h := header{kind: kindMessage, hasPublisher: true, topicLen: 1}
	for _, body := range []string{"t", "t\x01c", "t\x01c\x80", "t" + strings.Repeat("\xFF", 11)} {
		if p, err := parseMessage(&h, []byte(body)); !errors.Is(err, store.ErrCorrupt) {
			t.Errorf("%q was decoded as %+v, %v", body, p.rec, err)
		}
	}
}
