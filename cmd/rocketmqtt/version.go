package main

import (
	"fmt"
	"io"
	"runtime"
	"runtime/debug"
)

type versionCommand struct{}

func (*versionCommand) run(stdout, stderr io.Writer) (code int) {
	if _, err := fmt.Fprintf(stdout, "rocketmqtt %s %s %s/%s\n", version(), runtime.Version(), runtime.GOOS, runtime.GOARCH); err != nil {
		printError(stderr, err)
		return exitFailed
	}
	return exitOK
}

// version returns the version that the Go tool embedded in the binary, which is either a tag or the
// commit's pseudo-version.
func version() string {
	b, ok := debug.ReadBuildInfo()
	if !ok || b.Main.Version == "" {
		return "unknown"
	}
	return b.Main.Version
}
