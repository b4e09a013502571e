package main

import (
	"io"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/cores"
	"github.com/rocketmqtt/rocketmqtt/internal/base/logerr"
	"github.com/rocketmqtt/rocketmqtt/internal/base/memory"
	"github.com/rocketmqtt/rocketmqtt/internal/base/version"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/systemd"
)

type serveCommand struct {
	source
	brokerFlags
	Daemon      bool `short:"d" help:"Run in the background. The command returns when the broker is ready or has failed to start."`
	TestConfig  bool `help:"Exit after loading the configuration, as mosquitto does. The command check shows more."`
	RebuildView bool `help:"Rebuild a damaged view (the database of sessions and retained messages) from the log, even if that loses the sessions and messages from deleted segments."`
	Repair      bool `help:"Verify the data directory, keep every intact record and give up damaged ones. May repeat messages."`
}

// stopMargin is the extra time that systemd is asked to allow for shutdown, beyond drainTime and
// stopTimeout.
const stopMargin = 5 * time.Second

func (s *serveCommand) run(stdout, stderr io.Writer) (code int) {
	s.locateForServing()
	switch {
	case s.TestConfig:
		return s.testConfig(stdout, stderr)
	case !s.Daemon:
		return s.serve(stdout, stderr, func() {})
	case os.Getenv(daemonVariable) == "":
		return startDaemon(stderr)
	}
	out := startupOutput{os.NewFile(daemonPipe, "startup")}
	return s.serve(stdout, out, out.ready)
}

// serve runs the broker, and calls ready once when clients can connect.
func (s *serveCommand) serve(stdout, stderr io.Writer, ready func()) (code int) {
	l, err := s.loadAndDropRoot()
	if err != nil {
		printWarnings(stderr, l.report)
		printError(stderr, s.adviseOnPrivateFiles(err))
		return exitUsage
	}
	cfg, report := l.cfg, l.report
	logs := newLogging(cfg, stdout, stderr)
	log := logs.log
	logs.warnOfConfiguration(report.Warnings)
	if len(report.Overridden) > 0 {
		log.Info("some settings are overridden", "settings", strings.Join(report.Overridden, "; "))
	}
	if len(report.Ignored) > 0 {
		log.Info("ignoring keys that have no effect: " + strings.Join(report.Ignored, "; "))
	}
	log.Info("starting", "version", version.String())
	who, hint := cfg.DescribeAccess()
	log.Info("access", "who", who, "hint", hint)

	service := systemd.New(os.Getenv, log)
	s.isServing = true
	reload := make(chan *config.Config, 1)
	stopping := func() { service.Stopping(logs.cfg.Shutdown.DrainTime + logs.cfg.Shutdown.Timeout + stopMargin) }
	var invalid atomic.Pointer[error] // the result of the last reload
	ctx, done := untilSignal(log, stopping, func() { invalid.Store(new(s.reload(logs, service, reload))) })
	defer done()
	defer announce(func() announcement { return s.announcement(cfg) })()
	pid := pidFile{cfg.Process.PIDFile, log}
	pid.writeIfMissing()
	defer pid.remove()
	cores.AddSpareProcs(ctx)
	limitHeap(cfg.MemoryBudget().Heap)
	go paceCollector(ctx)
	go releaseMemory(ctx)
	var first sync.Once
	var current atomic.Pointer[node.Node] // the node is replaced after a failure of its store
	err = s.runNode(ctx, cfg, log, node.Control{
		Reload: reload, ReloadError: &invalid, LogDropped: logs.writer.dropped.Load, Memory: memory.Process,
		AwaitAddresses: true, AwaitDisk: true,
		Ready: func(n *node.Node) {
			current.Store(n)
			first.Do(func() {
				memory.ReleaseExecutable()
				pid.write()
				ready()
				go logs.output.topic.run(ctx.Done(), func(severity string, line []byte) { current.Load().PublishLog(severity, line) })
			})
			service.Ready()
		},
		Watchdog: service.PingWatchdog, WatchdogInterval: service.WatchdogTimeout / 2, Busy: service.ExtendStartup,
	})
	if err != nil {
		err = s.adviseOnDataDir(l.adviseOnLocation(err), cfg)
		log.Error("failed", "error", err)
		if !slices.Contains(cfg.Log.Destinations, config.LogToStderr) {
			printError(stderr, err)
		}
		return exitFailed
	}
	log.Info("stopped")
	return exitOK
}

