package hook

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"net"
	"net/http"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/base/certs"
)

// advisor says what to change after a request has failed. It names only causes that are visible in
// the error or the response, and otherwise gives no advice.
type advisor struct {
	files      *certs.Files
	urlKey     string
	timeoutKey string // empty if the timeout is fixed
}

func withHint(err error, hint string) error {
	if hint == "" {
		return err
	}
	return &auth.HintError{Err: err, Hint: hint}
}

// forError explains a request that got no response.
func (a advisor) forError(err error) string {
	if hint := a.files.Advice(err); hint != "" {
		return hint
	}

	_, unknownHost := errors.AsType[*net.DNSError](err)
	op, isOp := errors.AsType[*net.OpError](err)
	dialFailed := isOp && op.Op == "dial"
	gotTLSAlert := strings.Contains(err.Error(), `malformed HTTP response "\x15\x03`)

	// The order matters, because a wait for a turn can time out too, and a failed DNS lookup is
	// also a failed dial.
	switch {
	case errors.Is(err, errBusy):
		return "raise httpMaxConnections, or make the server respond faster"
	case unknownHost:
		return "correct the host name in " + a.urlKey + ", or this machine's DNS settings"
	case errors.Is(err, http.ErrSchemeMismatch), strings.Contains(err.Error(), "does not look like a TLS handshake"):
		return "the server does not use TLS on this port: begin " + a.urlKey + " with http://, or correct the port"
	case gotTLSAlert:
		return a.needsTLS()
	case dialFailed:
		return "start the server, or correct the host and port in " + a.urlKey
	case errors.Is(err, context.DeadlineExceeded) && a.timeoutKey != "":
		return "the server did not respond in time: raise " + a.timeoutKey + " if it is slow, or check that it is reachable"
	}
	return ""
}

func (a advisor) needsTLS() string {
	return "the server uses TLS on this port: begin " + a.urlKey + " with https://"
}

// forStatus explains a status that says that the request did not reach the server's decision.
func (a advisor) forStatus(r *response, method string) string {
	switch {
	case r.status/100 == 3:
		return "redirects are not followed: set " + a.urlKey + " to the URL that the server redirects to"
	case r.status == http.StatusBadRequest && mentionsTLS(r.body):
		return a.needsTLS()
	case r.status == http.StatusNotFound:
		return "if the server does not mean 404 as a refusal, correct the path in " + a.urlKey
	case r.status == http.StatusMethodNotAllowed, r.status == http.StatusNotImplemented:
		return "the server does not accept " + method + " requests: set httpMethod=" + otherMethod(method, r.allow)
	case r.status == http.StatusUnsupportedMediaType:
		return "the server wants another format: set httpPreset, or change httpLoginBody and httpAclBody between JSON and a form"
	case r.status == http.StatusTooManyRequests:
		return "raise the server's rate limit, or send fewer requests with httpLoginCache and httpAclCache"
	case r.status/100 == 5:
		return "the server has failed, or a proxy cannot reach it: see its log"
	}
	return ""
}

// mentionsTLS recognizes the pages with which nginx, Go and Apache reject plain HTTP on a TLS port.
func mentionsTLS(page []byte) bool {
	return bytes.Contains(page, []byte("HTTPS")) || bytes.Contains(page, []byte("SSL-enabled"))
}

// otherMethod returns the method to try next. allow is the server's Allow header.
func otherMethod(refused, allow string) (other string) {
	for _, m := range []string{http.MethodPost, http.MethodGet, http.MethodPut} {
		if m == refused { // a proxy may list a method that the server behind it refuses
			continue
		}
		if strings.Contains(allow, m) {
			return m
		}
		other = cmp.Or(other, m)
	}
	return other
}

// explain adds the cause and a hint to the result of decoding a response. It never changes the
// decision.
func (a advisor) explain(e *endpoint, r *response, answer Answer, err error) (Answer, error) {
	hint := a.forStatus(r, e.method)
	if err != nil {
		if r.status/100 == 2 { // the server works, but was not understood
			hint = "set httpPreset to the broker that the server was written for; see docs/reference/hooks.md"
		}
		return answer, withHint(err, hint)
	}

	// Some servers deny a topic with 404, and a reason would turn each such denial into a warning.
	// A refused CONNECT is logged in any case.
	isRoutineDenial := r.status == http.StatusNotFound && !e.isLogin && !e.deniesInBody
	lacksReason := answer.Decision != Allow && answer.Reason == nil
	if lacksReason && hint != "" && !isRoutineDenial {
		answer.Reason = withHint(r.statusError(), hint)
	}
	return answer, nil
}
