package main

import (
	"go/format"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func source(body string) []byte { return []byte("package p\n\nfunc f() {\n" + body + "\n}\n") }

func TestRewrite(t *testing.T) {
	for _, c := range []struct{ name, before, after string }{
		{"declaration", "if err := g(); err != nil {\n}", "if err := g(); err != nil {\n}"},
		{"loop", "for n++; n < 3; n++ {\n}", "for n++; n < 3; n++ {\n}"},
		{"assignment", "if err = g(); err != nil {\n}", "err = g()\nif err != nil {\n}"},
		{"call", "// above\nif g(); ok { // beside\n}", "// above\ng()\nif ok { // beside\n}"},
		{"increment", "if n++; n > 1 {\n}", "n++\nif n > 1 {\n}"},
		{"send", "if c <- 1; ok {\n}", "c <- 1\nif ok {\n}"},
		{"switch", "switch n = g(); n {\n}", "n = g()\nswitch n {\n}"},
		{"switch without a tag", "switch n = g(); {\n}", "n = g()\nswitch {\n}"},
		{"type switch", "switch g(); v := v.(type) {\n}", "g()\nswitch v := v.(type) {\n}"},
		{
			"else if", "if a {\n} else if n++; b {\n} else if n--; c {\n} else {\ng()\n}",
			"if a {\n} else {\nn++\nif b {\n} else {\nn--\nif c {\n} else {\ng()\n}\n}\n}",
		},
		{"nested", "if g(func() {\nif n++; a {\n}\n}); b {\n}", "g(func() {\nn++\nif a {\n}\n})\nif b {\n}"},
		{"both rules", "if v = a || b && c; v {\n}", "v = a || (b && c)\nif v {\n}"},
		{"both operands", "v = a && b || c || d && e && g", "v = (a && b) || c || (d && e && g)"},
		{"nested operands", "v = a || b && (c || d && e)", "v = a || (b && (c || (d && e)))"},
		{"or inside and", "v = a && (b || c)", "v = a && (b || c)"},
	} {
		t.Run(c.name, func(t *testing.T) {
			got, err := rewrite("p.go", source(c.before))
			testutil.Must(t, err)
			want, err := format.Source(source(c.after))
			testutil.Must(t, err)
			if string(got) != string(want) {
				t.Errorf("got\n%s\nwant\n%s", got, want)
			}
		})
	}
}

func TestFindingsThatRemainAfterRewrite(t *testing.T) {
	for body, want := range map[string]int{
		"L:\nswitch n++; n {\ncase 1:\nbreak L\n}":     1,
		"if closed := f.Close(); err == nil {\n}":      1,
		"switch n := g(); {\ncase ok:\nh(n)\n}":        1,
		"switch n := g(); {\ncase ok:\ncase n > 0:\n}": 0,
		"switch n := g(); n {\n}":                      0,
		"if _, ok := g(); !ok {\n}":                    0,
		"if config := l.config; ok {\nconfig.n = 1\n}": 0,
	} {
		rewritten, err := rewrite("p.go", source(body))
		testutil.Must(t, err)
		findings, err := check("p.go", rewritten)
		if err != nil || len(findings) != want {
			t.Errorf("%q: got %v and the error %v, want %d findings", body, findings, err, want)
		}
	}
}

func TestRunReportsUntilRewritten(t *testing.T) {
	root := t.TempDir()
	testutil.Must(t, os.Mkdir(filepath.Join(root, "testdata"), 0o755))
	for _, name := range []string{"p_windows_test.go", "testdata/p.go"} {
		testutil.Must(t, os.WriteFile(filepath.Join(root, name), source("if n++; a || b && c {\n}"), 0o644))
	}

	var out strings.Builder
	reported, err := run(root, false, &out)
	testutil.Must(t, err)
	if reported != 2 || !strings.Contains(out.String(), "p_windows_test.go:4:4: "+sideEffectRule) {
		t.Fatalf("reported %d findings, want 2 outside testdata:\n%s", reported, &out)
	}

	_, err = run(root, true, &out)
	testutil.Must(t, err)
	reported, err = run(root, false, &out)
	if reported != 0 || err != nil {
		t.Errorf("after the rewrite: %d findings, error %v", reported, err)
	}
}
