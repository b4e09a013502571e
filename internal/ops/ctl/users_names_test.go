package ctl_test

import (
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin/admintest"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/ctl"
)

func TestNamesWithAnyLineEnding(t *testing.T) {
	n := start(t, admintest.Options{})
	n.output(ctl.Env{Stdin: strings.NewReader("a\rb\r\nc\nd\r")}, "users", "set", "--file", "-")
	n.expectUsers(4)
}
