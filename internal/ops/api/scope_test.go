package api

import (
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/danielgtaylor/huma/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin/admintest"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/peers/peerstest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestOperationNeedsAScope(t *testing.T) {
	api := New(nil, slog.New(slog.DiscardHandler))
	defer func() {
		if recover() == nil {
			t.Error("the operation was accepted")
		}
	}()
	api.newOperation(operation{right: operator.View, method: http.MethodGet, path: "/new"})
}

// Beside a node that cannot answer, every response that depends on the node says that it is
// incomplete. A standalone broker says nothing.
func TestRoutesReportTheirCoverage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		standalone := New(admintest.Start(t, admintest.Options{}).Admin(), slog.New(slog.DiscardHandler))
		clustered := New(admintest.Start(t, admintest.Options{Admin: func(o *admin.Options) {
			admintest.JoinCluster(o, new(peerstest.Network), 1, store.NodeRecord{ID: 2, Version: 8, HasVersion: true})
		}}).Admin(), slog.New(slog.DiscardHandler))

		for _, item := range clustered.huma.OpenAPI().Paths {
			for _, op := range []*huma.Operation{item.Get, item.Post, item.Delete} {
				if op == nil || op.Extensions["x-scope"] == shared {
					continue
				}
				takesNode := slices.ContainsFunc(op.Parameters, func(p *huma.Param) bool { return p.Name == "node" })
				if takesNode != (op.Extensions["x-scope"] == selectedNodes) || op.Responses["200"].Headers[coverageHeader] == nil {
					t.Errorf("%s: the parameters or the headers do not suit the scope", op.OperationID)
				}
				if w := callOperation(t, clustered, op); !strings.Contains(w.Header().Get(coverageHeader), `"complete":false`) {
					t.Errorf("%s: %d %v %.200s", op.OperationID, w.Code, w.Header(), w.Body)
				}
				w := callOperation(t, standalone, op)
				if w.Header().Get(coverageHeader) != "" || strings.Contains(w.Body.String(), `"nodeName"`) {
					t.Errorf("standalone %s: %v %.200s", op.OperationID, w.Header(), w.Body)
				}
			}
		}
	})
}

func callOperation(t *testing.T, api *API, op *huma.Operation) *httptest.ResponseRecorder {
	// Without a filter, the session log alone gives a complete list of clients.
	query := map[string]string{"/clients": "?listener=tcp"}[op.Path]
	body := map[string]string{"/follow": `"client":"a"`}[op.Path]
	ctx := operator.WithCaller(t.Context(), operator.Caller{Role: operator.Operator})
	w := httptest.NewRecorder()
	api.ServeHTTP(w, httptest.NewRequestWithContext(ctx, op.Method, Prefix+op.Path+query, strings.NewReader("{"+body+"}")))
	return w
}

func TestCoverageHeaderIsShortASCII(t *testing.T) {
	const name = "a\r\nb: \x7f\u202e温😀"
	for _, count := range []int{1, 1000} {
		text := formatCoverage(admin.NodeCoverage{
			Nodes: slices.Repeat([]admin.NodeRef{{Name: name}}, count), Missing: make([]admin.MissingNode, count),
			Note: strings.Repeat(name, count),
		})
		var got admin.NodeCoverage
		testutil.Must(t, json.Unmarshal([]byte(text), &got))
		unprintable := strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r > '~' })
		if unprintable || len(text) > maxCoverageBytes || !strings.HasPrefix(got.Note, name) {
			t.Errorf("got %q", text)
		}
	}
}
