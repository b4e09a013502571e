package hook

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

var allow, deny = reply{status: 204}, reply{status: 403}

// Anything that a client sends arrives as one value, and cannot alter the rest of the request.
func TestPlaceholders(t *testing.T) {
	s := newServer(t, allow)
	cert := &x509.Certificate{Raw: []byte("der"), Subject: pkix.Name{CommonName: "pump"}}
	client := connectAs(`a&b="c`, "p\"&\\")
	client.TLS = &tls.ConnectionState{PeerCertificates: []*x509.Certificate{cert}, VerifiedChains: [][]*x509.Certificate{{cert}}}
	for _, tt := range []struct {
		hook Hook
		want string
	}{
		{Hook{}, "POST /" + postJSON + `{"clientid":"c1","username":"a\u0026b=\"c","password":"p\"\u0026\\"}`},
		{Hook{URL: "?ip=${peerhost}", Body: new("u=${username}")}, "POST /?ip=192.0.2.7" + postForm + "u=a%26b%3D%22c"},
		{Hook{URL: "?p=${password}", Body: new("")}, "GET /?p=p%22%26%5C "},
		{Hook{Body: new(""), Headers: []string{"Authorization: Bearer ${password}"}}, `GET / Bearer p"&\ `},
		{Hook{Body: new(""), Headers: []string{"Authorization: a${b"}}, "GET / a${b "},
		{
			Hook{Body: new("c=%c&r=%r&a=%a&p=%p&C=%C&d=%d&m=%m&x=%ca")},
			"POST /" + postForm + "c=c1&r=mqtt&a=192.0.2.7&p=1883&C=pump&d=CN%3Dpump&m=&x=%ca",
		},
		{Hook{Body: new(`{"c":"%c","pem":"${cert_pem}","n":"${proto_name}"}`)}, "POST /" + postJSON + `{"c":"c1","pem":"ZGVy","n":"MQTT"}`},
	} {
		tt.hook.URL = s.url + "/" + tt.hook.URL
		who, result := newLogin(t, Options{Login: tt.hook, Ports: map[string]int{"tcp": 1883}}).Authenticate(client)
		if got := s.take(); result != auth.Allowed || !slices.Equal(got, []string{tt.want}) {
			t.Errorf("%v, %v:\n got %s\nwant %s", result, who.Err, got, tt.want)
		}
	}
	newLogin(t, Options{Preset: VerneMQ, Login: Hook{URL: s.url}}).Authenticate(connectAs("", ""))
	if got := s.take(); len(got) != 1 || !strings.Contains(got[0], `"username":null,"password":null`) {
		t.Errorf("a client without credentials: %s", got)
	}
}

func TestClientsRefusedWithoutRequest(t *testing.T) {
	s := newServer(t, allow)
	for name, tt := range map[string]struct {
		options Options
		client  *auth.Request
		want    auth.Result
	}{
		"not UTF-8":        {Options{}, connectAs("u", "\xff"), auth.HookDenied},
		"not UTF-8, null":  {Options{Preset: VerneMQ}, connectAs("u", "\xff"), auth.HookDenied},
		"header injection": {Options{Login: Hook{Headers: []string{"A: ${password}"}}}, connectAs("u", "p\r\nAdmin: 1"), auth.HookDenied},
		"a virtual host":   {Options{Preset: RabbitMQ}, connectAs("tenant:u", "p"), auth.HookDenied},
		"no password":      {Options{Preset: RabbitMQ}, connectAs("u", ""), auth.NotKnown},
		"no user name":     {Options{Preset: RabbitMQ}, connectAs("", "p"), auth.NotKnown},
	} {
		tt.options.Login.URL = s.url
		if who, result := newLogin(t, tt.options).Authenticate(tt.client); result != tt.want || who.Err == nil || s.take() != nil {
			t.Errorf("%s: %v, %v", name, result, who.Err)
		}
	}
}

