// Package throttle rate-limits log lines and expensive work that clients can trigger at will.
// Clients must not be able to control how much is logged or fill the disk, and one noisy client
// must not hide the others.
//
// Lines are grouped by cause, which is the message together with the value of the "reason" field.
// Each cause may log a burst of ten lines, and then one line per period. The next line reports the
// number of suppressed lines in the field "similar". A client that has not been logged for this
// cause recently gets a line regardless, for up to 100 clients in 10 minutes. Clients are
// identified by the "client" field, or else by the host in the "address" field.
// LogByAddress also gives each address a burst of its own.
//
// Debug lines are only useful in context, so 100 of them are allowed per period. Values that a
// client can choose, such as topics, are truncated to 256 bytes. As a result, a cause logs at most
// a few KiB per period, or a few hundred KiB at debug level. The field "hint" is logged whole, so
// it must not contain text from a client.
package throttle

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/textutil"
)

const (
	burst      = 10  // lines that one cause may log in a burst
	debugLines = 100 // debug lines that one cause may log per period
	// distinct clients per cause that may bypass the rate limit within subjectWindow
	maxSubjects   = 100
	subjectWindow = 10 * time.Minute // how long logged clients and addresses are remembered
	// Once this many causes are tracked, new reasons are grouped by their message only.
	maxCauses   = 1000
	maxValueLen = 256 // maximum length of a value in bytes
)

// Logger is a rate-limited wrapper around slog.Logger, for log lines that clients can trigger. It
// is safe for concurrent use.
type Logger struct {
	log    *slog.Logger
	period time.Duration
	now    func() time.Time

	mu     sync.Mutex
	causes map[causeKey]*cause
}

// causeKey identifies a cause.
type causeKey struct{ msg, reason string }

// cause is the rate-limiting state of one cause.
type cause struct {
	// next is when the next line would be allowed at a steady rate. It is ahead of the current time
	// by the part of the burst that has been used.
	next        time.Time
	suppressed  lineCounts      // lines suppressed since the last logged line
	subjects    map[string]bool // clients that have been logged since windowStart
	addresses   addressBursts   // lines that each address has logged since windowStart
	windowStart time.Time
}

// lineCounts counts suppressed lines.
type lineCounts struct {
	all       int
	untracked int // lines of addresses for which addressBursts had no room
}

// New returns a Logger that writes to the given slog.Logger. The now function is its clock.
func New(log *slog.Logger, period time.Duration, now func() time.Time) *Logger {
	return &Logger{log: log, period: period, now: now, causes: map[causeKey]*cause{}}
}

// Debug calls Log at the debug level.
func (l *Logger) Debug(msg string, args ...any) { l.Log(slog.LevelDebug, msg, args...) }

// Info calls Log at the info level.
func (l *Logger) Info(msg string, args ...any) { l.Log(slog.LevelInfo, msg, args...) }

// Warn calls Log at the warning level.
func (l *Logger) Warn(msg string, args ...any) { l.Log(slog.LevelWarn, msg, args...) }

// Error calls Log at the error level.
func (l *Logger) Error(msg string, args ...any) { l.Log(slog.LevelError, msg, args...) }

// Log logs msg with the slog key-value pairs in args, unless the cause has exceeded its rate limit.
// msg must be a constant.
func (l *Logger) Log(level slog.Level, msg string, args ...any) {
	l.LogByAddress(level, netip.Addr{}, msg, args...)
}

// LogByAddress is like Log, but also allows a burst for each address, however much the others log.
// It is for the lines that programs such as fail2ban count. See addressBursts for the limits.
func (l *Logger) LogByAddress(level slog.Level, from netip.Addr, msg string, args ...any) {
	if !l.log.Enabled(context.Background(), level) {
		return
	}
	reason, subject := findReasonAndSubject(args)
	suppressed, ok := l.allow(level, causeKey{msg, reason}, subject, from)
	if !ok {
		return
	}
	short := make([]any, 0, len(args)+4)
	for i, a := range args {
		isHint := i%2 == 1 && args[i-1] == "hint"
		if !isHint {
			a = truncate(a)
		}
		short = append(short, a)
	}
	if suppressed.all > 0 {
		short = append(short, "similar", suppressed.all)
	}
	if suppressed.untracked > 0 {
		short = append(short, "untracked", suppressed.untracked)
	}
	l.log.Log(context.Background(), level, msg, short...)
}

