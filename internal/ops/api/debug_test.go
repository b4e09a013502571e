package api_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/api"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func (s *service) atRoot() *service {
	s.url = strings.TrimSuffix(s.url, api.Prefix)
	return s
}

// begin sends a request in the background. The result cancels it.
func (s *service) begin(path string) (cancel func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, s.url+path, http.NoBody)
	testutil.Must(s.t, err)
	go func() {
		if resp, err := s.client.Do(r); err == nil {
			_ = resp.Body.Close()
		}
	}()
	return cancel
}

func (s *service) awaitStatus(path string, want int) {
	s.t.Helper()
	testutil.Eventually(s.t, path+" returns "+http.StatusText(want), func() bool {
		status, _ := s.request(http.MethodGet, path, "", "")
		return status == want
	})
}

func TestProfileRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t, users(t)).atRoot()
		s.Use(api.Waiting(func() error { return nil })) // the node need not have started
		for request, want := range map[string]int{
			"alice pprof/heap": 200, " pprof/heap": 401, "bob pprof/heap": 403, "shop pprof/": 403, "factory metrics": 403,
			"alice pprof/cmdline": 404, "alice pprof/profile?seconds=301": 400, "alice pprof/trace?seconds=-1": 400,
			"alice pprof/heap?seconds=1": 400, "alice pprof/goroutine?debug=x": 400,
		} {
			user, path, _ := strings.Cut(request, " ")
			if status, b := s.request(http.MethodGet, api.DebugPrefix+path, user, ""); status != want {
				t.Errorf("%s: got %d %.200q, want %d", request, status, b, want)
			}
		}
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/debug/pprof/", http.NoBody)
		if _, pattern := http.DefaultServeMux.Handler(r); pattern != "" {
			t.Errorf("http.DefaultServeMux serves %s", pattern)
		}
	})
}

func TestRecordingEndsWithItsRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const path = "/debug/pprof/mutex"
		s := serve(t, nil).atRoot()
		isSampling := func() bool { return runtime.SetMutexProfileFraction(-1) > 0 }
		cancel := s.begin(path + "?seconds=300")
		testutil.Eventually(t, "the recording begins", isSampling)
		s.awaitStatus(path, http.StatusConflict)
		cancel()
		s.awaitStatus(path, http.StatusOK)
		if isSampling() {
			t.Error("sampling is still on")
		}
	})
}

// Requests that never return neither lock out the profiles nor pile up without a limit.
func TestAbandonedRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t, nil).atRoot()
		entered, release := make(chan struct{}, 1), make(chan struct{})
		s.Use(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/stuck" {
				entered <- struct{}{}
				testutil.Hold(t, release)
			}
		}))
		for range 64 {
			cancel := s.begin("/stuck")
			testutil.Receive(t, entered)
			cancel()
		}
		s.awaitStatus("/", http.StatusServiceUnavailable)
		s.awaitStatus("/debug/pprof/goroutine", http.StatusOK)
		close(release)
		s.awaitStatus("/", http.StatusOK)
	})
}