func TestInvalidOptions(t *testing.T) {
	for want, o := range map[string]Options{
		"want http://host/path":                   {Login: Hook{URL: "ftp://h/"}},
		"only supported in the query":             {Login: Hook{URL: "http://h/${clientid}"}},
		"would appear in logs":                    {Login: Hook{URL: "http://u:s3cret@h/"}},
		"${topic} is not supported":               {Login: Hook{URL: "http://h/?t=${topic}"}},
		"${zone} is not supported":                {Login: Hook{URL: "http://h/?t=${zone}"}},
		"${client_attrs.tenant} is not supported": {Login: Hook{URL: "http://h/?t=${client_attrs.tenant}"}},
		"a placeholder is not closed":             {Login: Hook{URL: "http://h/", Body: new("${username")}},
		"the body is not valid JSON":              {Login: Hook{URL: "http://h/", Body: new(`{"u":${username}}`)}},
		"not valid JSON":                          {Login: Hook{URL: "http://h/", Body: new(`{"u":"${username_or_null}"}`)}},
		"header 2 is malformed":                   {Login: Hook{URL: "http://h/", Headers: []string{"a: b", "s3cret"}}},
		"header 1 is malformed":                   {Login: Hook{URL: "http://h/", Headers: []string{": s3cret"}}},
		"want name: value":                        {Login: Hook{URL: "http://h/", Headers: []string{"a: b\r\nc: s3cret"}}},
		"put quotes around":                       {Login: Hook{URL: "http://h/", Body: new(`{"users":[${username}]}`)}},
		"httpVhostUrl: want http":                 {Preset: RabbitMQ, Login: Hook{URL: "http://h/"}, VhostURL: "h/vhost"},
		"httpSuperuserUrl: want http":             {Login: Hook{URL: "http://h/"}, SuperuserURL: "http:///super"},
		"emqx5 protocol has no superuser request": {Preset: EMQX5, Login: Hook{URL: "http://h/"}, SuperuserURL: "http://h/"},
		"httpMethod=GET needs":                    {Preset: VerneMQ, Method: "GET", Login: Hook{URL: "http://h/"}},
	} {
		if _, err := NewLogin(o); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%v, want %q", err, want)
		}
	}
	if _, err := NewPermissions(Options{ACL: Hook{URL: "http://h/?p=${password}"}}); err == nil {
		t.Error("an authorization request may contain the password")
	}
}

func TestUnavailableServer(t *testing.T) {
	release := make(chan struct{})
	slow := serve(t, func(http.ResponseWriter, *http.Request) { <-release })
	defer close(release)
	gone := httptest.NewServer(http.NotFoundHandler())
	gone.Close()
	for _, url := range []string{slow, gone.URL} {
		l := newLogin(t, Options{Login: Hook{URL: url + "/s3cret?p=${password}", Timeout: 50 * time.Millisecond}})
		who, result := l.Authenticate(connectAs("u", "s3cret"))
		if text := fmt.Sprint(who.Err); result != auth.HookUnavailable || strings.Contains(text, "s3cret") ||
			!strings.Contains(text, url+" (httpLoginUrl): ") {
			t.Errorf("%v, %v", result, who.Err)
		}
	}
}

// A closed keep-alive connection or a single 503 does not fail a valid login.
func TestTransientFailures(t *testing.T) {
	var requests atomic.Int64
	l := newLogin(t, Options{Login: Hook{URL: serve(t, func(w http.ResponseWriter, _ *http.Request) {
		switch requests.Add(1) {
		case 2:
			panic(http.ErrAbortHandler)
		case 4:
			w.WriteHeader(http.StatusServiceUnavailable)
		default:
			w.WriteHeader(http.StatusNoContent)
		}
	})}})
	for i := range 3 {
		if who, result := l.Authenticate(connectAs("u", "p")); result != auth.Allowed {
			t.Errorf("login %d: %v, %v", i, result, who.Err)
		}
	}
}