// findReasonAndSubject extracts the reason and the identity of the client from args. Each is empty
// if args does not contain it.
func findReasonAndSubject(args []any) (reason, subject string) {
	for i := 0; i+1 < len(args); i += 2 {
		switch v := args[i+1].(type) {
		case string:
			switch args[i] {
			case "reason":
				reason = truncateString(v)
			case "client":
				subject = truncateString(v)
			}
		case netip.AddrPort:
			if subject == "" && args[i] == "address" {
				subject = v.Addr().String()
			}
		}
	}
	return reason, subject
}

// Handler returns a handler for the loggers of other libraries, whose messages are not constants.
// All of their lines are rate-limited as a single cause, identified by msg.
func (l *Logger) Handler(msg string) slog.Handler { return handler{l, msg} }

type handler struct {
	l   *Logger
	msg string
}

// Enabled implements slog.Handler.
func (h handler) Enabled(ctx context.Context, level slog.Level) bool {
	return h.l.log.Enabled(ctx, level)
}

// Handle implements slog.Handler. It drops the record's attributes.
func (h handler) Handle(_ context.Context, r slog.Record) error {
	h.l.Log(r.Level, h.msg, "text", r.Message)
	return nil
}

// WithAttrs implements slog.Handler.
func (h handler) WithAttrs([]slog.Attr) slog.Handler { return h }

// WithGroup implements slog.Handler.
func (h handler) WithGroup(string) slog.Handler { return h }

// allow reports whether a line with this cause may be logged, and how many lines were suppressed
// before it.
func (l *Logger) allow(level slog.Level, a causeKey, subject string, from netip.Addr) (suppressed lineCounts, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := l.cause(a)
	now := l.now()
	if now.Sub(c.windowStart) >= subjectWindow || now.Before(c.windowStart) {
		c.subjects, c.addresses, c.windowStart = nil, addressBursts{}, now
	}
	inBurst, noRoom := c.addresses.take(from)
	if !c.takeToken(now, level, l.period) && !inBurst && (level < slog.LevelInfo || !c.isNewSubject(subject)) {
		c.suppressed.all++
		if noRoom {
			c.suppressed.untracked++
		}
		return lineCounts{}, false
	}
	c.rememberSubject(subject)
	suppressed, c.suppressed = c.suppressed, lineCounts{}
	return suppressed, true
}

func (l *Logger) cause(a causeKey) *cause {
	if l.causes[a] == nil && len(l.causes) >= maxCauses {
		a.reason = "" // Messages are constants, so their number is bounded.
	}
	c := l.causes[a]
	if c == nil {
		c = &cause{}
		l.causes[a] = c
	}
	return c
}

// takeToken reports whether the rate limit allows another line, and if so, counts that line.
func (c *cause) takeToken(now time.Time, level slog.Level, period time.Duration) bool {
	maxBurst := time.Duration(burst)
	if level < slog.LevelInfo {
		maxBurst, period = debugLines, period/debugLines
	}
	next := c.next
	// The second condition means that the clock was set back.
	if next.Before(now) || next.Sub(now) > maxBurst*period {
		next = now
	}
	next = next.Add(period)
	if next.Sub(now) > maxBurst*period {
		return false
	}
	c.next = next
	return true
}

// isNewSubject reports whether subject has not been logged recently, and there is room to remember
// it.
func (c *cause) isNewSubject(subject string) bool {
	return subject != "" && !c.subjects[subject] && len(c.subjects) < maxSubjects
}

func (c *cause) rememberSubject(subject string) {
	if !c.isNewSubject(subject) {
		return
	}
	if c.subjects == nil {
		c.subjects = map[string]bool{}
	}
	c.subjects[subject] = true
}

// truncate shortens a string or an error that is too long to log.
func truncate(a any) any {
	switch v := a.(type) {
	case string:
		return truncateString(v)
	case error:
		if s := v.Error(); len(s) > maxValueLen {
			return truncateString(s)
		}
	}
	return a
}

func truncateString(s string) string {
	if len(s) <= maxValueLen {
		return s
	}
	return fmt.Sprintf("%s... (%d bytes)", textutil.Truncate(s, maxValueLen), len(s))
}
