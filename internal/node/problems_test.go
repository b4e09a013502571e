package node

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"syscall"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/metrics"
)

func scrape(n *Node) string {
	w := httptest.NewRecorder()
	metrics.Handler(n.exporterOptions()).ServeHTTP(w, &http.Request{URL: &url.URL{}})
	return w.Body.String()
}

func expectProblemSeries(t *testing.T, n *Node, want ...string) {
	t.Helper()
	var got []string
	for _, m := range regexp.MustCompile(`rocketmqtt_problem\{name="(.*)"\} 1`).FindAllStringSubmatch(scrape(n), -1) {
		got = append(got, m[1])
	}
	want = slices.Compact(slices.Sorted(slices.Values(want)))
	if !slices.Equal(got, want) {
		t.Errorf("the metrics have the problems %v, want %v", got, want)
	}
}

func TestProblemsAreExportedDuringStartup(t *testing.T) {
	n := newNode(&config.Config{}, slog.New(slog.DiscardHandler), Control{})
	expectProblemSeries(t, n, "NotReady")
	n.reportUnwritable(syscall.ENOSPC)
	expectProblemSeries(t, n, "StoreFailed")
}
