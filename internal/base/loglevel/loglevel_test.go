package loglevel

import (
	"io"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"
)

func TestOverride(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var o Override
		var configured slog.LevelVar
		log := o.Wrap(slog.New(slog.NewTextHandler(io.Discard, &slog.HandlerOptions{Level: &configured}))).With("a", 1).WithGroup("g")
		expect := func(when string, want slog.Level) {
			t.Helper()
			if !log.Enabled(t.Context(), want) || log.Enabled(t.Context(), want-1) {
				t.Errorf("%s: the level is not %v", when, want)
			}
		}
		o.Set(slog.LevelDebug, time.Minute)
		configured.Set(slog.LevelWarn)
		expect("after a reload", slog.LevelDebug)
		o.Set(slog.LevelInfo, time.Hour)
		time.Sleep(59 * time.Minute)
		expect("after a second call", slog.LevelInfo)
		time.Sleep(time.Minute)
		expect("at the end", slog.LevelWarn)
		o.Set(slog.LevelError, time.Hour)
		expect("with a less detailed override", slog.LevelWarn)
		o.Set(slog.LevelDebug, time.Hour)
		o.Clear()
		expect("after Clear", slog.LevelWarn)
	})
}
