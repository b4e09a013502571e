package hook

import (
	"cmp"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func keySetWith(id string) reply { // the example key from RFC 8037
	return reply{
		200, mediaJSON, `{"keys":[{"kty":"OKP","crv":"Ed25519","kid":"` + id + `","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}`,
	}
}

func openKeySet(t *testing.T, url string, refresh time.Duration) (k *KeySet, removed chan struct{}) {
	removed = make(chan struct{}, 10)
	return newKeySet(t, KeySetOptions{URL: url, Refresh: refresh, Removed: func() { removed <- struct{}{} }}), removed
}

func newKeySet(t *testing.T, o KeySetOptions) *KeySet {
	o.Refresh, o.Log, o.Dial = cmp.Or(o.Refresh, time.Hour), cmp.Or(o.Log, slog.New(slog.DiscardHandler)), orTestDialer(t, o.Dial)
	k := NewKeySet(o)
	t.Cleanup(k.Close)
	return k
}

func TestKeySetFetchesUnknownKeys(t *testing.T) {
	s := newServer(t, keySetWith("a"))
	k, _ := openKeySet(t, s.url+"?key=s3cret", time.Hour)
	expect := func(id string, has bool, requests int) {
		t.Helper()
		if keys, err := k.Keys(id); err != nil || keys.Has(id) != has || len(s.take()) != requests {
			t.Errorf("key %s: %v", id, err)
		}
	}
	skipPause := func() {
		k.mu.Lock()
		defer k.mu.Unlock()
		k.fetched = k.fetched.Add(-keysPause)
	}
	expect("a", true, 1)
	expect("b", false, 0) // no new request, because the last fetch was a moment ago
	s.set("", keySetWith("b"))
	skipPause()
	expect("b", true, 1)

	s.set("", reply{status: 502})
	skipPause()
	if _, err := k.Keys("c"); err == nil || !strings.Contains(err.Error(), "502") || strings.Contains(err.Error(), "s3cret") {
		t.Errorf("an unknown key while the provider is down: %v", err)
	}
	if keys, err := k.Keys("b"); err != nil || !keys.Has("b") {
		t.Errorf("a known key while the provider is down: %v", err)
	}
}

// A withdrawn key is noticed without any client connecting, even if it was the only key.
func TestKeySetIsFetchedOnATimer(t *testing.T) {
	s := newServer(t, reply{status: 503})
	k, removed := openKeySet(t, s.url, 10*time.Millisecond)
	if _, err := k.Keys("a"); err == nil {
		t.Error("Keys succeeded before the provider had answered")
	}
	s.set("", keySetWith("a"))
	testutil.Eventually(t, "the keys are fetched", func() bool { return k.Err() == nil })
	for _, next := range []reply{keySetWith("b"), {200, mediaJSON, `{"keys":[]}`}} {
		s.set("", next)
		testutil.Eventually(t, "a key is removed", func() bool { return len(removed) > 0 })
		<-removed
	}
}

// Tokens wait for a fetch that is in flight, and do not cause another one.
func TestTokensShareOneFetch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var fetches atomic.Int64
		k := newKeySet(t, KeySetOptions{URL: serve(t, func(w http.ResponseWriter, _ *http.Request) {
			fetches.Add(1)
			<-time.After(time.Second)
			_, _ = io.WriteString(w, keySetWith("a").body)
		})})

		var tokens sync.WaitGroup
		for _, id := range []string{"a", "unknown", ""} { // a token need not name its key
			tokens.Go(func() {
				if keys, err := k.Keys(id); err != nil || keys.Len() != 1 {
					t.Errorf("key %q: %v, %v", id, keys, err)
				}
			})
		}
		tokens.Wait()
		synctest.Wait()
		if n := fetches.Load(); n != 1 {
			t.Errorf("%d fetches, want 1", n)
		}
	})
}

// After a failure, the keys are fetched again long before jwtKeysRefresh.
func TestKeySetBacksOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start, seconds := time.Now(), make(chan int, 100)
		newKeySet(t, KeySetOptions{Refresh: time.Minute, URL: serve(t, func(w http.ResponseWriter, _ *http.Request) {
			now := int(time.Since(start).Seconds())
			seconds <- now
			if now < 30 || now > 90 {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
			_, _ = io.WriteString(w, keySetWith("a").body)
		})})

		want := []int{0, 1, 3, 7, 15, 25, 35, 95, 96, 98}
		var got []int
		for range want {
			got = append(got, <-seconds)
		}
		if !slices.Equal(got, want) {
			t.Errorf("fetches after %v seconds, want %v", got, want)
		}
	})
}

// The keys are fetched at once on a reload, and Close waits until their removal has been reported.
func TestKeySetFetchAndClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, release := newServer(t, keySetWith("a")), make(chan struct{})
		var removals atomic.Int64
		k := newKeySet(t, KeySetOptions{URL: s.url, Removed: func() {
			removals.Add(1)
			testutil.Hold(t, release)
		}})
		testutil.WhenIdle(t, "the first fetch", func() bool { return len(s.take()) == 1 && removals.Load() == 0 })

		s.set("", keySetWith("b"))
		k.Fetch()
		testutil.WhenIdle(t, "the key is removed", func() bool { return removals.Load() == 1 })

		var closed atomic.Bool
		go func() {
			k.Close()
			closed.Store(true)
		}()
		testutil.WhenIdle(t, "Close waits for the callback", func() bool { return !closed.Load() })
		close(release)
		testutil.WhenIdle(t, "Close returns", closed.Load)
	})
}

func TestKeySetExplainsFailures(t *testing.T) {
	const general = "check that jwtKeysUrl returns a JSON Web Key Set"
	for _, tt := range []struct {
		cause, hint string
		handler     http.HandlerFunc
	}{
		{"deadline exceeded", general, neverRespond}, // no setting changes this timeout
		{"not a JSON Web Key Set", general, respond(200, "<html>")},
		{"404", general, respond(404, keySetWith("a").body)},
		{"302", "set jwtKeysUrl to the URL that the server redirects to", respond(302, "", "Location", "/keys")},
	} {
		testutil.Simulate(t, tt.cause, func(t *testing.T) {
			var log testutil.LogBuffer
			url := serve(t, tt.handler)
			_, err := newKeySet(t, KeySetOptions{URL: url + "/s3cret?key=s3cret", Log: log.Logger()}).Keys("a")
			synctest.Wait()
			if err == nil || !log.HasLine(url+": ", tt.cause, tt.hint) || log.Count("s3cret") > 0 {
				t.Errorf("%v, and the log has:\n%s", err, &log)
			}
		})
	}
}

func TestKeySetWarnsAboutShortKeys(t *testing.T) {
	shortKey := `{"keys":[{"kty":"RSA","kid":"a","e":"AQAB","n":"` + strings.Repeat("_", 172) + `"}]}` // 1,032 bits
	for body, warnings := range map[string]int{shortKey: 1, keySetWith("a").body: 0} {
		var log testutil.LogBuffer
		_, err := newKeySet(t, KeySetOptions{URL: serve(t, respond(200, body)), Log: log.Logger()}).Keys("a")
		if err != nil || log.Count(auth.WeakKeyHint) != warnings {
			t.Errorf("%.40s: %v, and the log has:\n%s", body, err, &log)
		}
	}
}
