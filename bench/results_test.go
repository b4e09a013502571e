package main

import (
	"bytes"
	"encoding/csv"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
)

// A checkpoint leaves a report and its raw figures on disk, even if the run never finishes.
func TestCheckpoint(t *testing.T) {
	const rival = "other, with a comma"
	s, part := lightScenario(200), newTable([]peer.Kind{peer.Node(), {Name: rival}})
	part.machine = &machine{}
	part.scenario(s)
	for round := 1; round <= 2; round++ {
		part.add(s, part.kinds[0], &outcome{round: round, value: 4000, wakeups: 2})
		part.add(s, part.kinds[1], &outcome{round: round, value: 1000, wakeups: 6, stolen: 0.05})
	}
	dir := t.TempDir()
	r := results{options: options{out: filepath.Join(dir, "RESULTS.md")}, parts: []*table{part}}
	r.checkpoint()

	page, pageErr := os.ReadFile(r.options.out)
	raw, rawErr := os.ReadFile(filepath.Join(dir, "results.csv"))
	records, err := csv.NewReader(bytes.NewReader(raw)).ReadAll()
	if err := errors.Join(pageErr, rawErr, err); err != nil || len(records) != 5 {
		t.Fatal(records, err)
	}
	for _, want := range []string{
		"Incomplete run",
		"| CPU µs/message | 4,000 | 1,000 (" + rival + ") | 0.25 (behind) |",
		"| wake-ups/message | 2.00 | 6.00 (" + rival + ") | 3.00 (ahead) |",
		"| 1,000 (1,000 to 1,000) | 0.25 (behind) | 6.00 (6.00 to 6.00) | 3.00 (ahead) |",
	} {
		if !strings.Contains(string(page), want) {
			t.Errorf("missing %q in:\n%s", want, page)
		}
	}
	for column, want := range map[string]string{
		"broker": rival, "round": "2", "result": "1000", "wakeups": "6", "stolen_share": "0.05", "ack_p99_us": "",
	} {
		if got := records[4][slices.Index(records[0], column)]; got != want {
			t.Errorf("%s: got %q, want %q", column, got, want)
		}
	}
}
