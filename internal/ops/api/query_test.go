package api_test

import (
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestNoFilterIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t, nil)
		for want, requests := range map[int][]string{
			http.StatusUnprocessableEntity: {
				"GET /sessions?user=", "GET /sessions?offline=&search=", "GET /sessions?search=50%", "GET /sessions?usr=a;b",
				"GET /clients?user=&user=a", "GET /retained?filter=%zz", "DELETE /delayed?client=&expect=1",
				"DELETE /bridge/set-aside?name=up&filter=", "DELETE /users?username=a;username=b",
				"GET /sessions?user=&offline", "GET /sessions?user&offline", "GET /sessions?%75ser=&offline",
				"DELETE /delayed?client=&filter=a&expect=1", "DELETE /users?username=a&username=",
			},
			http.StatusOK: {
				"GET /sessions?offline&after=", "GET /sessions?user=a;b", "GET /sessions?user=a&user=a", "GET /clients?user=",
				"GET /users/in-use?username=a&username=b", "GET /delayed?client=&filter=", "DELETE /delayed?filter=a&expect=1",
			},
		} {
			for _, request := range requests {
				method, path, _ := strings.Cut(request, " ")
				if status, b := s.request(method, path, "", ""); status != want {
					t.Errorf("%s: %d %s", request, status, b)
				}
			}
		}
	})
}

// eachPage follows the cursors of a list. path must end with ? or &.
func (s *service) eachPage(path string, visit func(body string)) {
	s.t.Helper()
	for after, more := "", true; more; more = after != "" {
		var page struct{ Next string }
		status, b := s.request(http.MethodGet, path+"after="+url.QueryEscape(after), "", "")
		if status != http.StatusOK || json.Unmarshal(b, &page) != nil {
			s.t.Fatalf("%s with a cursor of %d bytes: %d %.200s", path, len(after), status, b)
		}
		visit(string(b))
		after = page.Next
	}
}

func TestPagesOfSessionsCanBeDeleted(t *testing.T) {
	for count, suffix := range map[int]string{admin.MaxPageSize + 1: "", 4: strings.Repeat("<", 16<<10)} {
		synctest.Test(t, func(t *testing.T) {
			s := serve(t, nil)
			var writes store.WriteGroup
			for i := range count {
				for _, c := range []store.Change{{Kind: store.Connect}, {Kind: store.Detach}} {
					c.Client, c.Expiry = fmt.Sprint(i, suffix), math.MaxUint32
					s.node.Store().Change(&c, writes.Add(), 0)
				}
			}
			testutil.Must(t, writes.Wait())
			for _, order := range []string{"id", "newest"} {
				s.eachPage(fmt.Sprintf("/clients?sort=%s&limit=%d&", order, count/2), func(string) {})
			}

			deleted := 0
			s.eachPage("/sessions?", func(page string) {
				var done admin.SessionDeletion
				_, b := s.request(http.MethodPost, "/sessions/delete", "", page)
				testutil.Must(t, json.Unmarshal(b, &done))
				deleted += done.Deleted
			})
			if deleted != count {
				t.Errorf("deleted %d of %d sessions", deleted, count)
			}
		})
	}
}

func TestLongestTopicAsCursor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t, nil)
		var writes store.WriteGroup
		for _, letter := range []string{"a", "b"} {
			m := &store.Message{Topic: "t/" + strings.Repeat(letter, math.MaxUint16-2), Payload: []byte("x"), Retain: true}
			s.node.Store().SetRetained(m, writes.Add(), 0)
		}
		testutil.Must(t, writes.Wait())

		found := 0
		s.eachPage("/retained?limit=1&", func(page string) { found += strings.Count(page, `"topic":`) })
		if found != 2 {
			t.Errorf("found %d of 2 messages", found)
		}
	})
}
