// Plain reports the statements that are harder to read than they need to be, in all Go files below
// the current directory. With -w, it first rewrites those that it can. It knows two rules:
//
//   - The header of an if or switch statement may make a call for its condition, as in
//     "if err := f(); err != nil". Any other call or assignment there hides a side effect, and
//     belongs on a line of its own.
//   - An && inside an || needs parentheses.
//
// It works on syntax alone, so it covers every module, platform and build tag in one run.
package main

import (
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

func main() {
	write := flag.Bool("w", false, "rewrite the files, and report only what remains")
	flag.Parse()

	reported, err := run(".", *write, os.Stdout)
	if err != nil {
		fmt.Fprintln(os.Stderr, "plain:", err)
		os.Exit(2)
	}
	if reported > 0 {
		fmt.Fprintln(os.Stderr, `plain: "make fmt" rewrites most such statements`)
		os.Exit(1)
	}
}

// run checks or rewrites the files below root, and returns the number of findings that it printed.
func run(root string, write bool, out io.Writer) (reported int, err error) {
	err = filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && path != root && isIgnored(d.Name()):
			return fs.SkipDir
		case d.IsDir() || filepath.Ext(path) != ".go":
			return nil
		}

		findings, err := visit(path, write)
		for _, f := range findings {
			_, _ = fmt.Fprintf(out, "%s: %s\n", f.position, f.rule) // the exit status counts
		}
		reported += len(findings)
		return err
	})
	return reported, err
}

// visit returns the findings that remain in a file.
func visit(path string, write bool) ([]finding, error) {
	src, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	findings, err := check(path, src)
	if err != nil || len(findings) == 0 || !write {
		return findings, err
	}

	src, err = rewrite(path, src)
	if err != nil {
		return nil, err
	}
	if err := os.WriteFile(path, src, 0o644); err != nil {
		return nil, err
	}
	return check(path, src)
}

// isIgnored reports whether a directory holds recorded samples or downloaded code.
func isIgnored(name string) bool {
	return strings.HasPrefix(name, ".") || name == "testdata" || name == "node_modules"
}
