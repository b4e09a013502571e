package hook

import (
	"bytes"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
)

// outcome is what a recheck does to a connected client.
type outcome string

const (
	stays        outcome = "stays"
	disconnected outcome = "is disconnected"
	undecided    outcome = "stays, because the server has failed"
)

func mustLogIn(t *testing.T, o Options, r *auth.Request) auth.Identity {
	t.Helper()
	who, result := newLogin(t, o).Authenticate(r)
	if result != auth.Allowed {
		t.Fatalf("%v, %v", result, who.Err)
	}
	return who
}

func expectRecheck(t *testing.T, who auth.Identity, want outcome) {
	t.Helper()
	valid, err := who.Recheck.Check(t.Context())
	got := disconnected
	switch {
	case err != nil:
		got = undecided
	case valid:
		got = stays
	}
	if got != want {
		t.Errorf("the client %s (%v), want: it %s", got, err, want)
	}
}

// A client stays connected as long as the server would grant it the same permissions again.
func TestRecheckComparesPermissions(t *testing.T) {
	says := func(text string) reply { return reply{200, "", text} }
	ownTopic := allowWith(`"acl":{"pub":["${cert_common_name}/#"]}`)
	for name, tt := range map[string]struct {
		preset        string
		before, after reply
		want          outcome
	}{
		"unchanged":          {"", allow, allow, stays},
		"certificate's name": {"", ownTopic, ownTopic, stays},
		"denied":             {"", allow, deny, disconnected},
		"unknown":            {"", allow, says("ignore"), disconnected},
		"outage":             {"", allow, reply{status: 500}, undecided},
		"unsupported rules":  {"", allow, allowWith(`"acl":"none"`), disconnected},
		"empty list":         {"", allow, allowWith(`"acl":[]`), disconnected},
		"no more superuser":  {"", allowWith(`"is_superuser":true`), allow, disconnected},
		"same tags":          {RabbitMQ, says("allow a b"), says("allow a  b"), stays},
		"other tags":         {RabbitMQ, says("allow a b"), says("allow a"), disconnected},
	} {
		t.Run(name, func(t *testing.T) {
			s, client := newServer(t, tt.before), connectAs("u", "p")
			client.ProxyCommonName = "pump"
			who := mustLogIn(t, Options{Preset: tt.preset, Login: Hook{URL: s.url, Cache: time.Hour}, Recheck: time.Minute}, client)
			s.set("", tt.after)
			expectRecheck(t, who, tt.want)
		})
	}
}

// With httpLoginRecheck, a superuser stays connected until either of the two servers objects.
func TestSuperuserPassesItsRecheck(t *testing.T) {
	for name, granted := range map[string]reply{"no rules": allow, "rules": allowWith(`"acl":{"pub":["a"]}`)} {
		t.Run(name, func(t *testing.T) {
			s := newServer(t, granted)
			o := Options{Login: Hook{URL: s.url + "/login", Cache: time.Hour}, SuperuserURL: s.url + "/super", Recheck: time.Hour}
			who := mustLogIn(t, o, connectAs("root", "p"))
			if !slices.Equal(who.Rules, auth.SuperuserRules("httpSuperuserUrl")) || who.Recheck.Interval != time.Hour {
				t.Fatalf("%+v", who)
			}
			expectRecheck(t, who, stays)

			for _, path := range []string{"/login", "/super"} {
				s.set(path, reply{status: 500})
				expectRecheck(t, who, undecided)
				s.set(path, deny)
				expectRecheck(t, who, disconnected)
				s.set(path, granted)
				expectRecheck(t, who, stays)
			}
		})
	}
}

func TestOrdinaryUserPassesItsRecheck(t *testing.T) {
	s := newServer(t, allow)
	s.set("/super", deny)
	who := mustLogIn(t, Options{Login: Hook{URL: s.url}, SuperuserURL: s.url + "/super", Recheck: time.Hour}, connectAs("u", "p"))
	expectRecheck(t, who, stays)
}

// A recheck sends the same requests as the login, although the CONNECT is long over.
func TestRecheckRepeatsTheRequests(t *testing.T) {
	for name, tt := range map[string]struct {
		options  Options
		repeated int // the number of requests, counted from the last one
	}{
		"whole login":          {Options{Recheck: time.Hour}, 2},
		"password in the body": {Options{SuperuserBody: new(`{"p":${password_or_null}}`)}, 1},
		"password in a header": {Options{Login: Hook{Headers: []string{"Authorization: ${password}"}}}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			s, o := newServer(t, allow), tt.options
			o.Login.URL, o.SuperuserURL = s.url, s.url+"/super"
			client, isOver := connectAs("root", "s3cret"), false
			client.WaitUntil, client.Gone = time.Now().Add(time.Hour), func() bool { return isOver }
			who := mustLogIn(t, o, client)
			want := s.take()[2-tt.repeated:]

			isOver = true
			clear(client.Password)
			expectRecheck(t, who, stays)
			if got := s.take(); !slices.Equal(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}

// Without httpLoginRecheck, no password stays in memory unless the superuser request contains it.
// The password is huge, so that it shows in the size of the heap.
func TestSuperuserPasswordIsNotKept(t *testing.T) {
	const size = 2 << 20
	liveBytes := func() int64 {
		runtime.GC()
		runtime.GC() // a sync.Pool keeps its buffers for one more cycle
		var stats runtime.MemStats
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	s, client := newServer(t, allow), connectAs("root", "p")
	before := liveBytes()

	client.Password = bytes.Repeat([]byte("p"), size)
	who := mustLogIn(t, Options{Login: Hook{URL: s.url, Body: new("")}, SuperuserURL: s.url + "/super"}, client)
	client.Password = nil
	if kept := liveBytes() - before; kept > size/2 {
		t.Errorf("%d bytes are kept for a superuser", kept)
	}
	expectRecheck(t, who, stays)
}