func TestCache(t *testing.T) {
	s := newServer(t, allow)
	l := newLogin(t, Options{Login: Hook{URL: s.url, Cache: time.Hour, Body: new(""), Headers: []string{"Authorization: ${password}"}}})
	for i, tt := range []struct {
		password string
		reply    reply
		want     auth.Result
		requests int
	}{
		{"right", allow, auth.Allowed, 1},
		{"right", deny, auth.Allowed, 0},
		{"wrong", deny, auth.HookDenied, 1},
		{"wrong", deny, auth.HookDenied, 1},
	} {
		s.set("", tt.reply)
		if _, result := l.Authenticate(connectAs("u", tt.password)); result != tt.want || len(s.take()) != tt.requests {
			t.Errorf("login %d: %v", i, result)
		}
	}

	p := newPermissions(t, Options{ACL: Hook{URL: s.url, Cache: time.Hour}})
	q := &auth.AuthzRequest{Client: connectAs("u", ""), Action: acl.Publish, Topic: "a"}
	for i, tt := range []struct {
		reply    reply
		forget   bool
		allowed  bool
		requests int
	}{{reply{status: 429}, false, false, 1}, {deny, false, false, 1}, {allow, false, false, 0}, {allow, true, true, 1}} {
		s.set("", tt.reply)
		if tt.forget {
			p.ClearCache()
		}
		if got, _ := p.Authorize(t.Context(), q); got.Allowed != tt.allowed || len(s.take()) != tt.requests {
			t.Errorf("request %d: %+v", i, got)
		}
	}
	if stats := p.Stats(); stats.Failed.Load() != 1 || stats.Denied.Load() != 1 || stats.Allowed.Load() != 1 {
		t.Errorf("%+v", stats)
	}
}

func TestCacheLimits(t *testing.T) {
	c := newCache(time.Minute, 100)
	for i := range 2 * c.limit {
		c.put(c.key(request{body: fmt.Sprint(i)}), Answer{})
	}
	if len(c.answers) != 100 {
		t.Errorf("%d answers, want 100", len(c.answers))
	}
	c.put(cacheKey{}, Answer{Expires: time.Now()})
	if _, ok := c.get(cacheKey{}); ok {
		t.Error("an answer is cached beyond its expire_at")
	}
}

func TestSuperuser(t *testing.T) {
	s := newServer(t, reply{status: 200})
	l := newLogin(t, Options{Preset: EMQX4, Login: Hook{URL: s.url, Cache: time.Hour}, SuperuserURL: s.url + "/super"})
	who, _ := l.Authenticate(connectAs("root", "p"))
	if len(who.Rules) != 1 || !who.Rules[0].Allow || who.Recheck == nil {
		t.Fatalf("%+v", who)
	}
	for _, tt := range []struct {
		reply     reply
		result    auth.Result
		stillIs   bool
		checkFail bool
	}{
		{reply{status: 500}, auth.HookUnavailable, false, true},
		{reply{200, "", "ignore"}, auth.Allowed, false, false},
		{deny, auth.Allowed, false, false},
	} {
		s.set("/super", tt.reply)
		if valid, err := who.Recheck.Check(t.Context()); valid != tt.stillIs || (err != nil) != tt.checkFail {
			t.Errorf("%v: recheck: %v, %v", tt.reply, valid, err)
		}
		if other, result := l.Authenticate(connectAs("u", "p")); result != tt.result || other.Rules != nil || other.Recheck != nil {
			t.Errorf("%v: %v, %+v", tt.reply, result, other)
		}
	}
	if again, _ := l.Authenticate(connectAs("root", "p")); again.Rules != nil {
		t.Error("a former superuser regained the rights from the cache")
	}
}

func TestRecheck(t *testing.T) {
	granted := reply{200, mediaJSON, `{"result":"allow","acl":{"pub":["a"]}}`}
	s := newServer(t, granted)
	who, _ := newLogin(t, Options{Login: Hook{URL: s.url, Cache: time.Hour}, Recheck: time.Minute}).Authenticate(connectAs("u", "p"))
	for r, want := range map[reply]bool{granted: true, deny: false, {200, mediaJSON, `{"result":"allow","acl":{"pub":["b"]}}`}: false} {
		s.set("", r)
		if valid, err := who.Recheck.Check(t.Context()); valid != want || err != nil {
			t.Errorf("%v: %v, %v", r, valid, err)
		}
	}
}

