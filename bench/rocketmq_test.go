//go:build long

package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
)

// TestRocketMQ runs the command against a real RocketMQ. Every row must be present, and no
// message may be lost. The test does not check speed, because the machine may be busy.
func TestRocketMQ(t *testing.T) {
	rocketmqtest.Need(t, rocketmq.Version)
	dir := t.TempDir()
	out := filepath.Join(t.TempDir(), "RESULTS.md")
	o := options{
		quick: true, rounds: 2, measure: 200 * time.Millisecond, budget: 5 * time.Minute, filter: "rocketmq-",
		out: out, dir: dir, module: ".",
	}
	if err := compare(o); err != nil {
		t.Fatal(err)
	}
	b, err := os.ReadFile(out)
	if err != nil {
		t.Fatal(err)
	}
	text := string(b)
	for _, c := range comparisons() {
		_, after, _ := strings.Cut(text, "\n## "+c.title+"\n")
		part, _, _ := strings.Cut(after, "\n## ")
		for _, s := range c.senders {
			row := regexp.MustCompile(`(?m)^\| ` + s.name + ` \| [\d.,]*[1-9][\d.,]* \(`)
			if !row.MatchString(part) {
				t.Errorf("%s: no row with a result for %s:\n%s", c.name, s.name, part)
			}
		}
	}
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, "- Faults of "+peer.Ours) && regexp.MustCompile(`lost|duplicated|out of order|invalid`).MatchString(line) {
			t.Errorf("faults: %s", line)
		}
	}
	left, err := os.ReadDir(dir)
	if err != nil || len(left) > 0 {
		t.Errorf("left behind: %v %v", left, err)
	}
}
