package server

import (
	"log/slog"
	"math"
	"strings"
	"testing"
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
		case c.want > 0 && (err != nil || s.opts.MaxConn != c.want):
			t.Errorf("%d open files: %d connections, %v; want %d", c.openFiles, s.opts.MaxConn, err, c.want)
		}
		if warns := len(s.Problems()) > 0; err == nil && warns != (c.want < fewConnections) {
			t.Errorf("%d open files: problems %v", c.openFiles, s.Problems())
		}
	}
}
