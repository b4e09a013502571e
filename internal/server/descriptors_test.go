package server

import (
	"fmt"
	"log/slog"
	"math"
	"net"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// The connection limit leaves enough file descriptors for the rest of the process.
func TestFitFileLimit(t *testing.T) {
	const reservedFDs = 300 + 2*3
	for _, c := range []struct {
		openFiles uint64
		want      int // 0 means that an error is expected
	}{
		{math.MaxUint64, 1000},
		{1000 + 10 + reservedFDs, 1000},
		{999 + 10 + reservedFDs, 999},
		{11 + reservedFDs, 1},
		{10 + reservedFDs, 0},
		{0, 0},
	} {
		s := &Server{opts: Options{MaxConn: 1000, MaxRefusing: 10, ReservedFiles: 300, loops: 2}, log: slog.New(slog.DiscardHandler)}
		err := s.fitFileLimit(c.openFiles)
		switch {
		case c.want == 0 && (err == nil || !strings.Contains(err.Error(), "ulimit -n")):
			t.Errorf("%d open files: %v", c.openFiles, err)
		case c.want > 0 && (err != nil || s.Stats().Limit != c.want):
			t.Errorf("%d open files: %d connections, %v; want %d", c.openFiles, s.Stats().Limit, err, c.want)
		}
		if warns := len(s.Problems()) > 0; err == nil && warns != (c.want < fewConnections) {
			t.Errorf("%d open files: problems %v", c.openFiles, s.Problems())
		}
	}
}

// Connections from Dial count against MaxConn, and leave the files to the sockets.
func TestDialUsesNoFile(t *testing.T) {
	log := &testutil.LogBuffer{}
	h := start(t, Options{Log: log.Logger(), MaxConn: 4}, nil)
	h.mu.Lock()
	h.files = 1
	h.mu.Unlock()
	expectRefusal := func(c net.Conn) {
		t.Helper()
		send(t, c, connect)
		if got := expectEnd(t, c); len(got) > 0 {
			t.Errorf("got the response %x", got)
		}
		_ = c.Close()
	}
	awaitCounts := func(open, limit int) {
		t.Helper()
		testutil.Eventually(t, fmt.Sprintf("%d of %d connections are open", open, limit), func() bool {
			s := h.Stats()
			return s.Open == open && s.Limit == limit
		})
	}

	first := h.device()
	h.device()
	awaitCounts(2, 3)
	testutil.Must(t, h.Ready())

	h.connect()
	expectRefusal(h.dial())
	if h.Ready() == nil || !strings.Contains(log.String(), "limit=3 ") || !strings.Contains(log.String(), "ulimit -n") {
		t.Errorf("without a free file, Ready returns %v and the log is:\n%s", h.Ready(), log)
	}

	h.device()
	excess, err := h.Dial()
	testutil.Must(t, err)
	expectRefusal(excess)
	awaitCounts(4, 4)

	_ = first.Close()
	awaitCounts(3, 3)
	expectRefusal(h.dial())
}
