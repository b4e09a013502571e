// Command fetch downloads RocketMQ into the user's cache directory and prepares it for a fast
// start. It fetches the default version, or with the argument "all" every version that the tests
// run.
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"syscall"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
)

func main() { os.Exit(run()) }

func run() int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	versions := []string{rocketmqtest.Default}
	if slices.Contains(os.Args[1:], "all") {
		versions = rocketmqtest.Versions()
	}
	for _, v := range versions {
		if _, err := rocketmqtest.Cached(v); err != nil {
			fmt.Printf("Downloading RocketMQ %s from Maven Central into the user's cache directory.\n", v)
		}
	}
	if err := rocketmqtest.Archive(ctx, versions...); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}
