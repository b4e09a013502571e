package main

import (
	"fmt"
	"io"
	"runtime"

	"github.com/rocketmqtt/rocketmqtt/internal/base/version"
)

type versionCommand struct{}

func (*versionCommand) run(stdout, stderr io.Writer) (code int) {
	_, err := fmt.Fprintf(stdout, "rocketmqtt %s %s %s/%s\n", version.String(), runtime.Version(), runtime.GOOS, runtime.GOARCH)
	if err != nil {
		printError(stderr, err)
		return exitFailed
	}
	return exitOK
}
