package api_test

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"go.uber.org/goleak"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin/admintest"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/api"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/peers/peerstest"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/listen"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

var update = flag.Bool("update", false, "rewrite docs/openapi.json")

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// service is an API server on a loopback port.
type service struct {
	t      *testing.T
	node   *admintest.Node
	url    string
	client *http.Client
	log    bytes.Buffer
	*api.Server
}

// users returns the operator alice, the viewer bob, the publisher shop and the provisioner factory.
// Each password equals the user name.
func users(t *testing.T) *operator.Accounts {
	t.Helper()
	text := ""
	for name, role := range map[string]string{"alice": "operator", "bob": "viewer", "shop": "publisher", "factory": "provisioner"} {
		hash, err := auth.HashPassword(name, 1)
		if err != nil {
			t.Fatal(err)
		}
		text += name + ":" + hash + ":" + role + "\n"
	}
	u, err := operator.ParseUsers([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return operator.NewAccounts(u)
}

func clustered(o *admin.Options) { admintest.JoinCluster(o, new(peerstest.Network), 1) }

func serve(t *testing.T, accounts *operator.Accounts, change ...func(*admin.Options)) *service {
	t.Helper()
	s := &service{t: t}
	log := slog.New(slog.NewTextHandler(&s.log, nil))
	s.node = admintest.Start(t, admintest.Options{Admin: func(o *admin.Options) {
		o.Log = log
		o.Bridges = func() []admin.Bridge {
			return []admin.Bridge{{Name: "up", State: "stalled", Topics: []string{"t out 1"}}}
		}
		o.DiscardSetAside = func(context.Context, string, string) (int, bool) { return 1, true }
		for _, f := range change {
			f(o)
		}
	}})
	s.Server = api.NewServer(api.NewAccessControl(accounts), api.Waiting(func() error { return nil }), slog.DiscardHandler)
	s.Debug = api.Debug(http.NotFoundHandler(), log)
	s.AllowRequests(s.node.Lender(maxParked))
	s.Use(api.New(s.node.Admin(), log))
	addr, err := s.Listen(listen.WithOpener(t.Context(), memnet.Opener(t)), "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s.client = memnet.HTTPClient(t)
	t.Cleanup(func() {
		s.client.CloseIdleConnections()
		if err := s.Shutdown(context.Background()); err != nil {
			t.Error(err)
		}
	})
	s.url = "http://" + addr.String() + api.Prefix
	return s
}

// request sends a request as the given user, and returns the status and the body. It checks that
// any error response is a Fault with a hint.
func (s *service) request(method, path, user, body string, change ...func(*http.Request)) (int, []byte) {
	s.t.Helper()
	r, err := http.NewRequestWithContext(s.t.Context(), method, s.url+path, strings.NewReader(body))
	if err != nil {
		s.t.Fatal(err)
	}
	if user != "" {
		r.SetBasicAuth(user, user)
	}
	for _, f := range change {
		f(r)
	}
	testutil.Settle(s.t)
	resp, err := s.client.Do(r)
	if err != nil {
		s.t.Fatal(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		s.t.Fatal(err)
	}
	if resp.StatusCode >= 400 {
		var p api.Fault
		if err := json.Unmarshal(b, &p); err != nil || p.Title == "" || p.Hint == "" || p.Status != resp.StatusCode ||
			resp.Header.Get("Content-Type") != "application/problem+json" {
			s.t.Errorf("%s %s: %d %s is not a problem details object with a hint", method, path, resp.StatusCode, b)
		}
	}
	testutil.Settle(s.t)
	return resp.StatusCode, b
}

// document returns the OpenAPI document that the server serves.
func (s *service) document() []byte {
	s.t.Helper()
	status, b := s.request(http.MethodGet, "/openapi.json", "", "")
	if status != http.StatusOK {
		s.t.Fatalf("%d %s", status, b)
	}
	var out bytes.Buffer
	if err := json.Indent(&out, b, "", "  "); err != nil {
		s.t.Fatal(err)
	}
	return append(out.Bytes(), '\n')
}

// docs/openapi.json matches the document that the server serves.
func TestDocument(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const path = "../../../docs/openapi.json"
		want := serve(t, nil).document()
		got, err := os.ReadFile(path)
		if bytes.Equal(got, want) {
			return
		}
		if !*update {
			t.Fatalf("docs/openapi.json is out of date (%v); run: go test ./internal/ops/api -update", err)
		}
		if err := os.WriteFile(path, want, 0o644); err != nil {
			t.Fatal(err)
		}
	})
}

// The response of every route conforms to the OpenAPI document.
func TestResponsesMatchTheDocument(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t, nil, clustered)
		c := s.node.Connect("dev-1")
		c.TrySubscribe(1, "a/#", "$share/g/b")
		c.PublishRetained("a/b", "on", 1)
		s.node.Connect("dev-2").MustSend(&mqtt.Disconnect{})
		s.node.AwaitEnd("dev-2")
		s.node.Connect("dev-3")
		s.node.Connect("dev-4").MustSend(&mqtt.Disconnect{})
		s.node.AwaitEnd("dev-4")

		var doc struct{ Paths map[string]*huma.PathItem }
		if err := json.Unmarshal(s.document(), &doc); err != nil {
			t.Fatal(err)
		}
		if status, b := s.request(http.MethodPost, "/bans", "", `{"kind":"user","value":"eve"}`); status != http.StatusOK {
			t.Fatalf("%d %s", status, b)
		}
		s.request(http.MethodPost, "/users", "", `[{"username":"a"},{"username":"b"}]`)
		query := map[string]string{
			"GET /user": "?username=a", "DELETE /users": "?username=b", "GET /users/in-use": "?username=a",
			"DELETE /bans": "?kind=user&value=eve", "GET /client": "?id=dev-1", "DELETE /client": "?id=dev-2",
			"DELETE /retained": "?filter=a/b&expect=1", "GET /messages": "?filter=a/%23", "GET /explain": "?topic=a/b&client=dev-1",
			"GET /messages/history": "?filter=a/%23", "GET /topic": "?name=a/b", "DELETE /delayed": "?expect=0",
			"GET /client/backlog": "?id=dev-4", "DELETE /bridge/set-aside": "?name=up",
			"GET /receipt": "?client=dev-4&position=log-0-1",
		}
		body := map[string]string{
			"POST /users":             `{"username":"c"}`,
			"POST /users/add":         `{"username":"a"}`,
			"POST /users/end-old":     `{"usernames":["a"]}`,
			"POST /users/delete":      `{"usernames":["d"]}`,
			"POST /bans":              `{"kind":"address","value":"10.0.0.0/8","reason":"scan","seconds":60}`,
			"POST /log-level":         `{}`,
			"POST /sessions/delete":   `{"sessions":[{"id":"dev-9","revision":"7"}]}`,
			"POST /retire":            `{"broker":"b"}`,
			"POST /rewind":            `{"kind":"group","name":"$share/g/b","to":"1h"}`,
			"POST /client/disconnect": `{"id":"dev-3"}`, "POST /follow": `{"filter":"a/#","minutes":5}`,
			"POST /publish": `{"topic":"a/b","payload":"b24=","encoding":"base64","qos":0,"userProperties":{"k":"v"}}`,
		}
		registry := schemas(t, s.document())
		for path, item := range doc.Paths {
			for method, op := range map[string]*huma.Operation{
				http.MethodGet: item.Get, http.MethodPost: item.Post, http.MethodDelete: item.Delete,
			} {
				// Downloads, streams and the following routes have their own tests.
				hasOwnTest := path == "/delayed/message" || path == "/request" || path == "/nodes/drain"
				if op == nil || op.Responses["200"].Content["application/json"] == nil || hasOwnTest {
					continue
				}
				key := method + " " + path
				status, b := s.request(method, path+query[key], "", body[key])
				if status != http.StatusOK {
					t.Errorf("%s: %d %s", key, status, b)
					continue
				}
				var answer any
				if err := json.Unmarshal(b, &answer); err != nil {
					t.Fatal(err)
				}
				var result huma.ValidateResult
				huma.Validate(registry, op.Responses["200"].Content["application/json"].Schema, huma.NewPathBuffer(nil, 0),
					huma.ModeReadFromServer, answer, &result)
				for _, err := range result.Errors {
					t.Errorf("%s: %v", key, err)
				}
				result.Reset()
				huma.Validate(registry, op.Responses["200"].Content["application/json"].Schema, huma.NewPathBuffer(nil, 0),
					huma.ModeReadFromServer, map[string]any{"no": "answer"}, &result)
				if len(result.Errors) == 0 {
					t.Errorf("%s: the schema accepts any response", key)
				}
			}
		}
	})
}

