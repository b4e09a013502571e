// Crossvet runs the analyzers of go vet on the code that the binary for another system consists of:
//
//	go -C tests/crossvet run . windows/amd64 darwin/arm64
//
// It takes the types of all dependencies from their source. "GOOS=windows go vet" would compile
// them instead, which takes minutes for each system.
package main

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/tools/go/analysis/checker"
	"golang.org/x/tools/go/analysis/suite/vet"
	"golang.org/x/tools/go/packages"
)

func main() {
	for _, platform := range os.Args[1:] {
		if err := check(platform); err != nil {
			fmt.Fprintf(os.Stderr, "crossvet: %s: %v\n", platform, err)
			os.Exit(1)
		}
	}
}

func check(platform string) error {
	goos, goarch, _ := strings.Cut(platform, "/")
	roots, err := packages.Load(&packages.Config{
		Mode: packages.LoadAllSyntax | packages.NeedModule, Dir: "../..",
		Env: append(os.Environ(), "CGO_ENABLED=0", "GOOS="+goos, "GOARCH="+goarch),
	}, ".", "./cmd/rocketmqtt")
	if err != nil {
		return err
	}
	if packages.PrintErrors(roots) > 0 {
		return errors.New("the code does not compile")
	}
	var ours []*packages.Package
	packages.Visit(roots, nil, func(p *packages.Package) {
		if p.Module != nil && p.Module.Main {
			ours = append(ours, p)
		}
	})
	graph, err := checker.Analyze(vet.Suite, ours, nil)
	if err != nil {
		return err
	}
	var findings strings.Builder
	if err := graph.PrintText(&findings, -1); err != nil || findings.Len() == 0 {
		return err
	}
	return errors.New("go vet reports:\n" + findings.String())
}
