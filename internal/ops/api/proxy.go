package api

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"path"
	"regexp"
	"strings"
)

// PrefixHeader names the path under which a reverse proxy serves the console. The proxy removes
// that path from each request, so it only matters for the addresses in a response.
const PrefixHeader = "X-Forwarded-Prefix"

// validPrefix allows only characters that are safe in a link, a header and a cookie.
var validPrefix = regexp.MustCompile(`^(/[\w.~-]+)+$`)

type prefixKey struct{}

// PathPrefix returns the path under which the browser sees the console, without a trailing slash.
// It is empty unless a trusted proxy has sent a valid PrefixHeader.
func PathPrefix(ctx context.Context) string {
	prefix, _ := ctx.Value(prefixKey{}).(string)
	return prefix
}

// withPrefix applies the PrefixHeader of a trusted proxy to PathPrefix, and to all redirects.
func (ac *AccessControl) withPrefix(w http.ResponseWriter, r *http.Request) (http.ResponseWriter, *http.Request) {
	prefix := strings.TrimSuffix(r.Header.Get(PrefixHeader), "/")
	// on error, the zero value matches no trusted network
	peer, _ := netip.ParseAddrPort(r.RemoteAddr)
	if !ac.Forwarders.Contains(peer.Addr()) || !validPrefix.MatchString(prefix) || path.Clean(prefix) != prefix {
		return w, r
	}
	return &redirectWriter{w, prefix}, r.WithContext(context.WithValue(r.Context(), prefixKey{}, prefix))
}

// redirectWriter adds a prefix to redirects, including those that package http makes itself.
type redirectWriter struct {
	http.ResponseWriter
	prefix string
}

// WriteHeader implements http.ResponseWriter.
func (w *redirectWriter) WriteHeader(status int) {
	if to := w.Header().Get("Location"); strings.HasPrefix(to, "/") {
		w.Header().Set("Location", w.prefix+to)
	}
	w.ResponseWriter.WriteHeader(status)
}

// Unwrap is for http.ResponseController.
func (w *redirectWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// crossSiteFault explains an error of http.CrossOriginProtection. Browsers send Sec-Fetch-Site only
// over HTTPS or to localhost. Elsewhere the check compares Origin with Host, and then cannot tell
// another site from a proxy that has changed Host.
func crossSiteFault(r *http.Request, err error) *Fault {
	f := &Fault{
		Title: "cross-site requests are not allowed", Status: http.StatusForbidden, Detail: err.Error(),
		Hint: "open the console directly at its own address",
	}
	origin, err := url.Parse(r.Header.Get("Origin"))
	if err == nil && origin.Host != "" && r.Header.Get("Sec-Fetch-Site") == "" {
		f.Detail = fmt.Sprintf("the request comes from a page at %.200s, but its Host header is %.200s", origin.Host, r.Host)
		f.Hint = "if you use the console through a proxy, make the proxy pass on the Host header with its port; " +
			"in nginx, that is proxy_set_header Host $http_host"
	}
	return f
}
