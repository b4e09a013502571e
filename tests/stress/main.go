// Stress repeats the tests that a change touches, to find those that fail only sometimes. It runs
// them on more threads than there are cores, so that the kernel interrupts goroutines at points
// where Go's scheduler would not.
//
//	go run ./tests/stress [flags] [file or directory...]
//
// Without arguments, it takes the files that differ from the commit -base. It exits with status 1
// if a test failed.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime"
	"strings"
	"syscall"
	"time"
)

// threadsPerCore gives four threads on two cores. That made a known flaky test fail about once in
// 50 runs.
const threadsPerCore = 2

type options struct {
	root       string // of the module
	base       string
	paths      []string
	buildFlags []string
	limit      time.Duration
	runs       int
}

func main() {
	o := options{root: "."}
	flag.StringVar(&o.base, "base", "", "the commit before the change (default: the upstream branch, or else HEAD~1)")
	flag.DurationVar(&o.limit, "time", 5*time.Minute, "the time limit, which includes compilation")
	flag.IntVar(&o.runs, "runs", 200, "stop repeating a test after this many runs")
	buildFlags := flag.String("build", "", "flags for the go command, such as -race or -tags=slow")
	flag.Parse()
	o.paths, o.buildFlags = flag.Args(), strings.Fields(*buildFlags)

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := stress(ctx, o, os.Stdout)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "stress:", err)
		os.Exit(1)
	}
}

func stress(ctx context.Context, o options, out io.Writer) (err error) {
	ctx, cancel := context.WithTimeout(ctx, o.limit)
	defer cancel()
	printf := func(format string, args ...any) {
		_, _ = fmt.Fprintf(out, format, args...) // there is nowhere left to report a write error
	}

	if len(o.paths) == 0 {
		var base string
		o.paths, base, err = changedFiles(ctx, o.root, o.base)
		if err != nil {
			return err
		}
		printf("Files that differ from %s: %d\n", base, len(o.paths))
	} else if err := checkPaths(o.root, o.paths); err != nil {
		return err
	}
	tests, excluded, err := selectTests(ctx, o)
	if err != nil {
		return err
	}
	if len(excluded) > 0 {
		printf("Left out for their build tags, which TESTFLAGS=-tags=... adds: %s\n", abbreviate(excluded))
	}
	if len(tests) == 0 {
		printf("There are no tests to repeat.\n")
		return nil
	}

	// The tests that the time limit interrupts cannot remove their temporary files.
	scratch, err := os.MkdirTemp("", "s")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(scratch)) }()
	if err := os.Chmod(scratch, 0o711); err != nil { //nolint:gosec // a test may switch to another user
		return err
	}

	r := &runner{options: o, scratch: scratch, threads: threadsPerCore * max(runtime.NumCPU(), 2), printf: printf, tests: tests}
	printf("Repeating %d tests up to %d times on %d threads, for at most %v\n", len(tests), o.runs, r.threads, o.limit)
	r.run(ctx)
	return r.summarize()
}

// abbreviate joins the first few names.
func abbreviate(names []string) string {
	const shown = 10
	if len(names) <= shown {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s, and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
}