// schemas returns a registry of the schemas in an OpenAPI document.
func schemas(t *testing.T, document []byte) huma.Registry {
	t.Helper()
	var doc struct {
		Components struct{ Schemas map[string]*huma.Schema }
	}
	if err := json.Unmarshal(document, &doc); err != nil {
		t.Fatal(err)
	}
	return fixed{huma.NewMapRegistry("#/components/schemas/", huma.DefaultSchemaNamer), doc.Components.Schemas}
}

type fixed struct {
	huma.Registry
	all map[string]*huma.Schema
}

// SchemaFromRef implements huma.Registry.
func (f fixed) SchemaFromRef(ref string) *huma.Schema {
	s := f.all[filepath.Base(ref)]
	s.PrecomputeMessages()
	return s
}

// Each role can do exactly what it is allowed to, and a caller without a login can do nothing.
func TestRoles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t, users(t))
		s.node.Connect("dev-1").PublishRetained("a", "secret", 1)
		const publish = `{"topic":"a/b"}`
		for _, c := range []struct {
			user, method, path, body string
			want                     int
		}{
			{"", http.MethodGet, "/overview", "", http.StatusUnauthorized},
			{"eve", http.MethodGet, "/overview", "", http.StatusUnauthorized},
			{"bob", http.MethodGet, "/clients", "", http.StatusOK},
			{"bob", http.MethodPost, "/publish", publish, http.StatusForbidden},
			{"bob", http.MethodPost, "/client/disconnect", `{"id":"dev-1"}`, http.StatusForbidden},
			{"bob", http.MethodDelete, "/client?id=dev-1", "", http.StatusForbidden},
			{"bob", http.MethodDelete, "/retained?filter=a&expect=1", "", http.StatusForbidden},
			{"bob", http.MethodPost, "/publish", `{"not":"valid"}`, http.StatusForbidden},
			{"bob", http.MethodGet, "/backup", "", http.StatusForbidden},
			{"shop", http.MethodGet, "/backup", "", http.StatusForbidden},
			{"bob", http.MethodGet, "/bans", "", http.StatusOK},
			{"bob", http.MethodPost, "/bans", `{"kind":"user","value":"alice"}`, http.StatusForbidden},
			{"bob", http.MethodDelete, "/bans?kind=user&value=bob", "", http.StatusForbidden},
			{"shop", http.MethodPost, "/publish", publish, http.StatusOK},
			{"shop", http.MethodGet, "/clients", "", http.StatusForbidden},
			{"alice", http.MethodPost, "/publish", publish, http.StatusOK},
			{"alice", http.MethodDelete, "/client?id=dev-1", "", http.StatusOK},
		} {
			if status, b := s.request(c.method, c.path, c.user, c.body); status != c.want {
				t.Errorf("%s: %s %s: %d %s, want %d", c.user, c.method, c.path, status, b, c.want)
			}
		}
		for user, sees := range map[string]bool{"bob": false, "alice": true} {
			if _, b := s.request(http.MethodGet, "/retained", user, ""); bytes.Contains(b, []byte("secret")) != sees {
				t.Errorf("%s received %s", user, b)
			}
		}
		for _, want := range []string{`action=publish`, `action="delete session" about=dev-1 who=alice from=127.0.0.1 result=done`} {
			if !strings.Contains(s.log.String(), want) {
				t.Errorf("the log does not contain %s:\n%s", want, s.log.String())
			}
		}
	})
}

