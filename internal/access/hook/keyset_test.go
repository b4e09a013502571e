package hook

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func keySetWith(id string) reply { // the example key from RFC 8037
	return reply{
		200, mediaJSON, `{"keys":[{"kty":"OKP","crv":"Ed25519","kid":"` + id + `","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}`,
	}
}

func openKeySet(t *testing.T, url string, refresh time.Duration) (k *KeySet, removed chan struct{}) {
	removed = make(chan struct{}, 10)
	k = NewKeySet(KeySetOptions{URL: url, Refresh: refresh, Log: slog.New(slog.DiscardHandler), Removed: func() { removed <- struct{}{} }})
	t.Cleanup(k.Close)
	return k, removed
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
