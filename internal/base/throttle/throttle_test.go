package throttle

import (
	"bytes"
	"errors"
	"log/slog"
	"net/netip"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// newTest returns a Logger with a period of one second, and the buffer that it writes to.
// Timestamps are omitted, so that lines can be compared.
func newTest(level slog.Level) (*Logger, *bytes.Buffer) {
	var out bytes.Buffer
	h := slog.NewTextHandler(&out, &slog.HandlerOptions{Level: level, ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}})
	return New(slog.New(h), time.Second, time.Now), &out
}

// takeOutput returns the output since the last call.
func takeOutput(out *bytes.Buffer) string {
	defer out.Reset()
	return out.String()
}

// lines counts the lines that were written since the last call.
func lines(out *bytes.Buffer) int { return strings.Count(takeOutput(out), "\n") }

// A cause may log a burst of ten lines, and then one line per period, which reports the number of
// suppressed lines.
func TestBurst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, out := newTest(slog.LevelInfo)
		for range burst + 5 {
			l.Warn("much", "n", 1)
		}
		l.Error("other")
		if got, want := takeOutput(out), strings.Repeat("level=WARN msg=much n=1\n", burst)+"level=ERROR msg=other\n"; got != want {
			t.Errorf("got  %q\nwant %q", got, want)
		}
		<-time.After(time.Second - time.Nanosecond)
		l.Warn("much", "n", 2)
		if got := takeOutput(out); got != "" {
			t.Errorf("logged before the period had passed: %q", got)
		}
		<-time.After(time.Nanosecond)
		l.Warn("much", "n", 3)
		l.Warn("much", "n", 3)
		if got, want := takeOutput(out), "level=WARN msg=much n=3 similar=6\n"; got != want {
			t.Errorf("got  %q\nwant %q", got, want)
		}
		<-time.After(time.Minute)
		l.Info("much", "n", 4)
		if got, want := takeOutput(out), "level=INFO msg=much n=4 similar=1\n"; got != want {
			t.Errorf("got  %q\nwant %q", got, want)
		}
		for range burst {
			l.Info("much", "n", 5)
		}
		if got, want := takeOutput(out), strings.Repeat("level=INFO msg=much n=5\n", burst-1); got != want {
			t.Errorf("after a pause: got  %q\nwant %q", got, want)
		}
	})
}

// A client that fails continuously does not suppress the lines of other clients, or lines with
// other reasons.
func TestNoisyClientDoesNotHideOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, out := newTest(slog.LevelInfo)
		refuse := func(client, reason string) string {
			l.Warn("client refused", "reason", reason, "client", client)
			return takeOutput(out)
		}
		for range 1000 {
			refuse("noisy", "wrong password")
		}
		if got := refuse("quiet", "wrong password"); !strings.Contains(got, "client=quiet similar=") {
			t.Errorf("a new client was suppressed: %q", got)
		}
		if got := refuse("quiet", "wrong password"); got != "" {
			t.Errorf("a repeated line was not suppressed: %q", got)
		}
		if got := refuse("noisy", "disk full"); !strings.Contains(got, "disk full") {
			t.Errorf("another reason was suppressed: %q", got)
		}
		<-time.After(subjectWindow)
		for range burst {
			refuse("noisy", "wrong password")
		}
		if got := refuse("quiet", "wrong password"); !strings.Contains(got, "client=quiet") {
			t.Errorf("a client is still suppressed after the window has passed: %q", got)
		}
	})
}

// Without a client ID, clients are identified by their host, because each connection has a
// different port.
func TestHosts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, out := newTest(slog.LevelInfo)
		for port := range uint16(100) {
			l.Warn("no CONNECT", "address", netip.AddrPortFrom(netip.MustParseAddr("192.0.2.1"), port))
		}
		if n := lines(out); n != burst {
			t.Errorf("%d lines for one host, want %d", n, burst)
		}
		l.Warn("no CONNECT", "address", netip.MustParseAddrPort("192.0.2.2:1"))
		if n := lines(out); n != 1 {
			t.Errorf("%d lines for another host, want 1", n)
		}
	})
}

// Neither the log nor memory grows without bound, however many distinct client IDs and reasons
// there are.
func TestManyDistinctValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, out := newTest(slog.LevelInfo)
		for i := range 10_000 {
			l.Warn("refused", "client", strconv.Itoa(i))
		}
		if n := lines(out); n > maxSubjects+burst {
			t.Errorf("%d lines for 10,000 clients, want at most %d", n, maxSubjects+burst)
		}
		for i := range 10_000 {
			l.Warn("refused", "reason", strconv.Itoa(i))
		}
		if n := len(l.causes); n > maxCauses+1 {
			t.Errorf("%d causes are remembered", n)
		}
		if n := lines(out); n > maxCauses+burst {
			t.Errorf("%d lines for 10,000 reasons", n)
		}
	})
}

func TestDebugLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, out := newTest(slog.LevelDebug)
		for range 2 {
			for range debugLines + 7 {
				l.Debug("detail")
			}
			if n := lines(out); n != debugLines {
				t.Errorf("%d lines, want %d", n, debugLines)
			}
			<-time.After(time.Second)
		}
		l.Debug("detail")
		if got, want := takeOutput(out), "level=DEBUG msg=detail similar=7\n"; got != want {
			t.Errorf("got  %q\nwant %q", got, want)
		}
	})
}

// Lines below the log level are not counted as suppressed.
func TestLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, out := newTest(slog.LevelInfo)
		for range 3 {
			l.Debug("same")
		}
		l.Info("same")
		if got, want := takeOutput(out), "level=INFO msg=same\n"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestLongValues(t *testing.T) {
	for _, tt := range []struct {
		name string
		arg  any
		want string // expected suffix of the line
	}{
		{"short", strings.Repeat("x", maxValueLen), "=" + strings.Repeat("x", maxValueLen)},
		{"long", strings.Repeat("x", 65535), strings.Repeat("x", maxValueLen) + "... (65535 bytes)\""},
		{"characters are not split", strings.Repeat("ü", 200), strings.Repeat("ü", maxValueLen/2) + "... (400 bytes)\""},
		{
			"characters are not split at an odd offset", "x" + strings.Repeat("ü", 200),
			"x" + strings.Repeat("ü", maxValueLen/2-1) + "... (401 bytes)\"",
		},
		{"invalid UTF-8", strings.Repeat("\x80", 300), `... (300 bytes)"`},
		{"error", errors.New(strings.Repeat("x", 300)), "x... (300 bytes)\""},
		{"short error", errors.New("why"), "=why"},
		{"number", 7, "=7"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			l, out := newTest(slog.LevelInfo)
			l.Info("m", "a", tt.arg)
			if got := strings.TrimSuffix(out.String(), "\n"); !strings.HasSuffix(got, tt.want) || len(got) > 5*maxValueLen {
				t.Errorf("got %s, want it to end with %s", got, tt.want)
			}
		})
	}
}

func TestHintsAreLoggedWhole(t *testing.T) {
	l, out := newTest(slog.LevelInfo)
	hint, topic := strings.Repeat("h", 2*maxValueLen), strings.Repeat("t", 2*maxValueLen)
	l.Info("m", "client", "hint", "topic", topic, "hint", hint)
	if got := out.String(); !strings.Contains(got, "hint="+hint+"\n") || strings.Contains(got, topic) {
		t.Errorf("want the whole hint and a truncated topic in %s", got)
	}
}

// All messages that go through a Handler share one cause, regardless of their text.
func TestHandler(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, out := newTest(slog.LevelInfo)
		others := slog.NewLogLogger(l.Handler("HTTP"), slog.LevelWarn)
		for port := range burst + 1 {
			others.Printf("error from 1.2.3.4:%d", port)
		}
		<-time.After(time.Second)
		takeOutput(out)
		others.Printf("error from %s", "1.2.3.4:77")
		want := "level=WARN msg=HTTP text=\"error from 1.2.3.4:77\" similar=1\n"
		if got := out.String(); got != want {
			t.Errorf("got  %q\nwant %q", got, want)
		}
		slog.NewLogLogger(l.Handler("detail"), slog.LevelDebug).Print("not written")
		slog.New(l.Handler("quiet")).With("a", 1).WithGroup("g").Debug("not written")
		if got := out.String(); got != want {
			t.Errorf("a line below the log level was written: %q", got)
		}
	})
}

// With concurrent callers, exactly the burst is logged, and all other lines are counted as
// suppressed.
func TestConcurrent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, out := newTest(slog.LevelInfo)
		var all sync.WaitGroup
		for range 8 {
			all.Go(func() {
				for range 100 {
					l.Warn("m")
				}
			})
		}
		all.Wait()
		<-time.After(time.Second)
		l.Warn("m")
		if got, want := out.String(), strings.Repeat("level=WARN msg=m\n", burst)+"level=WARN msg=m similar=790\n"; got != want {
			t.Errorf("got  %q\nwant %q", got, want)
		}
	})
}
