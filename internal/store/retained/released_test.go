package retained

import (
	"bytes"
	"log/slog"
	"os"
	"testing"
)

// A view written by the first released version is opened as it is, without a rebuild.
func TestReleasedViewOpens(t *testing.T) {
	dir := t.TempDir()
	check(t, os.CopyFS(dir, os.DirFS("testdata/released")))
	var log bytes.Buffer
	v, err := Open(Options{
		Dir: dir, Queues: 1, Now: func() int64 { return 1_700_000_010_000 }, Failed: func(err error) { t.Error(err) },
		Logger: slog.New(slog.NewTextHandler(&log, nil)),
	})
	check(t, err)
	defer func() { check(t, v.Close()) }()
	if next, bookmark := v.Next(0); next != 5 || string(bookmark) != `{"Offset":5,"Time":1700000005000,"Key":"k"}` {
		t.Errorf("Next = %d with bookmark %q", next, bookmark)
	}
	if got := listRetained(t, v); got != "a/b=4 b=2" {
		t.Errorf("retained messages = %q", got)
	}
	if log.Len() > 0 {
		t.Errorf("unexpected log output: %s", &log)
	}
}
