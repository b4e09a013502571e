//go:build !race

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

// messages holds the texts that a package shows to operators, each mapped to its source position.
type messages struct {
	files  *token.FileSet
	consts map[string]string // the package's string constants
	lines  map[string]string // messages logged at WARN and ERROR
	causes map[string]string // values of the field "reason"
	long   map[string]string // messages of more than 80 characters, at any level
}

// TestMessagesAreExplained checks that docs/reference/log-messages.md lists exactly the messages
// that are logged at WARN and ERROR, and the reasons for which a client is refused or disconnected.
// It also checks that messages are short, because details belong in fields.
func TestMessagesAreExplained(t *testing.T) {
	b, err := os.ReadFile("../docs/reference/log-messages.md")
	if err != nil {
		t.Fatal(err)
	}
	explained := map[string]bool{}
	ours := false // the current table lists messages or reasons
	for line := range strings.Lines(string(b)) {
		ours = (ours && strings.HasPrefix(line, "|")) || strings.HasPrefix(line, "| Message |") || strings.HasPrefix(line, "| Reason |")
		if row, ok := strings.CutPrefix(line, "| `"); ok && ours {
			text, _, _ := strings.Cut(row, "` |")
			explained[text] = true
		}
	}
	all := map[string]string{}
	for _, dir := range packages(t) {
		s := readMessages(t, dir)
		for text, at := range s.long {
			t.Errorf("%s: a message of %d characters, want 80 at most and the rest in fields: %q", at, len(text), text)
		}
		for _, texts := range []map[string]string{s.lines, s.causes} {
			for text, at := range texts {
				all[text] = at
				if !explained[text] {
					t.Errorf("%s: docs/reference/log-messages.md does not explain\n| `%s` | | |", at, text)
				}
			}
		}
	}
	for text := range explained {
		if all[text] == "" {
			t.Errorf("docs/reference/log-messages.md explains %q, which is never logged", text)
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

func readMessages(t *testing.T, dir string) *messages {
	t.Helper()
	s := &messages{
		files: token.NewFileSet(), consts: map[string]string{}, lines: map[string]string{}, causes: map[string]string{},
		long: map[string]string{},
	}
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

func (s *messages) constant(n ast.Node) bool {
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

// text returns the value of a string literal or of one of the package's constants.
func (s *messages) text(e ast.Expr) (string, bool) {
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

func (s *messages) look(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.CallExpr:
		// say builds an mqtt.Error from a reason.
		if f, ok := n.Fun.(*ast.Ident); ok && f.Name == "say" {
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

// cause records the reason in an mqtt.Error literal, or in a struct that becomes one. Protocol
// violations are documented as a single reason, so their texts are skipped.
func (s *messages) cause(n *ast.CompositeLit) {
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
		case key.Name == "Warning": // a health.Kind, which the tracker logs at WARN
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
