package hook

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"testing"

	"go.uber.org/goleak"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func serve(t testing.TB, h http.HandlerFunc) string {
	t.Helper()
	s := httptest.NewServer(h)
	t.Cleanup(s.Close)
	return s.URL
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
	if o.Login.Timeout == 0 {
		o.Login.Timeout = testutil.Timeout
	}
	l, err := NewLogin(o)
	testutil.Must(t, err)
	t.Cleanup(l.Close)
	return l
}

func newPermissions(t testing.TB, o Options) *Permissions {
	t.Helper()
	o.ACL.Timeout = testutil.Timeout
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
