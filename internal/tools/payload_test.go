package tools

import (
	"bufio"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// endless is an input without an end or a line feed.
type endless struct{}

func (endless) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}

func TestOversizedInputIsRefused(t *testing.T) {
	file := filepath.Join(t.TempDir(), "image")
	testutil.Must(t, os.WriteFile(file, nil, 0o600))
	testutil.Must(t, os.Truncate(file, mqtt.MaxLength+1))
	for _, args := range [][]string{{"-f", file}, {"-s"}} {
		var stderr strings.Builder
		code := Pub(t.Context(), append(args, "-t", "a"), Env{Stdin: endless{}, Stderr: &stderr})
		if code != exitUsage || !strings.Contains(stderr.String(), "268435455 bytes") {
			t.Errorf("%s: exit status %d: %s", args, code, &stderr)
		}
	}

	_, err := readLine(bufio.NewReader(endless{}))
	if f, ok := errors.AsType[*failure](err); !ok || !errors.Is(f.cause, errTooLarge) {
		t.Errorf("-l: %v", err)
	}
}

func TestLongLinesStayWhole(t *testing.T) {
	long := strings.Repeat("0123456789", 1000)
	in := bufio.NewReader(strings.NewReader(long + "\nshort\n" + long))
	for _, want := range []string{long + "\n", "short\n", long, ""} {
		if line, err := readLine(in); string(line) != want || errors.Is(err, io.EOF) == strings.HasSuffix(want, "\n") {
			t.Errorf("got %d bytes and %v, want %d", len(line), err, len(want))
		}
	}
}
