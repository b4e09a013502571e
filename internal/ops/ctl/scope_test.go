package ctl_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/apiclient"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/ctl"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A node of version 0.5 rejects the parameter node.
func TestEventsOfAnOldNode(t *testing.T) {
	for nodes, wantNotes := range map[string]int{"[{}]": 0, "[{},{}]": 1} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body := `{"events":[{"id":2,"what":"second"}],"next":2}`
			switch q := r.URL.Query(); {
			case q.Has("node"):
				w.WriteHeader(http.StatusUnprocessableEntity)
				body = `{"title":"Unprocessable Entity","status":422,"errors":["unknown query parameter (query.node)"]}`
			case strings.HasSuffix(r.URL.Path, "/nodes"):
				body = nodes
			case q.Get("before") == "2":
				body = `{"events":[{"id":1,"what":"first"}]}`
			}
			_, _ = io.WriteString(w, body)
		}))
		t.Cleanup(server.Close)
		client, err := apiclient.Remote(server.URL, "", "")
		testutil.Must(t, err)
		t.Cleanup(client.Close)

		n := &node{t: t, api: client}
		var notes strings.Builder
		out := n.output(ctl.Env{Stderr: &notes}, "events")
		if !strings.HasPrefix(out, "TIME") || !strings.Contains(out, "first") || strings.Count(notes.String(), "too old") != wantNotes {
			t.Errorf("got %q and the notes %q", out, notes.String())
		}
		err = n.execute(t.Context(), ctl.Env{}, "events", "--node", "mqtt-1")
		if err == nil || !strings.Contains(err.Error(), "--console") {
			t.Errorf("got %v, want a remedy", err)
		}
	}
}
