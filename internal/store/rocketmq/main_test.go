package rocketmq

import (
	"fmt"
	"os"
	"testing"

	"go.uber.org/goleak"

	"github.com/rocketmqtt/rocketmqtt/internal/rocketmqtest"
)

// shared is a cluster of one broker for all tests that stop nothing.
var shared = rocketmqtest.Shared{Options: rocketmqtest.Options{Version: rocketmqtest.V540}}

func TestMain(m *testing.M) {
	code := shared.Main(m)
	if err := goleak.Find(); err != nil && code == 0 {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}
