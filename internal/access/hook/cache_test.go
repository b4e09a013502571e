package hook

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A login is cached for httpLoginCache or until expire_at, whichever ends first.
func TestCachedLoginExpires(t *testing.T) {
	for expiresIn, cachedFor := range map[time.Duration]time.Duration{time.Hour: time.Minute, 10 * time.Second: 10 * time.Second} {
		testutil.Simulate(t, expiresIn.String(), func(t *testing.T) {
			start := time.Now()
			s := newServer(t, allowWith(fmt.Sprintf(`"expire_at":%d`, start.Add(expiresIn).Unix())))
			l := newLogin(t, Options{Login: Hook{URL: s.url, Cache: time.Minute}})
			for _, step := range []struct {
				at   time.Duration
				want auth.Result
			}{{0, auth.Allowed}, {cachedFor - time.Second, auth.Allowed}, {cachedFor, auth.HookDenied}} {
				testutil.WaitUntil(start.Add(step.at))
				if _, result := l.Authenticate(connectAs("u", "p")); result != step.want {
					t.Errorf("after %v: %v, want %v", step.at, result, step.want)
				}
				s.set("", deny)
			}
		})
	}
}

// A cached login keeps the fields of its response, so a large one would break the cache's memory
// budget. A cached permission keeps only the decision.
func TestLargeResponsesAreCachedOnlyForPermissions(t *testing.T) {
	s := newServer(t, allowWith(`"padding":"`+strings.Repeat("x", maxCachedResponse)+`"`))
	hook := Hook{URL: s.url, Cache: time.Hour}
	l, p := newLogin(t, Options{Login: hook}), newPermissions(t, Options{ACL: hook})
	for _, want := range []int{1, 0} {
		if _, result := l.Authenticate(connectAs("u", "p")); result != auth.Allowed || len(s.take()) != 1 {
			t.Errorf("login: %v, want it allowed after one request", result)
		}
		if got, err := p.Authorize(t.Context(), publishAs("u", "a")); !got.Allowed || len(s.take()) != want {
			t.Errorf("permission: %+v, %v, want it allowed after %d requests", got, err, want)
		}
	}
}

// Hashes that were computed in advance must not reveal the passwords in a memory dump.
func TestCacheKeysAreSalted(t *testing.T) {
	r := request{body: "password=1234"}
	one, other := newCache(time.Minute, 0), newCache(time.Minute, 0)
	if one.key(r) == other.key(r) {
		t.Error("two caches use the same key for a request")
	}
}
