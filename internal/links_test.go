//go:build !race

package internal_test

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

const (
	manualDir   = "docs/"
	manualIndex = manualDir + "README.md"
)

var (
	fencedBlock     = regexp.MustCompile("(?ms)^ *```.*?^ *```")
	markdownHeading = regexp.MustCompile(`(?m)^#+ (.*)`)
	relativeLink    = regexp.MustCompile(`\]\(([^):\s]+)\)`)
	manualPath      = regexp.MustCompile(manualDir + `[\w/-]+\.(md|json)(#[\w-]+)?`)
	notInAnchor     = regexp.MustCompile(`[^\pL\pN_ -]`)
)

// TestLinks checks every relative link and anchor in Markdown, and every path to the manual in any
// text file, such as the hints in Go source.
func TestLinks(t *testing.T) {
	for _, problem := range findBrokenLinks(t, os.DirFS("..")) {
		t.Error(problem)
	}
}

func TestLinksFindsProblems(t *testing.T) {
	for _, c := range []struct{ file, text, want string }{
		{"x.md", "# A `b`, 0.1\n# C\n# C\n[](#a-b-01) [](#c-1) [](https://example.com/y)\n```\n[](y.md)\n```", ""},
		{"x.md", "[](y.md)", "does not exist"},
		{"x.md", "```\n# A\n```\n[](#a)", "no such heading"},
		{"x.go", manualIndex + "#index", ""},
		{"x.go", manualIndex + "#other", "no such heading"},
		{"x.go", manualDir + "y.md", "does not exist"},
		{manualDir + "x.md", "# X", "not listed"},
	} {
		got := strings.Join(findBrokenLinks(t, fstest.MapFS{
			manualIndex: {Data: []byte("# Index")},
			c.file:      {Data: []byte(c.text)},
		}), "\n")
		if !strings.Contains(got, c.want) || (c.want == "" && got != "") {
			t.Errorf("%s with %q: got %q, want %q", c.file, c.text, got, c.want)
		}
	}
}

func findBrokenLinks(t *testing.T, root fs.FS) (problems []string) {
	t.Helper()
	files := readTextFiles(t, root)
	if files[manualIndex] == "" {
		t.Fatal("found no", manualIndex)
	}
	indexed := append(linkTargets(manualIndex, files[manualIndex]), manualIndex)
	anchors := map[string][]string{}
	for name, text := range files {
		if path.Ext(name) != ".md" {
			continue
		}
		anchors[name] = headingAnchors(text)
		if strings.HasPrefix(name, manualDir) && !slices.Contains(indexed, name) {
			problems = append(problems, name+" is not listed in "+manualIndex)
		}
	}
	for name, text := range files {
		for _, target := range linkTargets(name, text) {
			file, anchor, _ := strings.Cut(target, "#")
			switch _, err := fs.Stat(root, file); {
			case err != nil:
				problems = append(problems, fmt.Sprintf("%s: %s does not exist", name, file))
			case anchor != "" && !slices.Contains(anchors[file], anchor):
				problems = append(problems, fmt.Sprintf("%s: %s: no such heading", name, target))
			}
		}
	}
	slices.Sort(problems)
	return slices.Compact(problems)
}

// readTextFiles returns the sources, pages and configuration files by their paths.
func readTextFiles(t *testing.T, root fs.FS) map[string]string {
	t.Helper()
	files := map[string]string{}
	err := fs.WalkDir(root, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil || name == ".":
			return err
		case d.IsDir() && (d.Name()[0] == '.' || slices.Contains([]string{"testdata", "node_modules", "data", "target"}, d.Name())):
			return fs.SkipDir
		case name == "dist":
			return fs.SkipDir
		case slices.Contains([]string{".go", ".md", ".conf", ".json", ".yaml", ".yml", ".js", ".sh", ".service"}, path.Ext(name)):
			text, err := fs.ReadFile(root, name)
			files[name] = string(text)
			return err
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// linkTargets returns the targets that a file refers to, relative to the repository's root.
func linkTargets(name, text string) []string {
	targets := manualPath.FindAllString(text, -1)
	if path.Ext(name) != ".md" {
		return targets
	}
	for _, m := range relativeLink.FindAllStringSubmatch(fencedBlock.ReplaceAllString(text, ""), -1) {
		if m[1][0] == '#' {
			targets = append(targets, name+m[1])
		} else {
			targets = append(targets, path.Join(path.Dir(name), m[1]))
		}
	}
	return targets
}

// headingAnchors returns the anchors that GitHub gives to the headings of a page.
func headingAnchors(text string) (anchors []string) {
	seen := map[string]int{}
	for _, m := range markdownHeading.FindAllStringSubmatch(fencedBlock.ReplaceAllString(text, ""), -1) {
		anchor := strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-")
		seen[anchor]++
		if seen[anchor] > 1 {
			anchor = fmt.Sprintf("%s-%d", anchor, seen[anchor]-1)
		}
		anchors = append(anchors, anchor)
	}
	return anchors
}
