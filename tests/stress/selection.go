package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// output runs a program, and returns its standard output.
func output(ctx context.Context, dir string, args ...string) (string, error) {
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", strings.Join(args, " "), err, &stderr)
	}
	return string(out), nil
}

// changedFiles returns the files that have changed since the work diverged from base, whether they
// are committed or not. It also returns the base, which it chooses if it is empty.
func changedFiles(ctx context.Context, root, base string) (files []string, _ string, err error) {
	for _, candidate := range []string{"@{upstream}", "origin/main", "HEAD~1", "HEAD"} {
		if base != "" {
			break
		}
		if _, err := output(ctx, root, "git", "rev-parse", "--verify", candidate); err == nil {
			base = candidate
		}
	}

	changed, err := output(ctx, root, "git", "diff", "-z", "--name-only", "--diff-filter=d", "--merge-base", base, "--")
	if err != nil {
		return nil, "", err
	}
	added, err := output(ctx, root, "git", "ls-files", "-z", "--others", "--exclude-standard")
	return strings.FieldsFunc(changed+added, func(r rune) bool { return r == 0 }), base, err
}

func checkPaths(root string, paths []string) error {
	for _, path := range paths {
		if _, err := os.Stat(filepath.Join(root, path)); err != nil {
			return err
		}
	}
	return nil
}

// goPackage is the part of the output of "go list" that selects tests.
type goPackage struct {
	Dir, ImportPath                           string
	TestGoFiles, XTestGoFiles, IgnoredGoFiles []string
}

func listPackages(ctx context.Context, o options) (all []*goPackage, err error) {
	const fields = "-json=Dir,ImportPath,TestGoFiles,XTestGoFiles,IgnoredGoFiles"
	text, err := output(ctx, o.root, slices.Concat([]string{"go", "list", "-e", fields}, o.buildFlags, []string{"./..."})...)
	for in := json.NewDecoder(strings.NewReader(text)); err == nil && in.More(); {
		p := new(goPackage)
		err = in.Decode(p)
		all = append(all, p)
	}
	return all, err
}

// selectTests returns the tests in the changed files. A changed file without tests, such as the
// code under test, a harness or a sample, selects all tests of its package. The result begins with
// the former kind, which is the more likely to be flaky. excluded lists the changed test files that
// the build flags leave out.
func selectTests(ctx context.Context, o options) (tests []*test, excluded []string, err error) {
	root, err := filepath.Abs(o.root)
	if err != nil {
		return nil, nil, err
	}
	root, err = filepath.EvalSymlinks(root)
	if err != nil {
		return nil, nil, err
	}
	packages, err := listPackages(ctx, o)
	if err != nil {
		return nil, nil, err
	}

	var others []*test
	for _, p := range packages {
		p.Dir, err = filepath.EvalSymlinks(p.Dir)
		if err != nil {
			return nil, nil, err
		}
		byFile, err := p.testsByFile()
		if err != nil {
			return nil, nil, err
		}

		changed, whole := map[string]bool{}, false
		for _, path := range o.paths {
			name, ok := p.nameOf(filepath.Join(root, path))
			switch {
			case !ok:
			case strings.HasSuffix(name, "_test.go") && slices.Contains(p.IgnoredGoFiles, name):
				excluded = append(excluded, path)
			case len(byFile[name]) == 0:
				whole = true
			default:
				changed[name] = true
			}
		}

		program := &binary{pkg: p}
		for _, file := range slices.Concat(p.TestGoFiles, p.XTestGoFiles) {
			for _, name := range byFile[file] {
				if changed[file] {
					tests = append(tests, &test{binary: program, name: name, changed: true})
				} else if whole {
					others = append(others, &test{binary: program, name: name})
				}
			}
		}
	}
	return append(tests, others...), excluded, nil
}

// nameOf returns a path relative to the package, if it is the package's directory, one of its Go
// files, or a file in its testdata.
func (p *goPackage) nameOf(path string) (name string, ok bool) {
	name, err := filepath.Rel(p.Dir, path)
	if err != nil {
		return "", false
	}
	isSource := filepath.Dir(name) == "." && filepath.Ext(name) == ".go"
	return name, name == "." || isSource || strings.HasPrefix(filepath.ToSlash(name), "testdata/")
}

// testFunction also matches fuzz targets, whose seeds run as tests. It leaves out TestMain, whose
// parameter has another type, and examples, which go test does not repeat.
var testFunction = regexp.MustCompile(`(?m)^func ((?:Test|Fuzz)\w*)\(\w+ \*testing\.[TF]\)`)

func (p *goPackage) testsByFile() (map[string][]string, error) {
	byFile := map[string][]string{}
	for _, file := range slices.Concat(p.TestGoFiles, p.XTestGoFiles) {
		src, err := os.ReadFile(filepath.Join(p.Dir, file))
		if err != nil {
			return nil, err
		}
		for _, match := range testFunction.FindAllSubmatch(src, -1) {
			byFile[file] = append(byFile[file], string(match[1]))
		}
	}
	return byFile, nil
}
