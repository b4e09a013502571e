// Package loglevel makes a logger more detailed for a limited time.
package loglevel

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"
)

// Override enables a level in addition to those that a logger enables by itself. It never changes
// the logger's own level, so there is nothing to restore, and a reload can change that level at any
// time. The zero value enables nothing, and the methods are safe for concurrent use.
type Override struct{ current atomic.Pointer[period] }

type period struct {
	level slog.Level
	until time.Time
}

// Set enables level and those above it for d, in place of any earlier override. It returns the end.
func (o *Override) Set(level slog.Level, d time.Duration) time.Time {
	p := &period{level, time.Now().Add(d)}
	o.current.Store(p)
	return p.until
}

// Clear ends the override.
func (o *Override) Clear() { o.current.Store(nil) }

func (o *Override) enables(level slog.Level) bool {
	p := o.current.Load()
	return p != nil && level >= p.level && time.Until(p.until) > 0
}

// Wrap returns a logger that writes to log, and follows the override.
func (o *Override) Wrap(log *slog.Logger) *slog.Logger { return slog.New(&handler{log.Handler(), o}) }

type handler struct {
	slog.Handler
	override *Override
}

// Enabled implements slog.Handler.
func (h *handler) Enabled(ctx context.Context, level slog.Level) bool {
	return h.Handler.Enabled(ctx, level) || h.override.enables(level)
}

// WithAttrs implements slog.Handler.
func (h *handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &handler{h.Handler.WithAttrs(attrs), h.override}
}

// WithGroup implements slog.Handler.
func (h *handler) WithGroup(name string) slog.Handler {
	return &handler{h.Handler.WithGroup(name), h.override}
}
