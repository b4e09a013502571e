package server

import (
	"net/http"
	"net/netip"
	"net/url"
	"path"
	"slices"
	"strings"
)

// allows reports whether the origin of a request may connect. It allows requests without an Origin
// header, pages from the same host and port, and the pages listed in o.Origins.
func (o *Listener) allows(r *http.Request, peer netip.Addr) bool {
	origin := r.Header.Get("Origin")
	if origin == "" {
		return true
	}
	var pageHost, pageName string
	if u, err := url.Parse(origin); err == nil {
		pageHost, pageName = u.Host, u.Hostname()
	}
	if pageHost != "" && strings.EqualFold(pageHost, r.Host) && !o.mayBeRebound(r, pageName, peer) {
		return true
	}
	return slices.ContainsFunc(o.Origins, func(pattern string) bool {
		pattern = strings.ToLower(strings.TrimSuffix(pattern, "/"))
		return pattern == "*" || slices.ContainsFunc([]string{origin, pageHost, pageName}, func(page string) bool {
			page = strings.ToLower(page)
			// An invalid pattern, such as [::1], can still match literally.
			like, _ := path.Match(pattern, page)
			return page != "" && (like || page == pattern)
		})
	})
}

// mayBeRebound reports whether a request whose Origin equals its Host may come from a third-party
// page. In a DNS rebinding attack, the owner of a page points the page's host name at this broker,
// so both headers carry that name. The attack does not work with an IP address, with one of this
// machine's own names, or over TLS.
//
// Libraries such as Paho also send the Host as their Origin, and devices may use any name for the
// broker. A request from another machine is therefore suspect only if it comes from a browser. The
// User-Agent header shows that reliably, because a page cannot change it for a WebSocket.
func (o *Listener) mayBeRebound(r *http.Request, name string, peer netip.Addr) bool {
	name = strings.ToLower(name)
	if _, err := netip.ParseAddr(name); err == nil || !o.GuardRebinding || r.TLS != nil ||
		strings.HasPrefix(r.Header.Get("Origin"), "https://") || name == "localhost" || strings.HasSuffix(name, ".localhost") ||
		slices.ContainsFunc(o.Hosts, func(own string) bool { return strings.EqualFold(own, name) }) {
		return false
	}
	isForwarded := r.Header.Get("X-Forwarded-For") != "" || r.Header.Get("X-Real-Ip") != "" || r.Header.Get("Forwarded") != ""
	return strings.HasPrefix(r.UserAgent(), "Mozilla/") || (peer.IsLoopback() && !isForwarded)
}

// wantsWebSocket reports whether a request asks for a WebSocket. That distinguishes MQTT clients
// from other HTTP requests to this port.
func wantsWebSocket(h http.Header) bool { return strings.EqualFold(h.Get("Upgrade"), "websocket") }
