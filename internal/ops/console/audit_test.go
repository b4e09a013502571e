package console_test

import (
	"net/url"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin/admintest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// findForms returns the paths that take a POST, including those that exist only in a cluster.
func findForms(t *testing.T) (paths []string) {
	t.Helper()
	for _, route := range openWith(t, false, clustered).routes {
		if path, ok := strings.CutPrefix(route, "POST "); ok && path != "/login" && path != "/logout" {
			paths = append(paths, path)
		}
	}
	return paths
}

// Every form leaves one record, with the same words as its counterpart in the API.
func TestEveryFormIsAudited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := openWith(t, false, clustered)
		cases := map[string]struct{ form, action, about string }{
			"/publish":            {"topic=a", "publish", "a"},
			"/follow":             {"filter=a", "follow", "a"},
			"/follow/end":         {"client=c", "follow no longer", "c"},
			"/client/disconnect":  {"id=c", "disconnect", "c"},
			"/client/delete":      {"id=c", "delete session", "c"},
			"/nodes/drain":        {"node=n", "drain node", "n"},
			"/nodes/drain/cancel": {"node=n", "cancel drain", "n"},
			"/rewind":             {"kind=session&name=c&to=1h", "rewind", `session "c" to "1h"`},
			"/bans/add":           {"key=user:u&seconds=0", "ban user", "u"},
			"/bans/lift":          {"kind=user&value=u", "lift ban of user", "u"},
			"/bridges/discard":    {"name=b", "discard bridge messages", `0 of "b" with filter ""`},
			"/users/import":       {"", "import users", "a file"},
			"/delayed/cancel":     {"id=7", "cancel delayed message", "7"},
			"/retained/clear":     {"filter=a&expect=2", "clear retained messages", "a (2)"},
			"/users/set":          {"username=u&revision=" + b.node.Admin().UserRevision("u"), "set user", "u"},
			"/users/end-old":      {"username=u", "end old passwords", "u"},
			"/users/delete":       {"username=v", "delete user", "v"},
		}
		paths := findForms(t)
		if len(paths) != len(cases) {
			t.Fatalf("each of these forms needs exactly one case: %q", paths)
		}

		for i, path := range paths {
			c := cases[path]
			form, err := url.ParseQuery(c.form)
			testutil.Must(t, err)
			if path == "/users/import" {
				b.upload(path, "username,password\n")
			} else {
				b.post(path, form)
			}

			events := admintest.Events(t, b.node.Admin(), admin.EventQuery{Limit: 100}).Events
			if len(events) != i+1 {
				t.Fatalf("%s left %d records", path, len(events)-i)
			}
			if e := events[0]; e.What != c.action || e.About != c.about || e.Address != "127.0.0.1" {
				t.Errorf("%s recorded %+v, want %q about %q", path, e, c.action, c.about)
			}
		}
	})
}
