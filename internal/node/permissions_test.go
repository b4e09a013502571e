package node

import (
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

// ExplainPermissions includes the decisions of the httpAclUrl server, or reports that the server is
// unavailable.
func TestExplainIncludesServerDecisions(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		b, _ := io.ReadAll(r.Body)
		decision := "deny"
		if strings.Contains(string(b), `"username":"ann","action":"publish"`) {
			decision = "allow"
		}
		_, _ = io.WriteString(w, `{"result":"`+decision+`"}`)
	}))
	defer s.Close()
	c, _, err := LoadConfig(config.Options{Set: []string{"httpAclUrl=" + s.URL + "/acl?key=s3cret"}})
	if err != nil {
		t.Fatal(err)
	}
	lines, err := ExplainPermissions(c, "", "c", "ann", "a")
	want := []string{"subscribe no, according to " + s.URL, "publish   yes, according to " + s.URL}
	if err != nil || len(lines) != 5 || !slices.Equal(lines[3:], want) {
		t.Errorf("%v, %q", err, lines)
	}
	s.Close()
	lines, err = ExplainPermissions(c, "", "c", "ann", "a/#")
	if err != nil || len(lines) != 2 || !strings.Contains(lines[1], "no, because the request to httpAclUrl failed") ||
		strings.Contains(lines[1], "s3cret") {
		t.Errorf("%v, %q", err, lines)
	}
}

func TestHookCacheFollowsMemoryLimit(t *testing.T) {
	c, _ := mustLoad(t, config.Options{DataDir: t.TempDir(), Set: []string{"memoryLimit=64MB"}})
	if got := hookOptions(c, nil).MaxCached; got < 1000 || got > 10_000 {
		t.Errorf("a small node caches %d answers", got)
	}
}