// Another site can neither read nor change anything, even through DNS rebinding. Without a login,
// requests through a proxy are refused.
func TestOtherSites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t, nil)
		head := func(name, value string) func(*http.Request) {
			return func(r *http.Request) { r.Header.Set(name, value) }
		}
		for name, c := range map[string]struct {
			change func(*http.Request)
			want   int
		}{
			"same origin":        {head("Sec-Fetch-Site", "same-origin"), http.StatusOK},
			"a program":          {func(*http.Request) {}, http.StatusOK},
			"cross site":         {head("Sec-Fetch-Site", "cross-site"), http.StatusForbidden},
			"Origin header only": {head("Origin", "https://example.com"), http.StatusForbidden},
			"DNS rebinding":      {func(r *http.Request) { r.Host = "example.com" }, http.StatusMisdirectedRequest},
			"a proxy":            {head("X-Forwarded-For", "10.0.0.1"), http.StatusForbidden},
			"localhost":          {func(r *http.Request) { r.Host = "localhost:9091" }, http.StatusOK},
			"IPv6 loopback":      {func(r *http.Request) { r.Host = "[::1]:9091" }, http.StatusOK},
		} {
			if status, b := s.request(http.MethodPost, "/publish", "", `{"topic":"a"}`, c.change); status != c.want {
				t.Errorf("%s: %d %s, want %d", name, status, b, c.want)
			}
		}
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, s.url+"/overview", http.NoBody)
		r.RequestURI = ""
		resp, err := s.client.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		if resp.Header.Get("Access-Control-Allow-Origin") != "" || !strings.HasPrefix(resp.Header.Get("Content-Security-Policy"),
			"default-src 'none'") {
			t.Errorf("headers: %v", resp.Header)
		}
	})
}

