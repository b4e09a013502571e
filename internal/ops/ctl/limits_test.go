package ctl_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin/admintest"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/apiclient"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/ctl"
)

// A command refuses a value in its own terms, and stays within the API's limits.
func TestLimitsOfFlags(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := start(t, admintest.Options{})
		run := func(line string) error {
			return n.execute(t.Context(), ctl.Env{Stdout: io.Discard}, strings.Fields(line)...)
		}
		for _, c := range []struct{ command, allowed, refused, want string }{
			{"log-level debug --for", "1ms 1d", "24h1s 25h", "--for must be at most 1d"},
			{"messages request t x --wait", "10ms 5m", "9ms 301s", "--wait must be between 10ms and 5m"},
			{"top -n", "1 1000", "0 1001", "-n must be between 1 and 1,000"},
			{"topics top -n", "1 1000", "0 1001", "-n must be between 1 and 1,000"},
			{"trace show -n", "1 1000", "0 1001", "-n must be between 1 and 1,000"},
			{"sessions backlog c -n", "0 1000", "1001", "-n must be between 0 and 1,000"},
		} {
			for value := range strings.FieldsSeq(c.allowed) {
				err := run(c.command + " " + value)
				p, isProblem := errors.AsType[*apiclient.Problem](err)
				if (isProblem && p.Status == http.StatusUnprocessableEntity) || strings.Contains(fmt.Sprint(err), c.want) {
					t.Errorf("%s %s: %v", c.command, value, err)
				}
			}
			for value := range strings.FieldsSeq(c.refused) {
				// Scripts may rely on the exit status 1, which a UsageError would turn into 2.
				err := run(c.command + " " + value)
				if !strings.HasPrefix(fmt.Sprint(err), c.want) || errors.As(err, new(ctl.UsageError)) {
					t.Errorf("%s %s: got %v, want %q", c.command, value, err, c.want)
				}
			}
		}
	})
}
