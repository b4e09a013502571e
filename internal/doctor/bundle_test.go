package doctor

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// handlerTransport calls a handler without a socket, which would stop the fake clock.
type handlerTransport http.HandlerFunc

func (h handlerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	h(w, r)
	if r.Context().Err() != nil {
		return nil, r.Context().Err()
	}
	return w.Result(), nil
}

func TestBundleOfStuckNode(t *testing.T) {
	testutil.Simulate(t, "each part has its own deadline", func(t *testing.T) {
		n := newLocalNode(&config.Config{})
		n.cfg.Store.Persistence = true
		n.exporter.Transport = handlerTransport(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = fmt.Fprint(w, "\nrocketmqtt_build_info{")
		})
		n.socket.Transport = handlerTransport(func(w http.ResponseWriter, r *http.Request) {
			switch path.Base(r.URL.Path) {
			case "metrics", "heap", "overview":
				<-r.Context().Done()
			case "groups":
				http.Error(w, `{"title":"no store"}`, http.StatusServiceUnavailable)
			default:
				_, _ = fmt.Fprint(w, "{}")
			}
		})
		b := Bundle{files: n.collectParts(t.Context())}
		const want = "missing heap.pprof, overview.json: api.sock: timeout\nmissing groups.json: api.sock: no store (status 503)"
		if got := strings.Join(b.Missing(), "\n"); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		n.socketErr = n.call(t.Context(), "/overview", "", nil)
		if found, ready := n.examineHealth(t.Context()); ready || !strings.Contains(found[0].Text, "[NodeStuck]") {
			t.Errorf("got the findings %+v", found)
		}
	})
}

func TestMaskURLs(t *testing.T) {
	for text, want := range map[string]string{
		`Post "https://host/hook/T0/x": EOF`: `Post "https://host/********": EOF`,
		"at WSS://me:p@ss@host:1?t=a,b; see": "at WSS://host:1/********; see",
		"mqtt://a:1,ws://b:2/x":              "mqtt://a:1,ws://b:2/********",
		"use https:// or http://host/":       "use https:// or http://host/",
		"ready: http://[::1]:9090/readyz":    "ready: http://[::1]:9090/readyz",
		"(see http://host/a#b), or":          "(see http://host/********), or",
		"http://host/keys: 404":              "http://host/********: 404",
		"http://host: 404, http://host, or":  "http://host: 404, http://host, or",
		`http://host/a"b and`:                "http://host/******** and",
		"http://host/readyz?token=a":         "http://host/********",
	} {
		if got := maskURLs(text); got != want {
			t.Errorf("%q became %q, want %q", text, got, want)
		}
	}
}
