//go:build slow || long

package e2e

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// No API request raises the broker's memory above 256 MiB, whatever the caller's role and even if
// the caller has none. The test also logs the slowest response time.
func TestAPIMemory(t *testing.T) {
	users, console := filepath.Join(t.TempDir(), "users"), porttest.Addr(t)
	hash, err := auth.HashPassword("p", 101)
	testutil.Must(t, err)
	testutil.Must(t,
		os.WriteFile(users, fmt.Appendf(nil, "viewer:%s:viewer\noperator:%[1]s:operator\npublisher:%[1]s:publisher\n", hash), 0o600))
	b := broker.Start(t, broker.Options{
		Kind: broker.Rocketmqtt, NoRace: true,
		Set: []string{"consoleUsers=" + users, "consoleAddress=127.0.0.1", broker.ConsoleAt(console)},
	})
	const size = 4<<20 - 100
	var keys strings.Builder
	for i := range 4000 {
		fmt.Fprintf(&keys, `"%d%s":0,`, i, strings.Repeat("k", 1000))
	}
	bodies := []string{
		"{" + keys.String() + `"topic":"a"}`,
		`{"topic":"a","userProperties":{` + keys.String() + `"k":0}}`,
		"[" + strings.Repeat("{},", size/3) + "{}]",
		strings.Repeat("[", size),
		`{"topic":"a","payload":"` + strings.Repeat("p", size) + `"}`,
		`{"id":"` + strings.Repeat("i", size) + `"}`,
		`{"kind":"` + strings.Repeat("\\u0000", size/6) + `"}`,
	}
	var slowest time.Duration
	post := func(role, path, body string) time.Duration {
		began := time.Now()
		r, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+console+"/api/v1"+path, strings.NewReader(body))
		r.Close = true
		if role != "" {
			r.SetBasicAuth(role, "p")
		}
		resp, err := http.DefaultClient.Do(r)
		if err != nil { // the broker may respond and close before the whole body is sent
			return time.Since(began)
		}
		defer resp.Body.Close()
		if n, _ := io.Copy(io.Discard, resp.Body); n > 8192 || resp.StatusCode == http.StatusInternalServerError {
			t.Errorf("%s %s: %s with %d bytes", role, path, resp.Status, n)
		}
		return time.Since(began)
	}
	for _, role := range []string{"", "viewer", "publisher", "operator"} {
		for _, path := range []string{"/publish", "/client/disconnect", "/follow", "/bans"} {
			for _, body := range bodies {
				slowest = max(slowest, post(role, path, body))
			}
		}
	}
	var all sync.WaitGroup
	for i := range 64 {
		all.Go(func() { post("operator", "/publish", bodies[i%len(bodies)]) })
	}
	all.Wait()
	peak, err := b.PeakRSS()
	testutil.Must(t, err)
	t.Logf("slowest response %v, peak memory %d MiB", slowest, peak>>20)
	if peak > 256<<20 {
		t.Errorf("peak memory is %d MiB, want at most 256", peak>>20)
	}
}
