package internal_test

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// said is what a package says to operators: texts, with where they stand.
type said struct {
	files  *token.FileSet
	consts map[string]string // of the package
	lines  map[string]string // messages of log lines at WARN and ERROR
	causes map[string]string // why a client is refused or cut off: the field "reason"
	long   map[string]string // messages of more than 80 characters, at any level
}

// TestMessagesAreExplained: docs/log-messages.md has every message at WARN and ERROR, and every reason for which the server ends a connection or does not serve a client,
// and nothing that is not said any more. Messages are short: what is more belongs into fields.
func TestMessagesAreExplained(t *testing.T) {
	b, err := os.ReadFile("../docs/log-messages.md")
	if err != nil {
		t.Fatal(err)
	}
	explained := map[string]bool{}
	ours := false // the table is one of messages or reasons
	for line := range strings.Lines(string(b)) {
		ours = ours && strings.HasPrefix(line, "|") || strings.HasPrefix(line, "| Message |") || strings.HasPrefix(line, "| Reason |")
		if row, ok := strings.CutPrefix(line, "| `"); ok && ours {
			text, _, _ := strings.Cut(row, "` |")
			explained[text] = true
		}
	}
	all := map[string]string{}
	for _, dir := range packages(t) {
		s := readSaid(t, dir)
		for text, at := range s.long {
			t.Errorf("%s: a message of %d characters, want 80 at most and the rest in fields: %q", at, len(text), text)
		}
		for _, texts := range []map[string]string{s.lines, s.causes} {
			for text, at := range texts {
				all[text] = at
				if !explained[text] {
					t.Errorf("%s: docs/log-messages.md does not explain\n| `%s` | | |", at, text)
				}
			}
		}
	}
	for text := range explained {
		if all[text] == "" {
			t.Errorf("docs/log-messages.md explains %q, which nothing says", text)
		}
	}
}

func packages(t *testing.T) (dirs []string) {
	t.Helper()
	others := []string{"testdata", "rocketmqtest", "remotingtest", "crashfs", "storetest"}
	for _, root := range []string{"../cmd", "."} {
		err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
			if err == nil && d.IsDir() && !slices.Contains(others, d.Name()) {
				dirs = append(dirs, path)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return dirs
}

func readSaid(t *testing.T, dir string) *said {
	t.Helper()
	s := &said{files: token.NewFileSet(), consts: map[string]string{}, lines: map[string]string{}, causes: map[string]string{}, long: map[string]string{}}
	names, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	var parsed []*ast.File
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		f, err := parser.ParseFile(s.files, name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		parsed = append(parsed, f)
		ast.Inspect(f, s.constant)
	}
	for _, f := range parsed {
		ast.Inspect(f, s.look)
	}
	return s
}

func (s *said) constant(n ast.Node) bool {
	if v, ok := n.(*ast.ValueSpec); ok {
		for i, name := range v.Names {
			if i < len(v.Values) {
				if text, ok := s.text(v.Values[i]); ok {
					s.consts[name.Name] = text
				}
			}
		}
	}
	return true
}

// text is the value of a literal, or of a constant of the package.
func (s *said) text(e ast.Expr) (string, bool) {
	switch e := e.(type) {
	case *ast.BasicLit:
		text, err := strconv.Unquote(e.Value)
		return text, err == nil && e.Kind == token.STRING
	case *ast.Ident:
		text, ok := s.consts[e.Name]
		return text, ok
	}
	return "", false
}

func (s *said) look(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.CallExpr:
		if f, ok := n.Fun.(*ast.Ident); ok && f.Name == "say" { // makes an mqtt.Error of its reason and more
			for _, arg := range n.Args {
				if text, ok := s.text(arg); ok {
					s.causes[text] = fmt.Sprint(s.files.Position(n.Pos()))
					break
				}
			}
		}
		f, ok := n.Fun.(*ast.SelectorExpr)
		if !ok || len(n.Args) == 0 || !slices.Contains([]string{"Info", "Warn", "Error", "report"}, f.Sel.Name) {
			return true
		}
		if text, ok := s.text(n.Args[0]); ok {
			at := fmt.Sprint(s.files.Position(n.Pos()))
			if f.Sel.Name != "Info" {
				s.lines[text] = at
			}
			if len(text) > 80 {
				s.long[text] = at
			}
		}
	case *ast.CompositeLit:
		s.cause(n)
	}
	return true
}

// cause takes the reason of an mqtt.Error, and of what becomes one. That a packet breaks the rules of MQTT is one cause, however it does.
func (s *said) cause(n *ast.CompositeLit) {
	reason, code := "", ""
	for _, e := range n.Elts {
		kv, ok := e.(*ast.KeyValueExpr)
		if !ok {
			continue
		}
		key, _ := kv.Key.(*ast.Ident)
		switch {
		case key == nil:
		case key.Name == "Reason" || key.Name == "reason":
			reason, _ = s.text(kv.Value)
		case key.Name == "text": // a trouble of package cluster, which is logged at WARN
			if text, ok := s.text(kv.Value); ok {
				s.lines[text] = fmt.Sprint(s.files.Position(n.Pos()))
			}
		case key.Name == "Code":
			switch v := kv.Value.(type) {
			case *ast.SelectorExpr:
				code = v.Sel.Name
			case *ast.Ident: // in package mqtt itself
				code = v.Name
			}
		}
	}
	if reason != "" && !slices.Contains([]string{"ProtocolError", "MalformedPacket", "TopicAliasInvalid", "ReceiveMaximumExceeded"}, code) {
		s.causes[reason] = fmt.Sprint(s.files.Position(n.Pos()))
	}
}
