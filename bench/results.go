package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
)

// results holds the parts of RESULTS.md that have begun: standalone, on RocketMQ, or both.
type results struct {
	options options
	parts   []*table
}

// checkpoint saves the results so far, so that a crash does not lose them.
func (r *results) checkpoint() {
	r.parts[len(r.parts)-1].machine.loadAfter = loadAverage()
	if r.options.out == "-" {
		return
	}
	if err := r.write(); err != nil {
		fmt.Fprintln(os.Stderr, "failed to save the results so far:", err)
	}
	runtime.GC() // or the garbage from the charts could be collected during a measurement
}

// write writes the report, its raw figures and its charts, or prints the report if the output is
// "-". It replaces whole files, so that all of their figures come from one run of one build.
func (r *results) write() error {
	if !slices.ContainsFunc(r.parts, func(t *table) bool { return len(t.scenarios) > 0 }) {
		return errors.New("nothing was measured: no scenario matches -run, or all matching scenarios were skipped")
	}
	name := r.options.out
	if name == "-" {
		_, err := fmt.Print(r.markdown())
		return err
	}
	charts, err := r.parts[0].charts()
	return errors.Join(err, r.writeCSV(), os.WriteFile(name, []byte(r.markdown()), 0o644),
		writeCharts(filepath.Join(filepath.Dir(name), chartsDir), charts))
}

func (r *results) markdown() string {
	var pages []string
	for _, t := range r.parts {
		if t.onRocketMQ {
			pages = append(pages, rocketmqReport(t, r.options))
		} else {
			pages = append(pages, report(t, r.options))
		}
	}
	return strings.Join(pages, "\n")
}

func (r *results) writeCSV() error {
	name := csvName(r.options.out)
	if name == "" {
		return nil
	}
	data, err := encodeCSV(r.parts)
	if err != nil {
		return err
	}
	return os.WriteFile(name, data, 0o644)
}

// writeCharts writes SVG files to dir, creating it if necessary.
func writeCharts(dir string, charts map[string][]byte) error {
	if len(charts) == 0 {
		return nil
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for name, svg := range charts {
		if err := os.WriteFile(filepath.Join(dir, name), svg, 0o644); err != nil {
			return err
		}
	}
	return nil
}
