package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// newModule creates a module with the given files.
func newModule(t *testing.T, files map[string]string) options {
	o := options{root: t.TempDir(), limit: 10 * time.Minute, runs: 20}
	files["go.mod"] = "module m\n"
	for name, text := range files {
		path := filepath.Join(o.root, name)
		testutil.Must(t, os.MkdirAll(filepath.Dir(path), 0o755))
		testutil.Must(t, os.WriteFile(path, []byte(text), 0o644))
	}
	return o
}

func testFile(functions string) string {
	return "package p\n\nimport \"testing\"\n\n" + functions + "\n"
}

func TestSelection(t *testing.T) {
	o := newModule(t, map[string]string{
		"p/p.go":           "package p\n",
		"p/a_test.go":      testFile("func TestA(t *testing.T) {}"),
		"p/b_test.go":      testFile("func TestB(t *testing.T) {}\nfunc FuzzB(f *testing.F) {}"),
		"p/main_test.go":   testFile("func TestMain(m *testing.M) {}"),
		"p/long_test.go":   "//go:build long\n\n" + testFile("func TestLong(t *testing.T) {}"),
		"p/inner/inner.go": "package inner\n",
	})
	for paths, want := range map[string]string{
		"p/b_test.go":                  "TestB FuzzB",
		"p/p.go p/b_test.go":           "TestB FuzzB TestA",
		"p/main_test.go":               "TestA TestB FuzzB",
		"p/testdata/x/sample":          "TestA TestB FuzzB",
		"p":                            "TestA TestB FuzzB",
		"p/long_test.go":               "p/long_test.go",
		"p/README.md p/inner/inner.go": "",
	} {
		o.paths = strings.Fields(paths)
		tests, got, err := selectTests(t.Context(), o)
		testutil.Must(t, err)
		for _, one := range tests {
			got = append(got, one.name)
		}
		if !slices.Equal(got, strings.Fields(want)) {
			t.Errorf("%s selects or excludes %q, want %q", paths, got, want)
		}
	}
}

func TestFindsATestThatFailsOnlySometimes(t *testing.T) {
	o := newModule(t, map[string]string{"a_test.go": `package p

import (
	"os"
	"runtime"
	"testing"
)

func TestSteady(t *testing.T) {
	if runtime.GOMAXPROCS(0) <= runtime.NumCPU() {
		t.Fatal("too few threads")
	}
}

func TestFlaky(t *testing.T) {
	runs, _ := os.ReadFile("runs")
	if len(runs) == 12 {
		t.Fatal("bad luck")
	}
	os.WriteFile("runs", append(runs, 0), 0o644)
}
`})
	o.paths = []string{"a_test.go"}
	var out strings.Builder
	err := stress(t.Context(), o, &out)
	if err == nil || !strings.HasSuffix(err.Error(), "failed: m TestFlaky") {
		t.Errorf("got the error %v, want only TestFlaky to fail", err)
	}
	for _, want := range []string{"bad luck", "-run '^TestFlaky$'", "at least 20"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the output lacks %q:\n%s", want, &out)
		}
	}
}

func TestSlowTestsDoNotStarveQuickOnes(t *testing.T) {
	slow, quick := &test{runs: 1, spent: time.Minute}, &test{runs: 1, spent: batchTime / 10}
	r := &runner{options: options{runs: 200}, tests: []*test{slow, quick}}
	for _, want := range []struct {
		test  *test
		count int
	}{{quick, 10}, {slow, 1}, {nil, 0}} {
		if got, count := r.next(); got != want.test || count != want.count {
			t.Fatalf("got %d runs of %p, want %d of %p", count, got, want.count, want.test)
		}
	}
}

func TestChangedTestsComeFirst(t *testing.T) {
	untried, changed := &test{}, &test{changed: true, runs: 10, spent: headStart / 2}
	r := &runner{options: options{runs: 200}, tests: []*test{untried, changed}}
	if got, _ := r.next(); got != changed {
		t.Error("a test in an unchanged file ran during the head start of a changed one")
	}
}

func TestChangedTestWithoutARunIsAnError(t *testing.T) {
	program := &binary{pkg: &goPackage{}}
	for _, changed := range []bool{false, true} {
		r := &runner{printf: t.Logf, tests: []*test{{binary: program, runs: 5}, {binary: program, changed: changed}}}
		if err := r.summarize(); (err != nil) != changed {
			t.Errorf("changed=%v: got the error %v", changed, err)
		}
	}
}