// Invalid requests get the right status, and unusual client IDs do not break a request.
func TestRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t, nil)
		for path, want := range map[string]int{
			"/client": http.StatusUnprocessableEntity, "/client?id=nobody": http.StatusNotFound,
			"/clients?limit=0": http.StatusUnprocessableEntity, "/clients?find=x": http.StatusUnprocessableEntity,
			"/nothing": http.StatusNotFound, "/retained?filter=a/%23/b": http.StatusBadRequest,
			"/retained?after=%C3%A9": http.StatusBadRequest,
		} {
			if status, b := s.request(http.MethodGet, path, "", ""); status != want {
				t.Errorf("%s: %d %s, want %d", path, status, b, want)
			}
		}
		for _, id := range []string{"../../x", "a/b?c=d&e#f", "<img src=x>", "%2F", "a b", "é\u202e"} {
			s.node.Connect(id)
			status, b := s.request(http.MethodGet, "/client?id="+url.QueryEscape(id), "", "")
			var c struct{ ID string }
			if err := json.Unmarshal(b, &c); status != http.StatusOK || err != nil || c.ID != id {
				t.Errorf("%q: %d %s", id, status, b)
			}
		}
	})
}

// Only the owner can use the Unix socket, and needs no password there.
func TestSocket(t *testing.T) {
	s := serve(t, users(t))
	path := filepath.Join(t.TempDir(), "api.sock")
	if err := os.WriteFile(path, nil, 0o644); err != nil { // a stale file, as a crash would leave
		t.Fatal(err)
	}
	if err := s.ListenOnSocket(t.Context(), path); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("%v, %v", info.Mode(), err)
	}
	transport := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", path)
	}}
	defer transport.CloseIdleConnections()
	client := http.Client{Transport: transport, Timeout: time.Minute}
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://node"+api.Prefix+"/publish",
		strings.NewReader(`{"topic":"a"}`))
	if err != nil {
		t.Fatal(err)
	}
	resp, err := client.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		t.Errorf("%s", resp.Status)
	}
}

func TestBodiesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t, nil)
		var unknown strings.Builder
		for i := range 1000 {
			fmt.Fprintf(&unknown, `"key%d":"%s",`, i, strings.Repeat("s3cret", 100))
		}
		for name, tt := range map[string]struct {
			body string
			want int
		}{
			"unknown keys":    {"{" + unknown.String() + `"topic":"a"}`, http.StatusUnprocessableEntity},
			"many values":     {"[" + strings.Repeat("{},", 10_000) + "{}]", http.StatusRequestEntityTooLarge},
			"commas in text":  {`{"topic":"a","payload":"\"` + strings.Repeat(",", 100_000) + `"}`, http.StatusOK},
			"not JSON":        {`{"topic":"s3cret`, http.StatusBadRequest},
			"a long property": {`{"topic":"a","userProperties":{"k":"` + strings.Repeat("v", 1<<16) + `"}}`, http.StatusBadRequest},
		} {
			status, answer := s.request(http.MethodPost, "/publish", "", tt.body)
			if status != tt.want || len(answer) > 4096 || bytes.Contains(answer, []byte("s3cret")) {
				t.Errorf("%s: %d %.500s", name, status, answer)
			}
		}
	})
}

func TestBanPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t, nil)
		for _, id := range []string{"c:3", "c:1", "c:2"} {
			s.request(http.MethodPost, "/bans", "", `{"kind":"client","value":"`+id+`"}`)
		}
		var got []string
		for after, more := "", true; more; more = after != "" {
			var page admin.BanPage
			_, b := s.request(http.MethodGet, "/bans?limit=2&after="+url.QueryEscape(after), "", "")
			testutil.Must(t, json.Unmarshal(b, &page))
			for _, ban := range page.Bans {
				got = append(got, ban.Value)
			}
			after = page.Next
		}
		if strings.Join(got, " ") != "c:1 c:2 c:3" {
			t.Error(got)
		}
		status, _ := s.request(http.MethodPost, "/bans", "", `{"kind":"address","value":"example.com"}`)
		if status != http.StatusBadRequest {
			t.Error(status)
		}
		if status, _ := s.request(http.MethodDelete, "/bans?kind=user&value=nobody", "", ""); status != http.StatusNotFound {
			t.Error(status)
		}
	})
}
