package main

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer/dynsec"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestForeignInputIsNotCopied(t *testing.T) {
	plain := make([]byte, 1<<20)
	var zipped bytes.Buffer
	w := gzip.NewWriter(&zipped)
	_, err := w.Write(plain)
	testutil.Must(t, errors.Join(err, w.Flush()))

	for _, start := range [][]byte{plain, zipped.Bytes()} {
		var c importCommand
		in := io.MultiReader(bytes.NewReader(start), iotest.ErrReader(errors.New("read too far")))
		_, err := c.copyStream(bufio.NewReader(in))
		if !strings.Contains(fmt.Sprint(err), "not an export") || len(c.opened) > 0 {
			t.Errorf("%v, and %d temporary files", err, len(c.opened))
		}
	}
}

func TestTemporaryCopyLeavesFreeSpace(t *testing.T) {
	w := &spoolWriter{file: io.Discard, dir: t.TempDir()}
	_, err := w.Write([]byte("small"))
	testutil.Must(t, err)

	w.size = math.MaxInt64 / 2
	if _, err := w.Write([]byte("more")); !strings.Contains(fmt.Sprint(err), "90% of the free space in "+w.dir) {
		t.Errorf("got %v", err)
	}
}

func TestOversizedFilesAreNotRead(t *testing.T) {
	file := filepath.Join(t.TempDir(), "large")
	testutil.Must(t, os.WriteFile(file, []byte(`{"clients":[`), 0o600))
	testutil.Must(t, os.Truncate(file, max(dynsec.MaxBytes, maxPasswordFile)+1))
	for want, args := range map[string][]string{
		"more than 100 MiB":        {"import", file, "--dry-run"},
		"limit of 268435456 bytes": {"passwd", "--delete", file, "ann"},
	} {
		if code, _, stderr := run(t, args...); code != exitFailed || !strings.Contains(stderr, want) {
			t.Errorf("%s: exit status %d: %s", args[0], code, stderr)
		}
	}
}
