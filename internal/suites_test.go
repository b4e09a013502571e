//go:build !race

package internal_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func readFile(t *testing.T, path ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", filepath.Join(path...)))
	testutil.Must(t, err)
	return string(text)
}

// Every test in the table of guarantees exists and is part of "make test-all".
func TestGuaranteesAreInMakeTestAll(t *testing.T) {
	_, table, _ := strings.Cut(readFile(t, "docs/design/testing.md"), "| Guarantee |")
	table, _, _ = strings.Cut(table, "\n\n")
	cells := regexp.MustCompile("`([a-z0-9/]+)` (Test[\\w, ]+)").FindAllStringSubmatch(table, -1)
	if len(cells) == 0 {
		t.Fatal("docs/design/testing.md has no table of guarantees")
	}
	for _, cell := range cells {
		dir, source := cell[1], ""
		files, err := filepath.Glob(filepath.Join("..", dir, "*_test.go"))
		testutil.Must(t, err)
		for _, file := range files {
			if text := readFile(t, dir, filepath.Base(file)); !strings.HasPrefix(text, "//go:build long") {
				source += text
			}
		}
		for name := range strings.SplitSeq(strings.TrimSpace(cell[2]), ", ") {
			if !strings.Contains(source, "\nfunc "+name+"(") {
				t.Errorf("%s has no %s without the tag long", dir, name)
			}
		}
	}
}

// The nightly workflow runs every area of "make test-long".
func TestWorkflowHasEveryArea(t *testing.T) {
	areas := regexp.MustCompile(`long_areas=\((.*)\)`).FindStringSubmatch(readFile(t, "tests", "run"))
	if areas == nil {
		t.Fatal("tests/run lists no areas")
	}
	want := "area: [" + strings.ReplaceAll(areas[1], " ", ", ") + "]"
	if !strings.Contains(readFile(t, ".github", "workflows", "ci.yml"), want) {
		t.Errorf("the workflow does not have %q", want)
	}
}

// The workflow must not cancel .ci/run before one of its steps can time out and name itself.
func TestWorkflowAllowsForEveryStep(t *testing.T) {
	sum := func(pattern, text string, matches int) (minutes int) {
		for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, matches) {
			n, err := strconv.Atoi(m[1])
			testutil.Must(t, err)
			minutes += n
		}
		return minutes
	}
	steps := sum(`step "[^"]+" (\d+)m `, readFile(t, ".ci", "run"), -1)
	job := sum(`timeout-minutes: (\d+)`, readFile(t, ".github", "workflows", "ci.yml"), 1)
	if steps == 0 || job <= steps {
		t.Errorf("the steps may take %d minutes, and the job %d", steps, job)
	}
}