// Another user is served no matter how many of one user's requests hang.
func TestSlowUserDoesNotDelayOthers(t *testing.T) {
	var hanging atomic.Int64
	release := make(chan struct{})
	p := newPermissions(t, Options{MaxConnections: 16, ACL: Hook{Body: new(""), URL: serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.RawQuery == "slow" {
			hanging.Add(1)
			testutil.Hold(t, release)
		}
		w.WriteHeader(http.StatusNoContent)
	}) + "?${username}"}})
	ask := func(user string) {
		if got, err := p.Authorize(t.Context(), &auth.AuthzRequest{Client: connectAs(user, ""), Topic: "a"}); !got.Allowed {
			t.Errorf("%s: %v", user, err)
		}
	}
	var slow sync.WaitGroup
	for range 70 {
		slow.Go(func() { ask("slow") })
	}
	testutil.Eventually(t, "half of the connections hang", func() bool { return hanging.Load() == 8 })
	ask("other")
	if n := hanging.Load(); n != 8 {
		t.Errorf("one user has %d of 16 connections", n)
	}
	close(release)
	slow.Wait()
}

func TestFairLimiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const slots = 6
		l := newFairLimiter(slots)
		var inFlight, served atomic.Int64
		var all sync.WaitGroup
		for i := range 500 {
			// No two events share an instant, so the outcome does not depend on the scheduler.
			<-time.After(time.Microsecond)
			all.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), time.Duration(i%50)*time.Second+time.Second/2)
				defer cancel()
				g, err := l.acquire(ctx, fmt.Sprint(i%9))
				if err != nil {
					return
				}
				served.Add(1)
				if inFlight.Add(1) > slots {
					t.Error("too many requests are in flight")
				}
				<-time.After(time.Second)
				inFlight.Add(-1)
				l.release(g)
			})
		}
		all.Wait()
		if served.Load() < 40*slots || l.free != slots || len(l.groups) != 0 || l.waiting.Len() != 0 {
			t.Errorf("%d served, %d free, %d groups", served.Load(), l.free, len(l.groups))
		}
	})
}

func BenchmarkCachedPermission(b *testing.B) {
	p := newPermissions(b, Options{ACL: Hook{URL: newServer(b, allow).url, Cache: time.Hour}})
	q := &auth.AuthzRequest{Client: connectAs("u", ""), Action: acl.Publish, Topic: "devices/pump-7/state"}
	for b.Loop() {
		if o, err := p.Authorize(b.Context(), q); err != nil || !o.Allowed {
			b.Fatal(o, err)
		}
	}
}

// A failed request is not cached, and frees its slot.
func TestServerRecovers(t *testing.T) {
	var recovered atomic.Bool
	url := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		if !recovered.Load() {
			panic(http.ErrAbortHandler)
		}
		w.WriteHeader(http.StatusNoContent)
	})
	p := newPermissions(t, Options{MaxConnections: 1, ACL: Hook{URL: url, Cache: time.Hour}})
	for _, up := range []bool{false, true} {
		recovered.Store(up)
		got, err := p.Authorize(t.Context(), &auth.AuthzRequest{Client: connectAs("u", ""), Topic: "a"})
		if got.Allowed != up || (err == nil) != up {
			t.Errorf("server up %t: %+v, %v", up, got, err)
		}
	}
}

func TestCacheForgetsAnswersThatNobodyAsksFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCache(time.Minute, 0)
		for i := range 1000 {
			c.put(c.key(request{body: fmt.Sprint(i)}), Answer{})
			time.Sleep(time.Second)
		}
		if n := len(c.answers); n < 60 || n > 120 {
			t.Errorf("%d answers, want those of the last one or two minutes", n)
		}
	})
}
