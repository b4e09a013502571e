package api_test

import (
	"bytes"
	"encoding/json"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestDelayedRoutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t, users(t))
		for i, name := range []string{"a/1", "a/2", "b"} {
			done := store.NewWaiter()
			s.node.Store().Delay(&store.Delayed{
				Message: store.Message{Topic: name, Payload: []byte("secret")}, Publisher: "dev",
				Due: time.Now().UnixMilli() + 3_600_000 + int64(i),
			}, done, 0)
			testutil.Must(t, done.Wait())
		}
		var page admin.DelayedPage
		_, body := s.request(http.MethodGet, "/delayed?filter=a/%23&client=dev&limit=1", "alice", "")
		testutil.Must(t, json.Unmarshal(body, &page))
		if len(page.Messages) != 1 || page.Messages[0].Message.Topic != "a/1" || page.Next == "" || page.Pending != 3 {
			t.Fatalf("the first page is %s", body)
		}
		one := "/delayed/message?id=" + page.Messages[0].ID
		for _, c := range []struct {
			method, path, user string
			status             int
			text               string
		}{
			{http.MethodGet, "/delayed?after=" + page.Next, "alice", http.StatusOK, "secret"},
			{http.MethodGet, one, "alice", http.StatusOK, "secret"},
			{http.MethodGet, "/delayed", "bob", http.StatusOK, "a/2"},
			{http.MethodGet, one, "bob", http.StatusOK, "a/1"},
			{http.MethodGet, "/delayed", "shop", http.StatusForbidden, ""},
			{http.MethodGet, "/delayed?after=x", "alice", http.StatusBadRequest, "cursor"},
			{http.MethodGet, "/delayed?filter=a%23", "alice", http.StatusBadRequest, "filter"},
			{http.MethodGet, "/delayed/count?filter=a/%2B", "bob", http.StatusOK, `"count":2`},
			{http.MethodDelete, one, "bob", http.StatusForbidden, ""},
			{http.MethodDelete, "/delayed?expect=3", "bob", http.StatusForbidden, ""},
			{http.MethodDelete, one, "alice", http.StatusOK, `"canceled":1`},
			{http.MethodDelete, one, "alice", http.StatusNotFound, ""},
			{http.MethodGet, "/delayed/message?id=00", "alice", http.StatusNotFound, ""},
			{http.MethodDelete, "/delayed?expect=1", "alice", http.StatusConflict, ""},
			{http.MethodDelete, "/delayed?expect=2&client=other", "alice", http.StatusOK, `"canceled":0`},
			{http.MethodDelete, "/delayed?expect=2", "alice", http.StatusOK, `"canceled":2`},
		} {
			status, body := s.request(c.method, c.path, c.user, "")
			if status != c.status || !bytes.Contains(body, []byte(c.text)) ||
				(c.user != "alice" && bytes.Contains(body, []byte("secret"))) {
				t.Errorf("%s %s as %s: %d %s", c.method, c.path, c.user, status, body)
			}
		}
	})
}
