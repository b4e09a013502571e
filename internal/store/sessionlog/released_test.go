package sessionlog

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// forEachRelease runs f on the sample that each released version has written. A sample consists of
// a view with the sessions c0 to c5, and the log that it was built from. Session i subscribes to
// f/i, and c5 has been removed.
func forEachRelease(t *testing.T, f func(t *testing.T, sample string)) {
	for _, commit := range []string{"48117b1", "04ad1fd"} {
		t.Run(commit, func(t *testing.T) { f(t, "testdata/"+commit) })
	}
}

// A view written by a released version is opened as it is, without a rebuild.
func TestReleasedViewOpens(t *testing.T) { forEachRelease(t, testReleasedView) }

// A new node can read a log written by a released version, and the next node starts from the first
// one's snapshot.
func TestReleasedLogIsRead(t *testing.T) {
	forEachRelease(t, func(t *testing.T, sample string) {
		w := newWorld(t, 0)
		data, err := os.ReadFile(sample + "/log.json")
		check(t, errors.Join(err, json.Unmarshal(data, &w.log)))
		w.now = w.now.Add(time.Minute)
		n := w.start(vfs.NewMem())
		checkSampleSessions(t, n.c)
		w.takeSnapshots(n)
		for range firstWindow {
			w.tick()
		}
		n = w.start(vfs.NewMem())
		checkSampleSessions(t, n.c)
		if loaded := n.c.stats.SnapshotsLoaded.Load(); loaded != worldQueues {
			t.Errorf("loaded %d snapshots, want one per queue", loaded)
		}
	})
}

func testReleasedView(t *testing.T, sample string) {
	dir := t.TempDir()
	check(t, os.CopyFS(dir, os.DirFS(sample+"/view")))
	var log bytes.Buffer
	c, err := Open(Options{
		Dir: dir, Queues: worldQueues, Log: new(node), Taken: func(string) {}, Failed: func(err error) { t.Error(err) },
		Logger: slog.New(slog.NewTextHandler(&log, nil)),
	})
	check(t, err)
	defer func() { check(t, c.Close()) }()
	for q := range worldQueues {
		next, bookmark := c.Next(q)
		if want := fmt.Sprintf(`{"Offset":%d,"Time":1700000001000,"Key":"k"}`, next); next == 0 || string(bookmark) != want {
			t.Errorf("queue %d: Next = %d with bookmark %q", q, next, bookmark)
		}
	}
	checkSampleSessions(t, c)
	if log.Len() > 0 {
		t.Errorf("unexpected log output: %s", &log)
	}
}

func checkSampleSessions(t *testing.T, c *Core) {
	t.Helper()
	for i := range 6 {
		s, err := c.Load(fmt.Sprint("c", i))
		check(t, err)
		if i == 5 {
			if s != nil {
				t.Errorf("the removed session c5 exists: %+v", s)
			}
			continue
		}
		if s == nil || len(s.Subscriptions) != 1 || s.Subscriptions[0].Filter != fmt.Sprint("f/", i) ||
			(i%2 == 0 && s.Cursor[0] != at(7, int64(10+i))) {
			t.Errorf("c%d: %+v", i, s)
		}
	}
}
