package api_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/base/descriptors"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// provision sends a request that must succeed, and decodes the response.
func provision[T any](s *service, method, path string, body any) (out T) {
	s.t.Helper()
	text, err := json.Marshal(body)
	testutil.Must(s.t, err)
	status, b := s.request(method, path, "factory", string(text))
	if status != http.StatusOK {
		s.t.Fatalf("%s %s: %d %s", method, path, status, b)
	}
	testutil.Must(s.t, json.Unmarshal(b, &out))
	return out
}

// checkSecret fails the test if a secret is in the log, the events or the list of users.
func (s *service) checkSecret(secret string) {
	s.t.Helper()
	_, events := s.request(http.MethodGet, "/events", "alice", "")
	_, list := s.request(http.MethodGet, "/users", "alice", "")
	if all := s.log.String() + string(events) + string(list); strings.Contains(all, secret) {
		s.t.Errorf("%q was revealed:\n%s", secret, all)
	}
}

func TestUnusualUserNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t, users(t))
		names := []string{"00:1a:2b:3c:4d:5e", "a/+/b", "a,b", "a+b", "a b", " a", "+", `<b>"&'`, "%2F", "../x", "#", "温度"}
		for _, name := range names {
			r := provision[admin.UserResult](s, http.MethodPost, "/users", map[string]any{"user_id": name, "is_superuser": false})
			s.checkSecret(r.Password)
			if r.Username != name || r.Result != "created" {
				t.Errorf("%q: %+v", name, r)
			}
		}
		s.checkSecret("$") // every hash has one
		slices.Sort(names)
		after := ""
		for _, name := range names {
			page := provision[admin.UserPage](s, http.MethodGet, "/users?limit=1&after="+url.QueryEscape(after), nil)
			after = page.Next
			if page.Users[0].Username != name || page.Total != len(names) {
				t.Errorf("got %+v, want %q", page, name)
			}
		}
		for _, name := range names {
			query := "?username=" + url.QueryEscape(name)
			if u := provision[admin.User](s, http.MethodGet, "/user"+query, nil); u.Username != name {
				t.Errorf("%q: %+v", name, u)
			}
			if status, b := s.request(http.MethodDelete, "/users"+query+"&username=50%", "factory", ""); status != 422 {
				t.Errorf("a malformed query: %d %s", status, b)
			}
			d := provision[admin.DeletedUsers](s, http.MethodDelete, "/users"+query+"&username=x,y", nil)
			if d.Deleted != 1 || !slices.Equal(d.NotFound, []string{"x,y"}) {
				t.Errorf("%q: %+v", name, d)
			}
			for method, path := range map[string]string{http.MethodGet: "/user", http.MethodDelete: "/users"} {
				if status, b := s.request(method, path+query, "factory", ""); status != 404 || !strings.Contains(string(b), "was deleted") {
					t.Errorf("%s %q: %d %s", method, name, status, b)
				}
			}
		}
		for _, action := range []string{"set", "delete"} {
			if want := `action="` + action + ` user" about=00:1a:2b:3c:4d:5e who=factory`; !strings.Contains(s.log.String(), want) {
				t.Errorf("the log lacks %s", want)
			}
		}
	})
}

func TestBadUsersChangeNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t, users(t))
		for item, want := range map[string]string{
			`{"username":"a","password":""}`:                           "password must be",
			`{"username":"a","password": null }`:                       "password must be",
			`{"username":"a","password":["s3cret"]}`:                   "password must be",
			`{"username":"a","passwd":"s3cret"}`:                       "unknown field passwd",
			`{"username":"a","Password":"s3cret"}`:                     "unknown field Password",
			`{"username":"a","password=s3cret":""}`:                    "unknown field",
			`{"username":"a","password_hash":"s3cret"}`:                "/users/import",
			`{"username":"a","password":"s3cret","password":"x"}`:      "twice",
			`{"username":"a","password":"s3cret","is_superuser":true}`: "aclFile",
			`{"username":"a","keepOldSeconds":-1}`:                     "integer",
			`{"username":"a","user_id":"b"}`:                           "differ",
			`{"username":"a","password":"s3cret\udce9"}`:               "Unicode",
			`{"password":"s3cret"}`:                                    "username is missing",
			`{"username":"a\ts3cret"}`:                                 "control",
			`{"username":"a","password":s3cret}`:                       "not valid JSON",
			"{\"username\":\"a\",\"password\":\"s3cret\xff\"}":         "not valid JSON",
			`"s3cret"`: "expected an object",

			`{"username":"a","password":"` + strings.Repeat("s3cret", 11_000) + `"}`: "password",
		} {
			for i, body := range []string{item, `[{"username":"good"},` + item + "]"} {
				status, b := s.request(http.MethodPost, "/users", "factory", body)
				named := i == 0 || want == "not valid JSON" || strings.Contains(string(b), "item 2")
				if status/100 != 4 || !named || !strings.Contains(string(b), want) || strings.Contains(string(b), "s3cret") {
					t.Errorf("%.80s: %d %s, want %q", body, status, b, want)
				}
			}
		}
		for _, c := range [][2]string{
			{"/users", `[{"username":"a"},{"user_id":"a"}]`},
			{"/users?password=s3cret", `{"username":"a"}`},
			{"/users/delete", `{"usernames":[{"username":"a","password":"s3cret"}]}`},
			{"/users/delete", `{"usernames":["a\ts3cret"]}`},
		} {
			if status, b := s.request(http.MethodPost, c[0], "factory", c[1]); status/100 != 4 || strings.Contains(string(b), "s3cret") {
				t.Errorf("%s: %d %s", c, status, b)
			}
		}
		if page := provision[admin.UserPage](s, http.MethodGet, "/users", nil); page.Total != 0 {
			t.Errorf("%+v", page)
		}
		s.checkSecret("s3cret")
	})
}

