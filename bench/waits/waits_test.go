//go:build long

package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Every operation stores something, so a figure below 1 means that the delay had no effect.
func TestEveryOperationWaits(t *testing.T) {
	dir, out := t.TempDir(), filepath.Join(t.TempDir(), "WAITS.md")
	testutil.Must(t, run(options{targets: allTargets, delay: 5 * time.Millisecond, out: out, dir: dir, module: ".."}))
	report, err := os.ReadFile(out)
	testutil.Must(t, err)
	for _, op := range operations() {
		row := regexp.MustCompile(`\| ` + regexp.QuoteMeta(op.name) + ` \| ([\d.]+) \| ([\d.]+) \|`).FindSubmatch(report)
		if row == nil {
			t.Fatalf("no row %q in:\n%s", op.name, report)
		}
		for _, cell := range row[1:] {
			if waits, err := strconv.ParseFloat(string(cell), 64); err != nil || waits < 1 {
				t.Errorf("%s: %s waits", op.name, cell)
			}
		}
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}
