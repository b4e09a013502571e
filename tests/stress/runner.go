package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	// batchTime is how long one process repeats a quick test. It is long enough to make the cost of
	// starting the process small, and short enough to give every test a turn.
	batchTime = 200 * time.Millisecond
	// changedShare is how many times more time a test gets if its own file has changed.
	changedShare = 4
	// headStart is how long such a test runs before any other, so that the hundreds of tests in a
	// changed package cannot use up the time with their first runs.
	headStart = 4 * time.Second
	// A batch counts as hung after hangFactor times its expected time, but at least minHangTime.
	// That is longer than testutil.Timeout, so that a test can say what it was waiting for.
	hangFactor  = 10
	minHangTime = 90 * time.Second
)

// binary is the test binary of a package, which is built when it is first needed.
type binary struct {
	pkg  *goPackage
	once sync.Once
	path string
	err  error
}

// A test's counters are guarded by runner.mu.
type test struct {
	*binary
	name    string
	changed bool // its own file has changed

	runs            int
	spent           time.Duration
	running, failed bool
}

func (t *test) String() string { return t.pkg.ImportPath + " " + t.name }

// runner shares the time equally among the tests, so a slow test gets fewer runs than a quick one
// and cannot starve it.
type runner struct {
	options
	scratch string
	threads int
	printf  func(format string, args ...any)

	mu    sync.Mutex
	tests []*test
}

// run returns when every test has failed or had all of its runs, or when ctx is done.
func (r *runner) run(ctx context.Context) {
	var workers sync.WaitGroup
	for range runtime.NumCPU() {
		workers.Go(func() {
			for ctx.Err() == nil {
				t, count := r.next()
				if t == nil {
					return
				}
				r.repeat(ctx, t, count)
			}
		})
	}
	workers.Wait()
}

// next reserves the test that has had the least of its share, and returns the size of its next
// batch. It returns nil if no test is left.
func (r *runner) next() (next *test, count int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, t := range r.tests {
		if !t.running && !t.failed && t.runs < r.runs && (next == nil || t.used() < next.used()) {
			next = t
		}
	}
	if next == nil {
		return nil, 0
	}

	next.running = true
	if next.runs == 0 {
		return next, 1
	}
	return next, min(max(int(batchTime/next.mean()), 1), r.runs-next.runs)
}

func (t *test) used() time.Duration {
	if t.changed {
		return (t.spent - headStart) / changedShare
	}
	return t.spent
}

func (t *test) mean() time.Duration { return max(t.spent/time.Duration(max(t.runs, 1)), 1) }

// repeat runs one batch, and records its result.
func (r *runner) repeat(ctx context.Context, t *test, count int) {
	t.once.Do(func() { t.path, t.err = r.build(ctx, t.pkg) })
	began := time.Now()
	out, err := []byte(nil), t.err
	if err == nil {
		out, err = r.command(ctx, t, count).CombinedOutput()
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	t.running = false
	switch {
	case err == nil:
		t.runs += count
		t.spent += time.Since(began)
	case ctx.Err() != nil: // the time limit has ended the process
	case t.err != nil:
		r.failPackageLocked(t.binary)
	default:
		t.failed = true
		r.printf("--- FAIL: %v, after %d runs that passed: %v\n%s\n", t, t.runs, err, out)
		r.printf("To repeat it: go test %s -run '^%s$' -cpu %d -count %d -failfast\n\n",
			strings.Join(append(slices.Clone(r.buildFlags), t.pkg.ImportPath), " "), t.name, r.threads, r.runs)
	}
}

// failPackageLocked reports a package that does not compile, but only once.
func (r *runner) failPackageLocked(b *binary) {
	reported := false
	for _, t := range r.tests {
		if t.binary == b {
			reported = reported || t.failed
			t.failed = true
		}
	}
	if !reported {
		r.printf("--- FAIL: %v\n", b.err)
	}
}

func (r *runner) build(ctx context.Context, p *goPackage) (path string, err error) {
	dir, err := os.MkdirTemp(r.scratch, "")
	if err != nil {
		return "", err
	}
	path = filepath.Join(dir, "test")
	// Leaving out the debug information halves the time of the linker.
	args := slices.Concat([]string{"go", "test", "-c", "-vet=off", "-ldflags=-w", "-o", path}, r.buildFlags, []string{p.ImportPath})
	_, err = output(ctx, r.root, args...)
	return path, err
}

func (r *runner) command(ctx context.Context, t *test, count int) *exec.Cmd {
	timeout := max(minHangTime, hangFactor*time.Duration(count)*t.mean())
	if t.runs == 0 {
		timeout = 0 // the duration is not known yet, and summarize names a test that never ended
	}
	cmd := exec.CommandContext(ctx, t.path, "-test.run=^"+t.name+"$", "-test.count="+strconv.Itoa(count),
		"-test.failfast", "-test.timeout="+timeout.String())
	cmd.Dir = t.pkg.Dir
	// Unlike -test.cpu, the variable also applies to the brokers that the test starts.
	cmd.Env = append(cmd.Environ(), "GOMAXPROCS="+strconv.Itoa(r.threads), "TMPDIR="+r.scratch)
	cmd.WaitDelay = time.Second // a child of a killed test may keep the pipe open
	return cmd
}

// summarize prints how often the tests have run. It returns an error if a test has failed, or if
// the time was too short to say anything about a changed test.
func (r *runner) summarize() error {
	var failed, untried []string
	var counts []int
	total, inconclusive := 0, false
	for _, t := range r.tests {
		total += t.runs
		switch {
		case t.failed:
			failed = append(failed, t.String())
		case t.runs == 0:
			untried = append(untried, t.String())
			inconclusive = inconclusive || t.changed
		default:
			counts = append(counts, t.runs)
		}
	}

	if len(counts) > 0 {
		slices.Sort(counts)
		r.printf("%d runs passed. Runs per test: at least %d, median %d.\n", total, counts[0], counts[len(counts)/2])
	}
	if len(untried) > 0 {
		r.printf("Not one run ended in time: %s\n", abbreviate(untried))
	}
	switch {
	case len(failed) > 0:
		return fmt.Errorf("these tests failed: %s", abbreviate(failed))
	case inconclusive || total == 0:
		return errors.New("a test hangs, or the time limit is too short; raise STRESSTIME, or select fewer FILES")
	}
	return nil
}
