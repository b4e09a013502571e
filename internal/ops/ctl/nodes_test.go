package ctl_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/apiclient"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/ctl"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// serveResponses answers each request by the last element of its path.
func serveResponses(t *testing.T, responses map[string]string) *node {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, responses[path.Base(r.URL.Path)])
	}))
	t.Cleanup(server.Close)
	client, err := apiclient.Remote(server.URL, "", "")
	testutil.Must(t, err)
	t.Cleanup(client.Close)
	return &node{t: t, api: client}
}

// The other nodes are shown with their text escaped, and do not make the command fail.
func TestStatusOfACluster(t *testing.T) {
	responses := map[string]string{
		"overview": `{"health":"well","cluster":{}}`,
		"nodes": `[{"id":"1","nodeName":"a","self":true,"state":"running","health":"look","load":{"clients":2},
				"problems":[{"name":"BridgeDown"}],
				"comparison":{"omitted":2,"differences":[{"key":"tagRules","values":[
					{"value":"","nodes":[{"nodeId":"1","nodeName":"a"}]},{"value":"\u001b[2J","nodes":[{"nodeId":"2"}]}]}]}},
			{"id":"2","nodeName":"\u001b[2J","state":"running","health":"ill","load":{"clients":3},
				"problems":[{"name":"CertificateExpired","text":"\u001b[2J"}],"problemsOmitted":4},
			{"id":"3","state":"old"},
			{"id":"4","nodeName":"d","state":"dead","stale":true,"load":{"clients":70},"problems":[{"name":"BridgeDown"}]}]`,
	}

	out := serveResponses(t, responses).output(ctl.Env{}, "status")
	words := strings.Join(strings.Fields(out), " ")
	for _, want := range []string{
		"3 nodes, 2 with problems, and 1 dead", "Total 5 clients", "Not counted 3", "3 no too old to answer", "d (4) no dead - -",
		"(2): CertificateExpired", "4 more", "Setting differs tagRules", "not set on a (1)", "omits 2 further differences",
		"a (1): BridgeDown", // a load balancer sent the first request to a healthy node
		"select one with --console", "d (4): BridgeDown, as above",
	} {
		if !strings.Contains(words, want) || strings.Contains(out, "\x1b") {
			t.Errorf("want %q and no escape character in %q", want, out)
		}
	}
}

func TestStatusSucceedsWithoutTheListOfNodes(t *testing.T) {
	var notes strings.Builder
	serveResponses(t, map[string]string{"overview": `{"health":"well","cluster":{}}`}).output(ctl.Env{Stderr: &notes}, "status")
	if !strings.Contains(notes.String(), "cannot be listed") {
		t.Errorf("got the notes %q", notes.String())
	}
}
