// Report reads the output of "go test -json". It prints the result of each package, the output of
// the tests that did not pass, and the slowest tests. With -v, it prints all output.
//
// It exits with status 1 if a test failed or was skipped.
package main

import (
	"bufio"
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"time"
)

const (
	module       = "github.com/rocketmqtt/rocketmqtt/"
	slowestShown = 20
)

func main() {
	verbose := flag.Bool("v", false, "print the output of all tests")
	flag.Parse()
	if !summarize(os.Stdin, os.Stdout, *verbose) {
		os.Exit(1)
	}
}

// event is a line of input; see "go doc test2json".
type event struct {
	Time                          time.Time
	Action, Package, Test, Output string
}

type test struct {
	name     string
	start    time.Time
	duration time.Duration
	output   strings.Builder
}

type report struct {
	out      io.Writer
	verbose  bool
	running  map[string]*test // by package and name
	finished []*test          // without subtests
	failed   []string
}

// summarize writes the report, and reports whether all tests passed.
func summarize(in io.Reader, out io.Writer, verbose bool) bool {
	r := &report{out: out, verbose: verbose, running: map[string]*test{}}
	lines := bufio.NewReader(in)
	for {
		line, err := lines.ReadBytes('\n')
		var e event
		switch {
		case json.Unmarshal(line, &e) != nil:
			r.printf("%s", line)
		case e.Test == "":
			r.addPackageEvent(e)
		default:
			r.addTestEvent(e)
		}
		if err != nil {
			break
		}
	}
	r.printUnfinished("")
	slices.SortStableFunc(r.finished, func(a, b *test) int { return cmp.Compare(b.duration, a.duration) })
	r.printf("\nThe slowest of %d tests:\n", len(r.finished))
	for _, t := range r.finished[:min(slowestShown, len(r.finished))] {
		r.printf("%7.1f s  %s\n", t.duration.Seconds(), t.name)
	}
	if len(r.failed) > 0 {
		r.printf("\nFailed:\n  %s\n", strings.Join(r.failed, "\n  "))
	}
	return len(r.failed) == 0
}

func (r *report) addPackageEvent(e event) {
	name := strings.TrimPrefix(e.Package, module)
	if e.Action == "fail" {
		r.printUnfinished(name + " ")
		r.failed = append(r.failed, name)
	}
	if e.Output != "PASS\n" && !strings.HasSuffix(e.Output, "[no test files]\n") {
		r.printf("%s", e.Output)
	}
}

func (r *report) addTestEvent(e event) {
	name := strings.TrimPrefix(e.Package, module) + " " + e.Test
	if e.Action == "run" {
		r.running[name] = &test{name: name, start: e.Time}
	}
	t := r.running[name]
	if t == nil || (r.verbose && e.Action == "output") {
		r.printf("%s", e.Output)
		return
	}
	switch e.Action {
	case "cont": // the time that a parallel test waits for its turn does not count
		t.start = e.Time
	case "output":
		if !strings.HasPrefix(e.Output, "=== ") && !strings.HasPrefix(e.Output, "--- FAIL") {
			t.output.WriteString(e.Output)
		}
	case "pass", "fail", "skip":
		delete(r.running, name)
		if e.Action != "pass" {
			r.printf("--- FAIL: %s\n%s", name, &t.output)
			r.failed = append(r.failed, name)
		}
		// The event's own Elapsed field would leave out the parallel subtests.
		if !strings.Contains(e.Test, "/") {
			r.finished = append(r.finished, &test{name: name, duration: e.Time.Sub(t.start)})
		}
	}
}

// printUnfinished prints the output of the tests that a panic or a timeout has interrupted.
func (r *report) printUnfinished(prefix string) {
	for _, name := range slices.Sorted(maps.Keys(r.running)) {
		if t := r.running[name]; strings.HasPrefix(name, prefix) && t.output.Len() > 0 {
			r.printf("--- FAIL: %s (unfinished)\n%s", name, &t.output)
			delete(r.running, name)
		}
	}
}

func (r *report) printf(format string, args ...any) {
	_, _ = fmt.Fprintf(r.out, format, args...) // there is nowhere left to report a write error
}
