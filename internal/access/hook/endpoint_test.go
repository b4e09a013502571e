package hook

import (
	"net/http"
	"slices"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
)

// HTTP strips the white space around a header's value, so the server would take "admin " for
// "admin". Such a client is refused without a request.
func TestUserNameInAHeaderIsNeverAltered(t *testing.T) {
	s := newServer(t, allow)
	l := newLogin(t, Options{Login: Hook{URL: s.url, Body: new(""), Headers: []string{"Authorization: ${username}"}}})
	for _, user := range []string{"admin ", " admin", "admin\t", "ad\x00min"} {
		_, result := l.Authenticate(connectAs(user, "p"))
		if requests := s.take(); result != auth.HookDenied || requests != nil {
			t.Errorf("%q: %v after the requests %q", user, result, requests)
		}
	}

	_, result := l.Authenticate(connectAs("ad min", "p"))
	if requests := s.take(); result != auth.Allowed || !slices.Equal(requests, []string{"GET / ad min "}) {
		t.Errorf("a space inside the name: %v after the requests %q", result, requests)
	}
}

func TestConfiguredHeaders(t *testing.T) {
	requests := make(chan *http.Request, 2) // a retry must not block the server
	url := serve(t, func(w http.ResponseWriter, r *http.Request) {
		requests <- r
		w.WriteHeader(http.StatusNoContent)
	})
	headers := []string{"Host: auth.example", " X-Api-Key : a:b ", "user-agent: fleet", "Idempotency-Key: ${clientid}"}
	mustLogIn(t, Options{Login: Hook{URL: url, Headers: headers}}, connectAs("u", "p"))

	r := <-requests
	got := slices.Concat([]string{r.Host}, r.Header["X-Api-Key"], r.Header["User-Agent"], r.Header["Idempotency-Key"])
	if want := []string{"auth.example", "a:b", "fleet", "c1"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestGETRequests(t *testing.T) {
	s := newServer(t, allow)
	for _, tt := range []struct {
		preset string
		hook   Hook
		want   string
	}{
		{"", Hook{URL: "?u=${username}", Body: new("")}, "GET /?u=u "},
		{EMQX4, Hook{URL: "?key=1"}, "GET /?key=1&clientid=c1&username=u&password=p "},
		{GoAuth, Hook{}, "GET /" + postJSON + `{"clientid":"c1","username":"u","password":"p"}`},
		{GoAuth, Hook{Body: new("u=${username}")}, "GET /?u=u "},
	} {
		tt.hook.URL = s.url + "/" + tt.hook.URL
		newLogin(t, Options{Preset: tt.preset, Method: http.MethodGet, Login: tt.hook}).Authenticate(connectAs("u", "p"))
		if got := s.take(); !slices.Equal(got, []string{tt.want}) {
			t.Errorf("got %q, want %q", got, tt.want)
		}
	}
}

func TestHasUnknownPlaceholder(t *testing.T) {
	for header, want := range map[string]struct{ inLogin, inACL bool }{
		"A: ${username}": {false, false},
		"A: ${password}": {false, true},
		"A: ${topic}":    {true, false},
		"A: a${b":        {true, true},
	} {
		if HasUnknownPlaceholder(header, true) != want.inLogin || HasUnknownPlaceholder(header, false) != want.inACL {
			t.Errorf("%s: want %+v", header, want)
		}
	}
}
