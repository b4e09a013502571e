package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// results holds the two parts of RESULTS.md. A part is empty if none of its scenarios ran.
type results struct {
	brokers, onRocketMQ string
	charts              map[string][]byte // charts of the standalone part, by file name
}

// write writes the results to the named file, or to standard output if name is "-". It replaces the
// whole file, so that all of its figures come from one run of one build.
func (r results) write(name string) error {
	if r.brokers == "" && r.onRocketMQ == "" {
		return errors.New("nothing was measured: no scenario matches -run, or all matching scenarios were skipped")
	}
	if name == "-" {
		_, err := fmt.Print(r)
		return err
	}
	if err := writeCharts(filepath.Join(filepath.Dir(name), chartsDir), r.charts); err != nil {
		return err
	}
	return os.WriteFile(name, []byte(r.String()), 0o644)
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

// String joins the two parts.
func (r results) String() string {
	if r.brokers != "" && r.onRocketMQ != "" {
		return r.brokers + "\n" + r.onRocketMQ
	}
	return r.brokers + r.onRocketMQ
}
