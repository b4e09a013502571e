package hook

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/base/redact"
	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
)

const (
	// keysPause is the minimum time between fetches, no matter how many tokens refer to unknown
	// keys.
	keysPause   = 10 * time.Second
	keysRetry   = time.Second // the delay after the first failure; it doubles up to keysPause
	keysTimeout = 5 * time.Second
)

// KeySetOptions configure a KeySet.
type KeySetOptions struct {
	URL     string
	Refresh time.Duration
	Log     *slog.Logger
	TLS     *tls.Config // from TLS.Load; may be nil
	// Removed is called when a key has been removed from the set.
	Removed func()
	// Dial, if set, replaces the TCP dialer.
	Dial dialFunc
}

// KeySet is the JSON Web Key Set at a URL. It is fetched periodically, and whenever a token names
// an unknown key. While the server is unavailable, the last keys stay in use.
type KeySet struct {
	opts KeySetOptions
	http *http.Client
	log  *throttle.Logger
	keys *auth.KeyFile

	wake chan struct{}
	stop context.CancelFunc
	done chan struct{}

	mu      sync.Mutex
	err     error         // from the last fetch
	fetched time.Time     // when the last fetch ended
	pending chan struct{} // closed when the requested fetch ends; nil if none is requested
}

// NewKeySet starts fetching the keys in the background. Close stops it.
func NewKeySet(o KeySetOptions) *KeySet {
	k := &KeySet{
		opts: o, http: newHTTP(1, o.Dial, o.TLS), log: throttle.New(o.Log, time.Minute, time.Now), keys: auth.NewKeyFile(&auth.Keys{}),
		wake: make(chan struct{}, 1), done: make(chan struct{}), pending: make(chan struct{}),
	}
	k.http.Timeout = keysTimeout
	ctx, stop := context.WithCancel(context.Background())
	k.stop = stop
	go k.run(ctx)
	return k
}

// Close stops fetching. Removed is not called after Close has returned.
func (k *KeySet) Close() {
	k.stop()
	<-k.done
}

// Keys implements auth.KeySource. If the key is unknown and the last fetch has failed, it returns
// an error, because the token may well be valid.
func (k *KeySet) Keys(id string) (*auth.Keys, error) {
	// Even an empty set has the ID "", but a token without a key ID must wait for the keys too.
	if keys, _ := k.keys.Keys(id); keys.Len() > 0 && keys.Has(id) {
		return keys, nil
	}

	// A request during a fetch would start the next fetch right after it, without the pause.
	k.mu.Lock()
	isFetching := k.pending != nil
	if !isFetching && time.Since(k.fetched) >= keysPause {
		k.requestLocked()
	}
	pending := k.pending
	k.mu.Unlock()
	if pending != nil {
		select {
		case <-pending:
		case <-k.done:
		}
	}

	k.mu.Lock()
	defer k.mu.Unlock()
	if k.err != nil {
		return nil, k.err
	}
	return k.keys.Keys(id)
}

// Fetch starts a fetch now.
func (k *KeySet) Fetch() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.requestLocked()
}

func (k *KeySet) requestLocked() {
	if k.pending == nil {
		k.pending = make(chan struct{})
	}
	syncutil.Wake(k.wake)
}

// Err returns the error of the last fetch.
func (k *KeySet) Err() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.err
}

func (k *KeySet) run(ctx context.Context) {
	defer close(k.done)
	for retry := keysRetry; ; {
		wait := k.opts.Refresh
		if err := k.refresh(ctx); err == nil {
			retry = keysRetry
		} else if ctx.Err() == nil {
			k.log.Warn("failed to fetch the token keys; keeping the previous ones", "err", err,
				"hint", auth.HintOf(err, "check that jwtKeysUrl returns a JSON Web Key Set"))
			wait, retry = min(wait, retry), min(2*retry, keysPause)
		}
		select {
		case <-ctx.Done():
			return
		case <-k.wake:
		case <-time.After(wait):
		}
	}
}

func (k *KeySet) refresh(ctx context.Context) error {
	keys, err := k.fetch(ctx)
	removed := err == nil && k.keys.Replace(keys)
	if err != nil {
		err = fmt.Errorf("%s: %w", redact.Origin(k.opts.URL), err)
	}
	k.mu.Lock()
	k.err, k.fetched = err, time.Now()
	if k.pending != nil {
		close(k.pending)
		k.pending = nil
	}
	k.mu.Unlock()
	if removed {
		k.opts.Removed()
	}
	return err
}

func (k *KeySet) fetch(ctx context.Context) (*auth.Keys, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, k.opts.URL, http.NoBody)
	if err != nil {
		return nil, redact.Error(err)
	}
	r.Close = true // close the connection, because the next request is minutes away
	resp, err := fetch(k.http, r)
	advisor := advisor{files: new(TLS).files(), urlKey: "jwtKeysUrl"}
	switch {
	case err != nil:
		return nil, withHint(redact.Error(err), advisor.forError(err))
	case resp.status/100 == 3:
		return nil, withHint(resp.statusError(), advisor.forStatus(resp, ""))
	case resp.status != http.StatusOK:
		return nil, resp.statusError()
	}
	keys, err := auth.ParseKeySet(resp.body)
	if err == nil && keys.Weak() > 0 {
		k.log.Warn("ignoring token keys that are too short", "keys", keys.Weak(), "hint", auth.WeakKeyHint)
	}
	return keys, err
}
