package main

import (
	"errors"
	"io"
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/cores"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/systemd"
)

type serveCommand struct {
	source
}

// stopMargin is the extra time that systemd is asked to allow for shutdown, beyond drainTime and
// stopTimeout.
const stopMargin = 5 * time.Second

func (s *serveCommand) run(_, stderr io.Writer) (code int) {
	cfg, report, err := s.load()
	if err != nil {
		for _, w := range report.Warnings {
			printError(stderr, errors.New("warning: "+w))
		}
		printError(stderr, err)
		return exitUsage
	}
	var level slog.LevelVar
	level.Set(cfg.Log.Level)
	out := newLogWriter(stderr, func(lost int64) {
		newLogger(stderr, cfg, &level).Warn("dropped log lines because the log's reader was blocked or gone", "lines", lost)
	})
	log := newLogger(out, cfg, &level)
	for _, w := range report.Warnings {
		log.Warn("configuration: " + w)
	}
	if len(report.Ignored) > 0 {
		log.Info("ignoring Java proxy keys that have no effect: " + strings.Join(report.Ignored, "; "))
	}
	log.Info("starting", "version", version())

	service := systemd.New(os.Getenv, log)
	reload := make(chan *config.Config, 1)
	stopping := func() { service.Stopping(cfg.Shutdown.DrainTime + cfg.Shutdown.Timeout + stopMargin) }
	ctx, done := untilSignal(log, stopping, func() { s.reload(log, &level, service, reload) })
	defer done()
	cores.AddSpareProcs()
	go releaseMemory(ctx)
	err = node.Run(ctx, cfg, log, node.Control{
		Reload: reload, LogDropped: out.dropped.Load, Settings: report.Values,
		Ready:    func(*node.Node) { service.Ready() },
		Watchdog: service.PingWatchdog, WatchdogInterval: service.WatchdogTimeout / 2,
	})
	if err != nil {
		log.Error("failed", "error", err)
		return exitFailed
	}
	log.Info("stopped")
	return exitOK
}

// reload reloads the configuration and passes it to the node. An invalid configuration is logged
// and ignored.
func (s *serveCommand) reload(log *slog.Logger, level *slog.LevelVar, service *systemd.Service, to chan<- *config.Config) {
	next, _, err := s.load()
	if err != nil {
		log.Warn("configuration is invalid and was not reloaded; keeping the previous version",
			"err", strings.ReplaceAll(err.Error(), "\n", " "))
		return
	}
	level.Set(next.Log.Level)
	service.Reloading()
	select {
	case to <- next:
	default: // the node is still starting and has not picked up the previous reload
		log.Info("a configuration reload is already pending")
	}
}

func newLogger(w io.Writer, cfg *config.Config, level *slog.LevelVar) *slog.Logger {
	o := &slog.HandlerOptions{Level: level}
	var h slog.Handler = slog.NewTextHandler(w, o)
	if cfg.Log.Format == config.LogJSON {
		h = slog.NewJSONHandler(w, o)
	}
	if cfg.Cluster.LocalAddress != "" {
		h = h.WithAttrs([]slog.Attr{slog.String("node", cfg.Cluster.LocalAddress)})
	}
	return slog.New(h)
}
