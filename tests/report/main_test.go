package main

import (
	"strings"
	"testing"
)

func TestReport(t *testing.T) {
	const start = `{"Time":"2026-01-01T00:00:00Z","Action":"run","Package":"p","Test":"TestA"}
{"Time":"2026-01-01T00:00:01Z","Action":"cont","Package":"p","Test":"TestA"}
{"Action":"output","Package":"p","Test":"TestA","Output":"detail\n"}
`
	end := func(action string) string {
		return start + `{"Time":"2026-01-01T00:00:03Z","Action":"` + action + `","Package":"p","Test":"TestA"}`
	}
	const packageFails = `{"Action":"fail","Package":"p"}`
	for _, tt := range []struct {
		input, want string
		passed      bool
	}{
		{end("pass"), "\nThe slowest of 1 tests:\n    2.0 s  p TestA\n", true},
		{end("fail"), "--- FAIL: p TestA\ndetail\n", false},
		{end("skip"), "--- FAIL: p TestA\ndetail\n", false},
		{start + packageFails, "--- FAIL: p TestA (unfinished)\ndetail\n", false},
		{"text\n" + `{"Action":"build-output","Output":"syntax error\n"}` + "\n" + packageFails, "text\nsyntax error\n", false},
	} {
		var out strings.Builder
		if passed := summarize(strings.NewReader(tt.input), &out, false); passed != tt.passed || !strings.HasPrefix(out.String(), tt.want) {
			t.Errorf("%s\ngot %v and %q, want %v and %q", tt.input, passed, &out, tt.passed, tt.want)
		}
	}
}
