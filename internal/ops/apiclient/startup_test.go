package apiclient_test

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/api"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/apiclient"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// startingFor returns a client of a node that is starting during the given number of requests, and
// then echoes each body.
func startingFor(t *testing.T, requests int32) *apiclient.Client {
	var seen atomic.Int32
	waiting := api.Waiting(func() error { return errors.New("opening the store") })
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if seen.Add(1) <= requests {
			waiting.ServeHTTP(w, r)
			return
		}
		_, _ = w.Write(body)
	}))
	t.Cleanup(server.Close)
	c, err := apiclient.Remote(server.URL, "", "")
	testutil.Must(t, err)
	t.Cleanup(c.Close)
	return c
}

func TestRequestWaitsForStartup(t *testing.T) {
	t.Parallel()
	var got string
	if err := startingFor(t, 2).Post(t.Context(), "/users", "pump", &got); err != nil || got != "pump" {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestUploadWaitsForStartup(t *testing.T) {
	t.Parallel()
	body, err := startingFor(t, 2).Stream(t.Context(), http.MethodPost, "/import", nil, iotest.OneByteReader(strings.NewReader("all")))
	testutil.Must(t, err)
	got, err := io.ReadAll(body)
	testutil.Must(t, errors.Join(err, body.Close()))
	if string(got) != "all" {
		t.Errorf("got %q", got)
	}
}

func TestUnfinishedStartupIsReported(t *testing.T) {
	t.Parallel()
	impatient, late := startingFor(t, 1), startingFor(t, 1000)
	impatient.NoStartupWait, late.Timeout = true, 500*time.Millisecond
	for _, c := range []*apiclient.Client{impatient, late} {
		err := c.Delete(t.Context(), "/client", nil, new(string))
		if err == nil || !strings.Contains(err.Error(), "opening the store") {
			t.Errorf("got %v", err)
		}
	}
}
