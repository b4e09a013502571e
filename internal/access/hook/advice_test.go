package hook

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// noHint stands for the absence of a hint. A wrong hint would send the operator astray.
const noHint = "(no hint)"

func checkHint(t *testing.T, o Options, want string) {
	t.Helper()
	who, result := newLogin(t, o).Authenticate(connectAs("u", "p"))
	if hint := auth.HintOf(who.Err, noHint); result == auth.Allowed || !strings.Contains(hint, want) {
		t.Errorf("%v, %v: got the hint %q, want %q", result, who.Err, hint, want)
	}
}

func TestHintsForResponses(t *testing.T) {
	const useTLS = "begin httpLoginUrl with https://"
	for name, tt := range map[string]struct {
		method  string
		handler http.HandlerFunc
		want    string
	}{
		"garbled":       {"", respond(200, `{"result":"maybe"}`), "set httpPreset"},
		"redirect":      {"", respond(307, "", "Location", "/new"), "set httpLoginUrl to the URL that the server redirects to"},
		"nginx":         {"", respond(400, "The plain HTTP request was sent to HTTPS port"), useTLS},
		"Apache":        {"", respond(400, "You're speaking plain HTTP to an SSL-enabled server port."), useTLS},
		"bad request":   {"", respond(400, "username is missing"), noHint},
		"denial":        {"", respond(403, "this user may only use HTTPS"), noHint},
		"wrong path":    {"", respond(404, ""), "correct the path in httpLoginUrl"},
		"no POST":       {"", respond(405, ""), "does not accept POST requests: set httpMethod=GET"},
		"no GET":        {"GET", respond(501, ""), "set httpMethod=POST"},
		"only PUT":      {"", respond(405, "", "Allow", "OPTIONS, PUT"), "set httpMethod=PUT"},
		"Allow is off":  {"", respond(405, "", "Allow", "POST, PUT"), "set httpMethod=PUT"},
		"wrong format":  {"", respond(415, ""), "between JSON and a form"},
		"rate limit":    {"", respond(429, ""), "raise the server's rate limit"},
		"server failed": {"", respond(500, ""), "see its log"},
	} {
		testutil.Simulate(t, name, func(t *testing.T) {
			url := serve(t, tt.handler)
			// Most of these statuses are failures without a preset, and denials with one.
			for _, preset := range []string{"", EMQX4} {
				checkHint(t, Options{Preset: preset, Method: tt.method, Login: Hook{URL: url}}, tt.want)
			}
		})
	}
}

func TestHintsForFailedRequests(t *testing.T) {
	const tlsAlert = "\x15\x03\x03\x00\x02\x02\x16"
	sendRaw := func(text string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			conn, _, _ := http.NewResponseController(w).Hijack()
			_, _ = io.WriteString(conn, text)
			_ = conn.Close()
		}
	}
	for name, tt := range map[string]struct {
		scheme  string
		handler http.HandlerFunc
		dialErr error
		want    string
	}{
		"unknown host": {dialErr: &net.OpError{Op: "dial", Err: &net.DNSError{IsNotFound: true}}, want: "host name in httpLoginUrl"},
		"refused":      {dialErr: &net.OpError{Op: "dial", Err: errors.New("refused")}, want: "start the server"},
		"reset":        {dialErr: &net.OpError{Op: "read", Err: errors.New("reset")}, want: noHint},
		"closed":       {handler: sendRaw(""), want: noHint},
		"timeout":      {handler: neverRespond, want: "raise httpLoginTimeout"},
		"TLS":          {handler: sendRaw(tlsAlert), want: "begin httpLoginUrl with https://"},
		"no TLS":       {scheme: "https", handler: respond(204, ""), want: "begin httpLoginUrl with http://"},
	} {
		testutil.Simulate(t, name, func(t *testing.T) {
			o := Options{Login: Hook{URL: strings.Replace(serve(t, tt.handler), "http", cmp.Or(tt.scheme, "http"), 1)}}
			if tt.dialErr != nil {
				o.Dial = func(context.Context, string, string) (net.Conn, error) { return nil, tt.dialErr }
			}
			checkHint(t, o, tt.want)
		})
	}
}

// A denial has a reason unless the server has plainly refused.
func TestReasonsForDenials(t *testing.T) {
	const plain = "<nil>"
	s := newServer(t, reply{})
	for _, tt := range []struct {
		preset, answer string
		reply          reply
		want           string
	}{
		{"", "", deny, plain},
		{"", "", allowWith(`"mountpoint":"a/"`), "sets mountpoint"},
		{"", "", allowWith(`"expire_at":1`), "expire_at is in the past"},
		{"", "", allowWith(`"expire_at":"2100-01-01"`), "expire_at is not a Unix time"},
		{EMQX4, "", reply{status: 204}, "unexpected status 204"},
		{GoAuth, "", reply{200, "", "welcome"}, "if http_response_mode was status"},
		{GoAuth, "", reply{200, "", `{"ok":false}`}, plain},
		{GoAuth, AnswerText, reply{200, "", "unknown user"}, plain},
	} {
		s.set("", tt.reply)
		who, result := newLogin(t, Options{Preset: tt.preset, Login: Hook{URL: s.url, Answer: tt.answer}}).Authenticate(connectAs("u", "p"))
		if result != auth.HookDenied || !strings.Contains(fmt.Sprint(who.Err), tt.want) {
			t.Errorf("%+v: %v, %v", tt, result, who.Err)
		}
	}
}

// The log warns about a denial that looks like a mistake in the configuration, and about no other.
func TestWarningsAboutDeniedTopics(t *testing.T) {
	const wrongPath = "correct the path in httpAclUrl"
	s := newServer(t, reply{})
	for _, tt := range []struct {
		preset string
		status int
		want   string
	}{
		{EMQX4, 403, ""},
		{EMQX4, 404, ""},
		{GoAuth, 404, ""},
		{EMQX4, 405, "set httpMethod=GET"},
		{EMQX5, 404, wrongPath},
		{RabbitMQ, 404, wrongPath},
		{VerneMQ, 404, wrongPath},
	} {
		var log testutil.LogBuffer
		s.set("", reply{status: tt.status})
		p := newPermissions(t, Options{Preset: tt.preset, ACL: Hook{URL: s.url}, Log: log.Logger()})
		if got, err := p.Authorize(t.Context(), publishAs("u", "a")); got.Allowed || err != nil {
			t.Errorf("%+v: %+v, %v", tt, got, err)
		}
		if got := log.String(); (got == "") != (tt.want == "") || !strings.Contains(got, tt.want) {
			t.Errorf("%+v: the log has %q", tt, got)
		}
	}
}
