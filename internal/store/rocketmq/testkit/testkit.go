// Package testkit provides in-memory brokers and other helpers for the tests of the RocketMQ store.
package testkit

import (
	"log/slog"
	"os"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Logger returns the logger for a store under test. It discards everything unless the environment
// variable STORE_LOG is set.
func Logger() *slog.Logger {
	if os.Getenv("STORE_LOG") != "" {
		return slog.Default()
	}
	return slog.New(slog.DiscardHandler)
}

// ClientOptions returns the options of a client that reaches the servers of the test. The test must
// run on the fake clock, unless it is a benchmark or is built with the tag long, which allows real
// brokers.
func ClientOptions(t testing.TB, namesrv string) remoting.Options {
	t.Helper()
	if !testutil.Long {
		testutil.RequireFakeClock(t)
	}
	o := remoting.Options{Namesrv: []string{namesrv}}
	if testutil.OnFakeClock() {
		o.Dial = memnet.Localhost(t).Dial
	}
	return o
}

// Allocates fails the test if f allocates more than limit times per call. It measures repeatedly,
// because allocations by other goroutines are counted too.
func Allocates(t *testing.T, what string, limit float64, f func()) {
	t.Helper()
	testutil.Eventually(t, what+" stays within its allocation limit", func() bool { return testing.AllocsPerRun(100, f) <= limit })
}
