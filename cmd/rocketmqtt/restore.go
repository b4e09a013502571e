package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fsutil"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/store/backup"
)

type restoreCommand struct {
	source
	File       string `arg:"" help:"Archive to read, or - for standard input. It may be compressed with gzip."`
	VerifyOnly bool   `xor:"mode" aliases:"verify" help:"Only check that the archive is intact and can be restored."`
	Force      bool   `xor:"mode" help:"Restore into a directory that is not empty. Its files are kept in a subdirectory."`
	Quiet      bool   `short:"q" help:"Print only warnings and errors."`
}

// Help returns the text that is printed after the usage line.
func (*restoreCommand) Help() string {
	return "The broker must be stopped. Nothing changes unless the whole archive is valid. " +
		"The directory's later deletions, password changes and bans are kept. " +
		"Example: rocketmqtt restore /mnt/backups/mqtt.tar --conf /etc/rocketmqtt"
}

func (c *restoreCommand) run(_, stderr io.Writer) (code int) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal ends a process that is blocked on its input
	if !c.VerifyOnly {
		if err := c.selectBroker(toFill, stderr); err != nil {
			return reportError(stderr, err)
		}
	}
	meter := newArchiveMeter(stderr, c.Quiet)
	err := c.read(ctx, meter, stderr)
	meter.clear()
	if errors.Is(err, backup.ErrNotEmpty) {
		err = fmt.Errorf("%w\nchoose another directory with --data-dir, or pass --force to move its files to a subdirectory", err)
	}
	return reportError(stderr, err)
}

func (c *restoreCommand) read(ctx context.Context, meter *archiveMeter, stderr io.Writer) (err error) {
	in := os.Stdin
	if c.File != "-" {
		in, err = os.Open(c.File)
		if err != nil {
			return err
		}
		defer in.Close() //nolint:errcheck // read-only
	}
	if isTerminalFile(in) {
		return usageError("refusing to read an archive from a terminal; name a file or redirect the input")
	}
	r, err := backup.NewReader(interruptibleReader{ctx, in})
	if err != nil {
		return err
	}
	meter.follow(r)
	if c.VerifyOnly {
		return verifyArchive(r, meter, stderr)
	}
	return c.restore(r, meter, stderr)
}

func verifyArchive(r *backup.Reader, meter *archiveMeter, stderr io.Writer) error {
	r.Lists = node.StoppedLists()
	err := r.Rehearse(node.ScratchDir(&config.Config{}))
	meter.clear()
	switch {
	case errors.Is(err, backup.ErrNotRehearsed):
		printError(stderr, fmt.Errorf("warning: %w\nto check that too, set TMPDIR (TMP on Windows) to a directory with free space", err))
		return nil
	case err == nil:
		summarizeArchive(meter, "verified", r)
	}
	return err
}

func summarizeArchive(meter *archiveMeter, verb string, r *backup.Reader) {
	meter.printSummary(verb, &r.Manifest)
	if r.LostRecords > 0 {
		_, _ = fmt.Fprintf(meter.w, "records of the log that were damaged before the backup: %d\n", r.LostRecords)
	}
}

func (c *restoreCommand) restore(r *backup.Reader, meter *archiveMeter, stderr io.Writer) error {
	cfg, _, err := c.load()
	if err != nil {
		return usageError("%w", err)
	}
	if cfg.Store.Type == config.StoreRocketMQ {
		return usageError("a backup restores a standalone broker, but this configuration uses RocketMQ; " +
			"restore it without NAMESRV_ADDR, and then move the data with rocketmqtt export and rocketmqtt import")
	}
	if !cfg.Store.Persistence {
		return usageError("a broker with persistence=false does not read its data directory; enable persistence first")
	}
	dir := fsutil.Abs(cfg.Store.DataDir)
	if err := c.prepareDataDir(dir); err != nil {
		return err
	}
	replaced, lists, err := node.Restore(r, dir, c.Force, time.Now)
	if err != nil {
		return c.adviseOnDataDir(err, cfg)
	}
	meter.clear()
	summarizeArchive(meter, "restored", r)
	printLocations(meter.w, cfg, "-")
	if replaced != "" {
		_, _ = fmt.Fprintf(meter.w, "its previous files are in %s; delete them when you no longer need them\n", replaced)
	}
	for i := range lists {
		reportRestoredList(meter.w, stderr, &lists[i], dir)
	}
	return nil
}

// interruptibleReader fails once ctx is done.
type interruptibleReader struct {
	ctx context.Context
	r   io.Reader
}

// Read implements io.Reader.
func (i interruptibleReader) Read(p []byte) (int, error) {
	if i.ctx.Err() != nil {
		return 0, errInterrupted
	}
	return i.r.Read(p)
}
