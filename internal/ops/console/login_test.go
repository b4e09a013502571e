package console_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
)

// roundRobin is a load balancer that sends each request to the next console.
type roundRobin struct {
	consoles []*browser
	requests int
}

func (l *roundRobin) RoundTrip(r *http.Request) (*http.Response, error) {
	next := l.consoles[l.requests%len(l.consoles)]
	l.requests++

	r = r.Clone(r.Context())
	r.URL.Host = strings.TrimPrefix(next.url, "http://")
	return next.Transport.RoundTrip(r)
}

// A load balancer without affinity leads to an explanation instead of a redirect loop.
func TestLoginWithoutAffinity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const hint = "session affinity"
		first, second := openWith(t, true, clustered), openWith(t, true, clustered)
		b := *first
		b.Transport = &roundRobin{consoles: []*browser{first, second}}

		if _, at, page := b.get("/bans"); at != "/login?to=%2Fbans" || strings.Contains(page, hint) {
			t.Errorf("the first visit ended at %s, want a plain login page:\n%s", at, page)
		}

		login := url.Values{"name": {"alice"}, "password": {"alice"}, "to": {"/bans"}}
		if _, at, page := b.post("/login", login); !strings.Contains(page, hint) || !strings.Contains(page, `value="/bans"`) {
			t.Errorf("the login ended at %s, want a login page with the hint:\n%s", at, page)
		}

		b.Transport = &roundRobin{consoles: []*browser{second}}
		if status, at, _ := b.post("/login", login); status != http.StatusOK || at != "/bans" {
			t.Errorf("with affinity, the login ended at %s with status %d", at, status)
		}
	})
}
