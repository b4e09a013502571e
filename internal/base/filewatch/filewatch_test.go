package filewatch

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// watched is a Watcher for a single file, with a simulated clock.
type watched struct {
	*Watcher
	t           *testing.T
	path        string
	now         time.Time
	applied     []string
	duringLoad  func()
	duringApply func()
	unreadable  bool
}

func watch(t *testing.T) *watched {
	w := &watched{Watcher: New(), t: t, path: filepath.Join(t.TempDir(), "acl"), now: time.Now()}
	t.Cleanup(w.Close)
	w.write(w.path, "old")
	testutil.Must(t, w.Add(func() (func(), error) {
		b, err := os.ReadFile(w.path)
		if string(b) == "broken" || w.unreadable {
			err = errors.New("broken")
		}
		if w.duringLoad != nil {
			w.duringLoad()
		}
		return func() {
			w.applied = append(w.applied, string(b))
			if w.duringApply != nil {
				w.duringApply()
			}
		}, err
	}, func() []string { return []string{w.path, ""} }))
	w.applied = nil
	return w
}

func (w *watched) write(path, text string) {
	testutil.Must(w.t, os.WriteFile(path, []byte(text), 0o600))
}

// expect polls for the duration d, checks which contents were applied, and returns the number of
// failed loads.
func (w *watched) expect(d time.Duration, want ...string) (failures int) {
	w.t.Helper()
	for end := w.now.Add(d); w.now.Before(end); w.now = w.now.Add(Interval) {
		for _, r := range w.Poll(w.now) {
			if r.Err != nil {
				failures++
			}
		}
	}
	if !slices.Equal(w.applied, want) {
		w.t.Fatalf("applied %q, want %q", w.applied, want)
	}
	w.applied = nil
	return failures
}

// whenClosed returns how long it takes for a file to be applied after its writer has closed it.
func whenClosed() time.Duration {
	if runtime.GOOS == "linux" {
		return time.Second
	}
	return QuietTime + time.Second
}

func TestSlowWriter(t *testing.T) {
	for _, recreated := range []bool{false, true} {
		w := watch(t)
		if recreated {
			testutil.Must(t, os.Remove(w.path))
		}
		f, err := os.Create(w.path)
		testutil.Must(t, err)
		pause := 2 * time.Second
		if runtime.GOOS == "linux" {
			pause = 20 * time.Second
		}
		for _, part := range []string{"n", "ew"} {
			w.expect(pause)
			_, err = f.WriteString(part)
			testutil.Must(t, err)
		}
		testutil.Must(t, f.Close())
		w.expect(whenClosed(), "new")
	}
}

func TestUnobservedWriter(t *testing.T) {
	w := watch(t)
	w.events.close()
	w.write(w.path, "newer")
	w.expect(QuietTime - Interval)
	w.expect(time.Second, "newer")
}

func TestEmptyFileWaits(t *testing.T) {
	w := watch(t)
	w.write(w.path, "")
	w.expect(QuietTime - Interval)
	w.expect(time.Second, "")
}

func TestWriterThatNeverCloses(t *testing.T) {
	w := watch(t)
	f, err := os.Create(w.path)
	testutil.Must(t, err)
	defer f.Close()
	_, err = f.WriteString("newer")
	testutil.Must(t, err)
	w.expect(OpenTime+time.Second, "newer")
}

func TestRenameAndLinkApplyAtOnce(t *testing.T) {
	w := watch(t)
	w.write(w.path+".tmp", "renamed")
	testutil.Must(t, os.Rename(w.path+".tmp", w.path))
	w.expect(2*Interval, "renamed")

	target := filepath.Join(t.TempDir(), "target")
	w.write(target, "linked")
	testutil.Must(t, os.Symlink(target, w.path+".tmp"))
	testutil.Must(t, os.Rename(w.path+".tmp", w.path))
	w.expect(2*Interval, "linked")
	w.write(target, "changed behind the link")
	w.expect(whenClosed(), "changed behind the link")
}

func TestReloadAllDoesNotWait(t *testing.T) {
	w := watch(t)
	w.write(w.path, "")
	w.ReloadAll()
	w.expect(0, "")
	w.expect(2 * QuietTime)
}

func TestChangeDuringLoadIsNotApplied(t *testing.T) {
	w := watch(t)
	w.duringLoad = func() { w.duringLoad = nil; w.write(w.path, "second version") }
	w.write(w.path, "first")
	w.expect(2*whenClosed(), "second version")
}

func TestFailureIsReportedOnce(t *testing.T) {
	w := watch(t)
	w.write(w.path, "broken")
	if n := w.expect(3 * retryInterval); n != 1 {
		t.Errorf("%d failures", n)
	}
}

// A file that could not be read is loaded once it can be, although it has not changed again.
func TestFailedLoadIsRetried(t *testing.T) {
	for _, requested := range []bool{false, true} {
		w := watch(t)
		w.unreadable = true
		w.write(w.path, "newer")
		if requested {
			w.ReloadAll()
		}
		w.expect(2 * retryInterval)
		w.unreadable = false
		w.expect(retryInterval+Interval, "newer")
		w.expect(2 * retryInterval)
	}
}

// A complete version takes effect although a newer one appears before every Poll, and another one
// while it is being parsed.
func TestConstantChangesDoNotPostponeLoads(t *testing.T) {
	rename := func(w *watched, text string) {
		w.write(w.path+".tmp", text)
		testutil.Must(w.t, os.Link(w.path, w.path+text)) // keeps the inode from being reused
		testutil.Must(w.t, os.Rename(w.path+".tmp", w.path))
	}
	writers := map[string]func(*watched, string){
		"renamed":             rename,
		"renamed, unobserved": func(w *watched, text string) { w.events.close(); rename(w, text) },
	}
	if runtime.GOOS == "linux" {
		writers["in place"] = func(w *watched, text string) { w.write(w.path, text) }
	}
	for name, write := range writers {
		t.Run(name, func(t *testing.T) {
			w, text := watch(t), "new"
			change := func() { text += "+"; write(w, text) }
			w.duringApply = change
			for range 3 {
				start, oldest := w.now, text
				for w.applied = nil; w.applied == nil; w.now = w.now.Add(Interval) {
					if w.now.Sub(start) > MaxDelay+Interval {
						t.Fatal("no version was applied")
					}
					change()
					w.Poll(w.now)
				}
				if !strings.HasPrefix(w.applied[0], oldest+"+") {
					t.Fatalf("applied %q, want a version after %q", w.applied, oldest)
				}
			}
			w.applied, w.duringApply = nil, nil
			w.expect(2*QuietTime, text)
		})
	}
}

func TestGrowingFileIsNotApplied(t *testing.T) {
	for _, observed := range []bool{true, false} {
		w := watch(t)
		testutil.Must(t, os.Rename(w.path, w.path+".old"))
		f, err := os.Create(w.path)
		testutil.Must(t, err)
		const writes = int(2 * OpenTime / Interval)
		for range writes {
			if !observed {
				w.events.close()
			}
			_, err = f.WriteString("x")
			testutil.Must(t, err)
			w.expect(Interval)
		}
		testutil.Must(t, f.Close())
		w.expect(whenClosed(), strings.Repeat("x", writes))
	}
}
