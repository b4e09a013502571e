//go:build long

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Every scenario completes on every broker that supports it, and leaves no files behind.
func TestScenarios(t *testing.T) {
	dir, out := t.TempDir(), filepath.Join(t.TempDir(), "FLEET.md")
	testutil.Must(t,
		run(options{targets: strings.Join(allTargets, ","), out: out, dir: dir, module: "..", divide: 200, duration: time.Second}))
	b, err := os.ReadFile(out)
	testutil.Must(t, err)
	sections := strings.Split(string(b), "\n## ")[1:]
	for i, s := range scenarios() {
		for _, target := range s.targets {
			if rows := strings.Count(sections[i], "\n| "+target+" | "); rows < len(s.sizes) {
				t.Errorf("%s has %d rows for %s:\n%s", s.name, rows, target, sections[i])
			}
		}
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}