func TestFullBatchOfUsers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count = 10_000
		s := serve(t, users(t))
		names, items := make([]string, count), make([]map[string]any, count)
		for i := range names {
			names[i] = fmt.Sprintf("%0256d", i)
			items[i] = map[string]any{"username": names[i], "keepOldSeconds": 60, "is_superuser": false}
		}
		if out := provision[struct{ Users []admin.UserResult }](s, http.MethodPost, "/users", items); len(out.Users) != count {
			t.Errorf("%d results", len(out.Users))
		}
		out := provision[admin.DeletedUsers](s, http.MethodPost, "/users/delete", map[string]any{"usernames": names})
		if out.Deleted != count {
			t.Errorf("%d deleted", out.Deleted)
		}
		if log := s.log.String(); len(log) > 3000 || strings.Count(log, "and 9,997 more") != 2 {
			t.Errorf("the log is %.4000s", log)
		}
		if status, b := s.request(http.MethodPost, "/users", "factory", "["+strings.Repeat("{},", count)+"{}]"); status != 413 {
			t.Errorf("%d %s", status, b)
		}
	})
}

// holdSlowUser blocks each request for the user "slow" until finish is closed, and then refuses it.
func holdSlowUser(t *testing.T, pending, finish chan struct{}) func(*admin.Options) {
	return func(o *admin.Options) {
		o.ShadowOf = func(name string) string {
			if name == "slow" {
				pending <- struct{}{}
				testutil.Hold(t, finish)
				return "a file"
			}
			return ""
		}
	}
}

// Slow requests hold neither the connections nor the memory that a deletion needs.
func TestDeletionOvertakesSlowBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		testutil.AllowRaces(t)
		pending, finish := make(chan struct{}), make(chan struct{})
		s := serve(t, nil, holdSlowUser(t, pending, finish))
		var all sync.WaitGroup
		for i := range descriptors.Current().HTTP {
			body := `[{"username":"slow"},{"username":"b"}]`
			if i < 2 { // together, these have the size of the whole budget for bodies
				body += strings.Repeat(" ", 4<<20-len(body))
			}
			all.Go(func() { s.request(http.MethodPost, "/users", "", body) })
			testutil.Receive(t, pending)
		}
		ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
		defer cancel()
		for _, c := range [][3]string{
			{"/users", `{"username":"a"}`, "created"},
			{"/users/delete", `{"usernames":["a"]}` + strings.Repeat(" ", 100_000), `"deleted":1`},
		} {
			_, b := s.request(http.MethodPost, c[0], "", c[1], func(r *http.Request) { *r = *r.WithContext(ctx) })
			if !strings.Contains(string(b), c[2]) {
				t.Errorf("%s: %s", c[0], b)
			}
		}
		close(finish)
		all.Wait()
	})
}

func TestPendingBatchesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		testutil.AllowRaces(t)
		pending, finish := make(chan struct{}), make(chan struct{})
		s := serve(t, nil, holdSlowUser(t, pending, finish))
		body := `[{"username":"slow"}` + strings.Repeat(`,{"username":"b"}`, 9999) + "]"
		var all sync.WaitGroup
		for range 12 {
			all.Go(func() { s.request(http.MethodPost, "/users", "", body) })
			testutil.Receive(t, pending)
		}
		for body, want := range map[string]int{strings.Replace(body, "slow", "fast", 1): 503, `{"username":"a"}`: 200} {
			if status, b := s.request(http.MethodPost, "/users", "", body); status != want {
				t.Errorf("%.30s: %d %s, want %d", body, status, b, want)
			}
		}
		close(finish)
		all.Wait()
	})
}

// The provisioner is admitted only to the routes for users, which TestDocumentedRoles enforces.
func TestProvisionerRoutes(t *testing.T) {
	for path, operations := range parseDocument(t).Paths {
		for method, op := range operations {
			forUsers := strings.HasPrefix(path, "/user")
			if slices.Contains(op.Roles, "provisioner") != forUsers ||
				(forUsers && slices.Contains(op.Roles, "viewer") != (method == "get")) {
				t.Errorf("%s %s admits %v", method, path, op.Roles)
			}
		}
	}
}
