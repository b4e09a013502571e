package hook

import (
	"cmp"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"maps"
	"strings"
	"sync"
	"time"
)

const defaultMaxCached = 100_000

// cache stores answers under a keyed hash of the whole request, so that it holds no passwords. When
// it is full, it evicts an expired entry or a random one.
type cache struct {
	ttl    time.Duration // 0 disables the cache
	limit  int
	secret [sha256.Size]byte // random, so that the keys of likely passwords cannot be precomputed

	mu      sync.Mutex
	answers map[cacheKey]Answer
	swept   time.Time
}

type cacheKey [sha256.Size]byte

func newCache(ttl time.Duration, limit int) *cache {
	c := &cache{ttl: ttl, limit: cmp.Or(limit, defaultMaxCached), answers: map[cacheKey]Answer{}}
	_, _ = rand.Read(c.secret[:]) // never fails
	return c
}

func (c *cache) key(r request) (k cacheKey) {
	if c.ttl == 0 {
		return k
	}
	mac := hmac.New(sha256.New, c.secret[:])
	// newlines are safe separators, because only the body can contain one
	mac.Write([]byte(r.url + "\n" + strings.Join(r.headers, "\n") + "\n\n" + r.body))
	mac.Sum(k[:0])
	return k
}

func (c *cache) get(k cacheKey) (Answer, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	a, ok := c.answers[k]
	if ok && !time.Now().Before(a.Until) {
		delete(c.answers, k) // frees the memory before the next sweep
		return Answer{}, false
	}
	return a, ok
}

// put caches an answer and returns it with Until set.
func (c *cache) put(k cacheKey, a Answer) Answer {
	if c.ttl == 0 {
		return a
	}

	now := time.Now()
	a.Until = now.Add(c.ttl)
	expiresSooner := !a.Expires.IsZero() && a.Expires.Before(a.Until)
	if expiresSooner {
		a.Until = a.Expires
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	// Most requests are never repeated if clients or topics keep changing, so get does not see
	// their answers expire. A sweep visits every entry under the lock, so it has to be rare.
	if now.Sub(c.swept) >= max(c.ttl, time.Second) {
		c.swept = now
		maps.DeleteFunc(c.answers, func(_ cacheKey, a Answer) bool { return !now.Before(a.Until) })
	}

	if len(c.answers) >= c.limit {
		c.evictLocked(now)
	}
	c.answers[k] = a
	return a
}

func (c *cache) remove(k cacheKey) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.answers, k)
}

func (c *cache) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.answers)
}

// evictLocked removes one entry. It samples only a few entries, so that its cost does not depend on
// the size of the cache. It prefers an expired entry, whose removal causes no additional request.
func (c *cache) evictLocked(now time.Time) {
	sampled := 0
	for k, a := range c.answers {
		sampled++
		if sampled == 10 || !now.Before(a.Until) {
			delete(c.answers, k)
			return
		}
	}
}
