// Package testkit is what the tests of the store on RocketMQ have in common.
package testkit

import (
	"bytes"
	"log/slog"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Logger returns the log of a store: none, unless the environment has STORE_LOG.
func Logger() *slog.Logger {
	if os.Getenv("STORE_LOG") != "" {
		return slog.Default()
	}
	return slog.New(slog.DiscardHandler)
}

// Allocates demands that f allocates at most so often. What other goroutines allocate meanwhile is counted too, so it may take several looks.
func Allocates(t *testing.T, what string, most float64, f func()) {
	t.Helper()
	testutil.Eventually(t, what+" without more allocations", func() bool { return testing.AllocsPerRun(100, f) <= most })
}

// Lines is a log that a test reads. It is for any goroutine.
type Lines struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (l *Lines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.Write(b)
}

func (l *Lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.String()
}

// Count counts how often the log has what.
func (l *Lines) Count(what string) int { return strings.Count(l.String(), what) }

// HasLine reports whether one line has all of this.
func (l *Lines) HasLine(what ...string) bool {
	for line := range strings.Lines(l.String()) {
		all := true
		for _, w := range what {
			all = all && strings.Contains(line, w)
		}
		if all {
			return true
		}
	}
	return false
}
