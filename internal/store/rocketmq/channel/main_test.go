package channel_test

import (
	"fmt"
	"os"
	"testing"

	"go.uber.org/goleak"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
)

func TestMain(m *testing.M) {
	code := rocketmqtest.Main(m)
	if err := goleak.Find(); err != nil && code == 0 {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}
