package api_test

import (
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin/admintest"
)

// auditCase is a request and the record that it must leave. input is the body of a POST, and
// otherwise the query.
type auditCase struct{ input, action, about, result string }

func auditCases() map[string]auditCase {
	const noTransfer = "this node can neither export nor import"
	return map[string]auditCase{
		"GET /backup":  {"", "backup", "data directory", "a node on RocketMQ"},
		"GET /export":  {"", "export", "users, sessions and retained messages", noTransfer},
		"GET /payload": {"topic=%23", "download payload", "#", "not a topic name"},

		"POST /bans":              {`{"kind":"user","value":"u","purge":true}`, "ban and purge user", "u", "done"},
		"POST /client/disconnect": {`{"id":"c"}`, "disconnect", "c", "client not found"},
		"POST /follow":            {`{"filter":"a"}`, "follow", "a", "done"},
		"POST /import":            {"", "import", "sessions and retained messages", noTransfer},
		"POST /log-level":         {`{}`, "raise log level", "debug for 10m0s", "done"},
		"POST /nodes/drain":       {`{"node":"a"}`, "drain node", "a", "a standalone broker"},
		"POST /publish":           {`{"topic":"a"}`, "publish", "a", "done"},
		"POST /request":           {`{"topic":"a/{id}","timeout":0.01}`, "request", "a/{id}", "no reply"},
		"POST /retire":            {`{"broker":"a","to":"b"}`, "retire broker", `"a" to "b": failed`, "this node does not run on RocketMQ"},
		"POST /rewind":            {`{"kind":"session","name":"c","to":"1h"}`, "rewind", `session "c" to "1h"`, "nothing to rewind"},
		"POST /sessions/delete":   {`{"sessions":[{"id":"a"},{"id":"b"}]}`, "delete sessions", `0 of 2, from "a" to "b"`, "done"},
		"POST /users":             {`[{"username":"a"},{"username":"b"}]`, "set user", `2 users: "a", "b"`, "done"},
		"POST /users/add":         {`{"username":"v2"}`, "add user", "v2", "done"},
		"POST /users/end-old":     {`{"usernames":["a"]}`, "end old passwords", "a", "done"},
		"POST /users/delete":      {`{"usernames":["v"]}`, "delete user", "v", "done"},
		"POST /users/import":      {"", "import users", "a file", noTransfer},

		"DELETE /bans":             {"kind=user&value=v", "lift ban of user", "v", "ban not found"},
		"DELETE /bridge/set-aside": {"name=up&filter=a", "discard bridge messages", `1 of "up" with filter "a"`, "done"},
		"DELETE /client":           {"id=c", "delete session", "c", "client not found"},
		"DELETE /delayed":          {"client=c&expect=0", "cancel delayed messages", `0 with filter "" and client "c"`, "done"},
		"DELETE /delayed/message":  {"id=7", "cancel delayed message", "7", "no such delayed message"},
		"DELETE /follow":           {"client=c&filter=a", "follow no longer", "c a", "done"},
		"DELETE /log-level":        {"", "reset log level", "logLevel", "done"},
		"DELETE /nodes/drain":      {"node=a", "cancel drain", "a", "a standalone broker"},
		"DELETE /retained":         {"filter=a&expect=2", "clear retained messages", "a (2)", "unexpected number"},
		"DELETE /users":            {"username=v", "delete user", "v", "user not found"},
	}
}

func TestRetirementIsAuditedWithItsState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t, users(t), clustered)
		s.request(http.MethodPost, "/retire", "alice", `{"broker":"a","to":"b"}`)

		e := admintest.Events(t, s.node.Admin(), admin.EventQuery{Limit: 1}).Events[0]
		if e.What != "retire broker" || e.About != `"a" to "b": waiting` || e.Reason != "done" || e.User != "alice" {
			t.Errorf("recorded %+v", e)
		}
	})
}

// Every route that changes something, or that only operators may read, leaves exactly one record.
// The routes come from the OpenAPI document, so a new one fails until it has a case.
func TestEveryActionIsAudited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, cases := serve(t, users(t)), auditCases()
		for path, operations := range parseDocument(t).Paths {
			for method, op := range operations {
				name := strings.ToUpper(method) + " " + path
				needsRecord := method != "get" || slices.Equal(op.Roles, []string{"operator"})
				if _, listed := cases[name]; needsRecord && !listed {
					t.Errorf("%s needs an audit record in package admin, and a row in auditCases", name)
				}
			}
		}

		for i, name := range slices.Sorted(maps.Keys(cases)) {
			c := cases[name]
			if method, path, _ := strings.Cut(name, " "); method == http.MethodPost {
				s.request(method, path, "alice", c.input)
			} else {
				s.request(method, path+"?"+c.input, "alice", "")
			}

			events := admintest.Events(t, s.node.Admin(), admin.EventQuery{Limit: 100}).Events
			if lines := strings.Count(s.log.String(), "msg=operator "); len(events) != i+1 || lines != i+1 {
				t.Fatalf("%s left %d events and %d log lines", name, len(events)-i, lines-i)
			}
			e := events[0]
			if e.What != c.action || e.About != c.about || !strings.HasPrefix(e.Reason, c.result) || e.User != "alice" {
				t.Errorf("%s recorded %+v, want %+v", name, e, c)
			}
		}
		if b := s.node.Admin().FindBan("", "u", netip.Addr{}); b == nil || b.By != "alice" {
			t.Errorf("the ban does not name its author: %+v", b)
		}
	})
}

// A back end must not push the actions of operators out of the history, or flood the log.
func TestPublishersAreLoggedSparingly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const requests = 30
		s := serve(t, users(t))
		for range requests {
			s.request(http.MethodPost, "/publish", "shop", `{"topic":"a"}`)
		}

		events := admintest.Events(t, s.node.Admin(), admin.EventQuery{Limit: 100}).Events
		lines := strings.Count(s.log.String(), `msg="message published through the API" topic=a user=shop`)
		if len(events) != 0 || lines == 0 || lines == requests {
			t.Errorf("%d requests left %d events and %d log lines", requests, len(events), lines)
		}
	})
}
