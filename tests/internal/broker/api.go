package broker

import (
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// ConsoleAt returns the setting that serves the console on the port of addr.
func ConsoleAt(addr string) string {
	_, port, _ := net.SplitHostPort(addr)
	return "consolePort=" + port
}

// Call sends a request to the console API at addr, retrying while the node is starting.
func Call(t testing.TB, addr, method, path, body string) (status int, answer string) {
	t.Helper()
	testutil.Eventually(t, "the API responds", func() bool {
		r, err := http.NewRequestWithContext(t.Context(), method, "http://"+addr+"/api/v1"+path, strings.NewReader(body))
		testutil.Must(t, err)
		r.Close = true
		resp, err := http.DefaultClient.Do(r)
		testutil.Must(t, err)
		defer resp.Body.Close() //nolint:errcheck // read only
		b, err := io.ReadAll(resp.Body)
		testutil.Must(t, err)
		status, answer = resp.StatusCode, string(b)
		return !strings.Contains(answer, "the node is starting")
	})
	return status, answer
}

// MustCall is like Call, but fails the test unless the status is 200.
func MustCall(t testing.TB, addr, method, path, body string) string {
	t.Helper()
	status, answer := Call(t, addr, method, path, body)
	if status != http.StatusOK {
		t.Fatalf("%s %s: %d %s", method, path, status, answer)
	}
	return answer
}
