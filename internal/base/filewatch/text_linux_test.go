package filewatch

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// watchLarge is like watch, but calls duringLoad after the first three bytes of every read.
func watchLarge(t *testing.T) *watched {
	w := &watched{Watcher: New(), t: t, path: filepath.Join(t.TempDir(), "users"), now: time.Now()}
	t.Cleanup(w.Close)
	w.write(w.path, "old")
	read := func() ([]byte, error) {
		f, err := os.Open(w.path)
		testutil.Must(t, err)
		defer f.Close()
		head, err := io.ReadAll(io.LimitReader(f, 3))
		testutil.Must(t, err)
		if w.duringLoad != nil {
			w.duringLoad()
		}
		tail, err := io.ReadAll(f)
		return append(head, tail...), err
	}
	testutil.Must(t, w.addAppendable(w.path, read, func(b []byte) error {
		w.applied = append(w.applied, string(b))
		return nil
	}))
	w.applied = nil
	return w
}

// extend appends text to the file, and leaves it open.
func (w *watched) extend(text string) *os.File {
	f, err := os.OpenFile(w.path, os.O_WRONLY|os.O_APPEND, 0)
	testutil.Must(w.t, err)
	_, err = f.WriteString(text)
	testutil.Must(w.t, err)
	return f
}

func TestAppendDuringEveryRead(t *testing.T) {
	w, appends := watchLarge(t), 0
	w.write(w.path, "first")
	w.duringLoad = func() { appends++; testutil.Must(t, w.extend("+").Close()) }
	w.expect(2*Interval, "first+")
	w.duringLoad = nil
	w.expect(2*Interval, "first"+strings.Repeat("+", appends))
	w.expect(2 * QuietTime)
}

func TestUnfinishedAppendDuringRead(t *testing.T) {
	w := watchLarge(t)
	var f *os.File
	w.write(w.path, "first")
	w.duringLoad = func() { w.duringLoad, f = nil, w.extend(" sec") }
	w.expect(2 * QuietTime)
	_, err := f.WriteString("ond")
	testutil.Must(t, err)
	testutil.Must(t, f.Close())
	w.expect(Interval, "first second")
}

func TestRewriteDuringReadIsNotMixed(t *testing.T) {
	for _, next := range []string{"a longer version", "equal", "less", "fir", ""} {
		w := watchLarge(t)
		w.write(w.path, "first")
		w.duringLoad = func() { w.duringLoad = nil; w.write(w.path, next) }
		w.expect(2*QuietTime, next)
	}
}

// A script keeps its output open while "passwd -D" replaces the file.
func TestWriterOfReplacedFileIsIgnored(t *testing.T) {
	w := watch(t)
	f, err := os.OpenFile(w.path, os.O_WRONLY|os.O_APPEND, 0)
	testutil.Must(t, err)
	defer f.Close()
	w.write(w.path+".tmp", "renamed")
	testutil.Must(t, os.Rename(w.path+".tmp", w.path))
	_, err = f.WriteString("+")
	testutil.Must(t, err)
	w.expect(2*Interval, "renamed")
}
