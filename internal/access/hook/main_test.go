package hook

import (
	"cmp"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"

	"go.uber.org/goleak"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// serve starts a server, on either clock, and returns its URL.
func serve(t testing.TB, h http.HandlerFunc) string {
	t.Helper()
	s := unstartedServer(t, h)
	s.Start()
	return s.URL
}

func unstartedServer(t testing.TB, h http.HandlerFunc) *httptest.Server {
	t.Helper()
	s := &httptest.Server{
		Listener: memnet.Listen(t, "127.0.0.1:0"),
		Config:   &http.Server{Handler: h, ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelInfo)},
	}
	t.Cleanup(s.Close)
	return s
}

// orTestDialer returns dial if it is set, and otherwise a dialer that reaches the test's servers.
// On the real clock that is nil, which selects the dialer that a node uses.
func orTestDialer(t testing.TB, dial dialFunc) dialFunc {
	if dial == nil && testutil.OnFakeClock() {
		return memnet.Dialer(t)
	}
	return dial
}

// respond returns a handler that always sends the same response. headers are names and values.
func respond(status int, body string, headers ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		for h := range slices.Chunk(headers, 2) {
			w.Header().Set(h[0], h[1])
		}
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}
}

// neverRespond is a handler that waits until the client gives up.
func neverRespond(_ http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body) // net/http notices a closed connection only after the body
	<-r.Context().Done()
}

// reply is a canned HTTP response.
type reply struct {
	status          int
	mediaType, body string
}

// server is a fake hook server. It records requests, and sends the reply for their path or the
// default reply.
type server struct {
	url string

	mu       sync.Mutex
	replies  map[string]reply // "" is the default
	requests []string
}

func newServer(t testing.TB, otherwise reply) *server {
	s := &server{replies: map[string]reply{"": otherwise}}
	s.url = serve(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		s.mu.Lock()
		defer s.mu.Unlock()
		parts := []string{
			r.Method, r.URL.RequestURI(), r.Header.Get("Content-Type"), r.Header.Get("Vernemq-Hook"), r.Header.Get("Authorization"),
		}
		s.requests = append(s.requests, strings.Join(append(strings.Fields(strings.Join(parts, " ")), string(body)), " "))
		answer, found := s.replies[r.URL.Path]
		if !found {
			answer = s.replies[""]
		}
		w.Header()["Content-Type"] = []string{answer.mediaType}
		w.WriteHeader(answer.status)
		_, _ = io.WriteString(w, answer.body)
	})
	return s
}

func (s *server) set(path string, r reply) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.replies[path] = r
}

// take returns the requests since the last call.
func (s *server) take() (requests []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	requests, s.requests = s.requests, nil
	return requests
}

func newLogin(t testing.TB, o Options) *Login {
	t.Helper()
	o.Login.Timeout, o.Dial = cmp.Or(o.Login.Timeout, testutil.Timeout), orTestDialer(t, o.Dial)
	l, err := NewLogin(o)
	testutil.Must(t, err)
	t.Cleanup(l.Close)
	return l
}

func newPermissions(t testing.TB, o Options) *Permissions {
	t.Helper()
	o.ACL.Timeout, o.Dial = cmp.Or(o.ACL.Timeout, testutil.Timeout), orTestDialer(t, o.Dial)
	p, err := NewPermissions(o)
	testutil.Must(t, err)
	t.Cleanup(p.Close)
	return p
}

func connectAs(user, password string) *auth.Request {
	return &auth.Request{
		ClientID: "c1", HasUsername: user != "", Username: user, HasPassword: password != "", Password: []byte(password),
		CleanStart: true, Remote: netip.MustParseAddrPort("192.0.2.7:4711"), Listener: "tcp",
	}
}

func publishAs(user, topic string) *auth.AuthzRequest {
	return &auth.AuthzRequest{Client: connectAs(user, ""), Action: acl.Publish, Topic: topic}
}

// allowWith returns a JSON response that allows a request, and has further fields.
func allowWith(fields string) reply {
	return reply{200, mediaJSON, `{"result":"allow",` + fields + `}`}
}
