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

// Whoever asks what a client may do hears what the server of httpAclUrl says too, or that it is away.
func TestExplainWhatAServerSays(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		b, _ := io.ReadAll(r.Body)
		verdict := "deny"
		if strings.Contains(string(b), `"username":"ann","action":"publish"`) {
			verdict = "allow"
		}
		_, _ = io.WriteString(w, `{"result":"`+verdict+`"}`)
	}))
	defer s.Close()
	c, _, err := LoadConfig(config.Options{Set: []string{"httpAclUrl=" + s.URL + "/acl?key=s3cret"}})
	if err != nil {
		t.Fatal(err)
	}
	lines, err := ExplainPermissions(c, "c", "ann", "a")
	want := []string{"subscribe no, says " + s.URL + "/acl", "publish   yes, says " + s.URL + "/acl"}
	if err != nil || len(lines) != 5 || !slices.Equal(lines[3:], want) {
		t.Errorf("%v, %q", err, lines)
	}
	s.Close()
	lines, err = ExplainPermissions(c, "c", "ann", "a/#")
	if err != nil || len(lines) != 2 || !strings.Contains(lines[1], "no, since the server of httpAclUrl cannot be asked") || strings.Contains(lines[1], "s3cret") {
		t.Errorf("%v, %q", err, lines)
	}
}
