package server

import (
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
)

// Authentication is no remedy. It may be required already, with certificates or with an explicit
// list of origins.
func TestOriginHintHelps(t *testing.T) {
	r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/mqtt", nil)
	r.Header.Set("Origin", "https://dash.example.org")
	r.Header.Set("Sec-WebSocket-Protocol", "mqtt")
	l := &Listener{Origins: []string{"localhost"}}
	_, _, refusal := l.checkRequest(r, netip.AddrPort{})
	origin, hint := refusal.LogFields[1].(string), refusal.LogFields[5].(string)
	if !strings.Contains(hint, "allowedOrigins and restart") || strings.Contains(hint, "authenticate") {
		t.Errorf("the hint is %q", hint)
	}

	l.Origins = append(l.Origins, origin)
	if _, _, refusal := l.checkRequest(r, netip.AddrPort{}); refusal != nil {
		t.Errorf("after following the hint: %v", refusal)
	}
}
