// Package throttle logs what others choose how often it happens. They must not choose how much is written, nor fill the disk with it;
// and one of them must not hide the others.
//
// The cause of a line is its message and the value of its field "reason". Of each cause ten lines pass at once, then one in a period; the next
// one says how many were kept back ("similar"). Who was not named for this cause lately gets a line all the same, up to 100 of them
// in 10 minutes: the value of the field "client", or else the host of "address". A debug line is there to be read with its neighbours, so of those 100
// pass in a period. What a client chose, such as a topic, is cut to 256 bytes. So a cause writes a few KiB in a period at most, and a few hundred
// for those who ask for debug lines.
package throttle

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"
	"time"
	"unicode/utf8"
)

const (
	burst      = 10               // lines of one cause that pass at once
	debugLines = 100              // the same for debug lines, each period
	names      = 100              // clients that are named for one cause beyond that, while it is remembered
	memory     = 10 * time.Minute // how long it is remembered who was named
	reasons    = 1000             // causes that are told apart; reasons beyond share their message's
	longest    = 256              // bytes of one value
)

// Logger is a slog.Logger for lines that clients cause. Its methods may be called on any goroutine.
type Logger struct {
	log    *slog.Logger
	period time.Duration
	now    func() time.Time

	mu     sync.Mutex
	causes map[about]*cause
}

// about tells causes apart.
type about struct{ msg, reason string }

// cause is what happened to the lines of one.
type cause struct {
	next  time.Time       // when the next line would be due if they came evenly; ahead of now by what was written of the burst
	kept  int             // kept back since the last line
	named map[string]bool // who had a line since
	since time.Time
}

// New returns a Logger that writes to log, with now as its clock.
func New(log *slog.Logger, period time.Duration, now func() time.Time) *Logger {
	return &Logger{log: log, period: period, now: now, causes: map[about]*cause{}}
}

// Debug logs at this level; see Log.
func (l *Logger) Debug(msg string, args ...any) { l.Log(slog.LevelDebug, msg, args...) }

// Info logs at this level; see Log.
func (l *Logger) Info(msg string, args ...any) { l.Log(slog.LevelInfo, msg, args...) }

// Warn logs at this level; see Log.
func (l *Logger) Warn(msg string, args ...any) { l.Log(slog.LevelWarn, msg, args...) }

// Error logs at this level; see Log.
func (l *Logger) Error(msg string, args ...any) { l.Log(slog.LevelError, msg, args...) }

// Log logs msg, a constant, with args as slog takes them, unless there was enough of their cause.
func (l *Logger) Log(level slog.Level, msg string, args ...any) {
	if !l.log.Enabled(context.Background(), level) {
		return
	}
	reason, who := findReasonAndSubject(args)
	kept, ok := l.pass(level, about{msg, reason}, who)
	if !ok {
		return
	}
	short := make([]any, 0, len(args)+2)
	for _, a := range args {
		short = append(short, cut(a))
	}
	if kept > 0 {
		short = append(short, "similar", kept)
	}
	l.log.Log(context.Background(), level, msg, short...)
}

// findReasonAndSubject finds the reason in args, and who the line is about; empty: it does not say.
func findReasonAndSubject(args []any) (reason, who string) {
	for i := 0; i+1 < len(args); i += 2 {
		switch v := args[i+1].(type) {
		case string:
			switch args[i] {
			case "reason":
				reason = cutText(v)
			case "client":
				who = cutText(v)
			}
		case netip.AddrPort:
			if who == "" && args[i] == "address" {
				who = v.Addr().String()
			}
		}
	}
	return reason, who
}

// Handler returns a handler for loggers of others, whose messages are no constants: all of them have one cause, msg.
func (l *Logger) Handler(msg string) slog.Handler { return handler{l, msg} }

type handler struct {
	l   *Logger
	msg string
}

// Enabled implements slog.Handler.
func (h handler) Enabled(ctx context.Context, level slog.Level) bool {
	return h.l.log.Enabled(ctx, level)
}

// Handle implements slog.Handler. Attributes are left out.
func (h handler) Handle(_ context.Context, r slog.Record) error {
	h.l.Log(r.Level, h.msg, "text", r.Message)
	return nil
}

// WithAttrs implements slog.Handler.
func (h handler) WithAttrs([]slog.Attr) slog.Handler { return h }

// WithGroup implements slog.Handler.
func (h handler) WithGroup(string) slog.Handler { return h }

// pass reports whether a line of this cause may be written, and how many were kept back before it.
func (l *Logger) pass(level slog.Level, a about, who string) (kept int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := l.cause(a)
	now := l.now()
	if !c.due(now, level, l.period) && (level < slog.LevelInfo || !c.unnamed(now, who)) {
		c.kept++
		return 0, false
	}
	c.name(now, who)
	kept, c.kept = c.kept, 0
	return kept, true
}

func (l *Logger) cause(a about) *cause {
	if l.causes[a] == nil && len(l.causes) >= reasons {
		a.reason = "" // messages are constants of the code, so there are few
	}
	c := l.causes[a]
	if c == nil {
		c = &cause{}
		l.causes[a] = c
	}
	return c
}

// due takes a line off what may be written by now.
func (c *cause) due(now time.Time, level slog.Level, period time.Duration) bool {
	most := time.Duration(burst)
	if level < slog.LevelInfo {
		most, period = debugLines, period/debugLines
	}
	next := c.next
	if next.Before(now) || next.Sub(now) > most*period { // the clock was set back
		next = now
	}
	if next = next.Add(period); next.Sub(now) > most*period {
		return false
	}
	c.next = next
	return true
}

// unnamed reports whether who was not named lately, and there is room to remember it.
func (c *cause) unnamed(now time.Time, who string) bool {
	if now.Sub(c.since) >= memory || now.Before(c.since) {
		c.named, c.since = nil, now
	}
	return who != "" && !c.named[who] && len(c.named) < names
}

func (c *cause) name(now time.Time, who string) {
	if !c.unnamed(now, who) {
		return
	}
	if c.named == nil {
		c.named = map[string]bool{}
	}
	c.named[who] = true
}

// cut shortens what is too long to be logged.
func cut(a any) any {
	switch v := a.(type) {
	case string:
		return cutText(v)
	case error:
		if s := v.Error(); len(s) > longest {
			return cutText(s)
		}
	}
	return a
}

func cutText(s string) string {
	if len(s) <= longest {
		return s
	}
	end := longest
	for end > longest-utf8.UTFMax && !utf8.RuneStart(s[end]) {
		end--
	}
	return fmt.Sprintf("%s... (%d bytes)", s[:end], len(s))
}
