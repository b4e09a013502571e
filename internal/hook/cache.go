package hook

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"sync"
	"time"
)

// cache keeps answers by a digest of the whole question, password included. When it is full, one that has ended goes, or any.
type cache struct {
	keep time.Duration
	most int
	key  [sha256.Size]byte // of the digests; it is made up anew at each start

	mu  *sync.Mutex
	all map[[sha256.Size]byte]Answer
}

const mostKept = 100_000

func newCache(keep time.Duration) cache {
	c := cache{keep: keep, most: mostKept, mu: new(sync.Mutex), all: map[[sha256.Size]byte]Answer{}}
	_, _ = rand.Read(c.key[:]) // never fails
	return c
}

func (c *cache) digest(q question) (d [sha256.Size]byte) {
	mac := hmac.New(sha256.New, c.key[:])
	mac.Write([]byte(q.query + "\n" + q.body)) // a query has no line end
	mac.Sum(d[:0])
	return d
}

func (c *cache) get(q question) (Answer, bool) {
	if c.keep == 0 {
		return Answer{}, false
	}
	d := c.digest(q)
	c.mu.Lock()
	defer c.mu.Unlock()
	a, ok := c.all[d]
	if ok && !time.Now().Before(a.Until) {
		delete(c.all, d)
		return Answer{}, false
	}
	return a, ok
}

// put returns a with the time that it is kept for.
func (c *cache) put(q question, a Answer) Answer {
	if c.keep == 0 {
		return a
	}
	d, now := c.digest(q), time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.all) >= c.most {
		c.makeRoomLocked(now)
	}
	a.Until = now.Add(c.keep)
	c.all[d] = a
	return a
}

func (c *cache) forget() {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.all)
}

// makeRoomLocked looks at a few: a full cache must not cost each login a walk through it.
func (c *cache) makeRoomLocked(now time.Time) {
	looked := 0
	for d, a := range c.all {
		looked++
		if !now.Before(a.Until) || looked == 10 {
			delete(c.all, d)
			return
		}
	}
}