func (s *serveCommand) loadAndDropRoot() (loaded, error) {
	l, err := s.loadWith(s.brokerFlags)
	if err != nil {
		return l, err
	}
	if err := l.checkWorkDir(); err != nil {
		return l, err
	}
	if s.service != nil && l.cfg.Process.User == "" {
		// As root, the broker would leave files that the service cannot open.
		if info, err := os.Stat(s.storeMarker()); err == nil && !isOwnedByRoot(info) {
			l.cfg.Process.User = s.service.User
		}
	}
	// The options contain the translation, so a mosquitto.conf that only root can read is fine.
	warning, err := dropRoot(l.cfg, l.needsUnaskedStore(), func() error { _, _, err := node.LoadConfig(l.options); return err })
	if warning != "" {
		l.report.Warnings = append(l.report.Warnings, strings.ReplaceAll(warning, "\n", " "))
	}
	return l, l.adviseOnLocation(err)
}

// reload reloads the configuration and passes it to the node. An invalid configuration is logged
// and ignored, and its error is returned. The log file is reopened in either case, because it may
// have been rotated.
func (s *serveCommand) reload(logs *logging, service *systemd.Service, to chan *config.Config) error {
	next, err := s.loadWith(s.brokerFlags)
	if err != nil {
		logs.apply(logs.cfg)
		logs.log.Warn("configuration is invalid and was not reloaded; keeping the previous version",
			"err", strings.ReplaceAll(err.Error(), "\n", " "))
		return err
	}
	logs.apply(next.cfg)
	logs.warnOfConfiguration(next.report.Warnings)
	service.Reloading()
	select {
	case <-to: // the node has not picked up the previous reload, which this one supersedes
	default:
	}
	to <- next.cfg
	return nil
}

// logging is the log of a running broker, with the parts that a reload can change.
type logging struct {
	log    *slog.Logger
	cfg    *config.Config // the last one that was applied
	level  slog.LevelVar
	output logOutput
	writer *logWriter

	warnings []string // about the configuration that was loaded last
}

func newLogging(cfg *config.Config, stdout, stderr io.Writer) *logging {
	l := &logging{output: logOutput{stdout: stdout, stderr: stderr, topic: newTopicLog()}}
	l.writer = newLogWriter(&l.output, func(lost int64) {
		newLogger(&l.output, cfg, &l.level).Warn("dropped log lines because the log's reader was blocked or gone", "lines", lost)
	})
	l.log = newLogger(l.writer, cfg, &l.level)
	l.apply(cfg)
	return l
}

// apply sets the level, and opens or reopens the destinations.
func (l *logging) apply(cfg *config.Config) {
	l.cfg = cfg
	l.level.Set(cfg.Log.Level)
	if err := l.output.open(cfg); err != nil {
		l.log.Error("failed to open a log destination; logging to standard error instead", "err", err)
	}
}

// warnOfConfiguration logs the warnings that the previous configuration did not have. Log rotation
// reloads the configuration every day, and would otherwise repeat them.
func (l *logging) warnOfConfiguration(warnings []string) {
	for _, w := range warnings {
		if !slices.Contains(l.warnings, w) {
			l.log.Warn("configuration: " + w)
		}
	}
	l.warnings = warnings
}

func newLogger(w io.Writer, cfg *config.Config, level *slog.LevelVar) *slog.Logger {
	o := &slog.HandlerOptions{Level: level}
	if !cfg.Log.Timestamp {
		o.ReplaceAttr = func(groups []string, a slog.Attr) slog.Attr {
			if a.Key == slog.TimeKey && len(groups) == 0 {
				return slog.Attr{}
			}
			return a
		}
	}
	var h slog.Handler = slog.NewTextHandler(w, o)
	if cfg.Log.Format == config.LogJSON {
		h = slog.NewJSONHandler(w, o)
	}
	if cfg.Cluster.LocalAddress != "" {
		h = h.WithAttrs([]slog.Attr{slog.String("node", cfg.Cluster.LocalAddress)})
	}
	return logerr.Wrap(slog.New(h))
}
