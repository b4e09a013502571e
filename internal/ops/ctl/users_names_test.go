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

func TestListedNamesAreNotReadAsCSV(t *testing.T) {
	n := start(t, admintest.Options{})
	n.output(ctl.Env{Stdin: strings.NewReader("Site;User name\r\nNorth;a\r\n")}, "users", "add", "--file", "-")
	odd := []string{"username", `"a"`, "a ", "a,", "a;b", "8.6E+14"}
	for _, name := range odd {
		n.output(ctl.Env{}, "users", "add", name)
	}

	n.output(ctl.Env{Stdin: strings.NewReader(strings.Join(odd, "\n"))}, "users", "delete", "-y", "--file", "-")
	n.output(ctl.Env{}, "users", "show", "a")
	n.expectUsers(1)
}
