package listen

import (
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

type loans chan struct{}

func (l loans) Return() { <-l }

func (l loans) Borrow() bool {
	select {
	case l <- struct{}{}:
		return true
	default:
		return false
	}
}

func serveParking(t *testing.T, lent loans, grace time.Duration) (limit *HTTPLimit, dial func(send string) net.Conn) {
	dial = serveHTTP(t, 4, func(w http.ResponseWriter, r *http.Request) {
		Authenticated(r.Context())
		if !Park(r.Context()) {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}, func(l *HTTPLimit) {
		limit = l
		l.AllowParking(lent, grace)
	})
	return limit, dial
}

func TestBurstOfConnectionsIsNotEvicted(t *testing.T) {
	lent := make(loans, 20)
	limit, dial := serveParking(t, lent, time.Hour)
	var all []net.Conn
	for range cap(lent) {
		all = append(all, dial(""))
	}
	for _, c := range all {
		_, err := io.WriteString(c, get)
		testutil.Must(t, err)
		expectOK(t, c)
	}
	testutil.Eventually(t, "a parked connection is idle", func() bool {
		limit.mu.Lock()
		defer limit.mu.Unlock()
		return len(limit.idle) > 0
	})
	successor := dial(get)
	expectOK(t, successor)
	for _, c := range append(all, successor) {
		testutil.Must(t, c.Close())
	}
	testutil.Eventually(t, "all loans are returned", func() bool { return len(lent) == 0 })
}

func TestSilentConnectionsEndTheGracePeriod(t *testing.T) {
	limit, dial := serveParking(t, make(loans, 1), time.Millisecond)
	for range 10 {
		dial("")
	}
	expectOK(t, dial(get))
	limit.mu.Lock()
	defer limit.mu.Unlock()
	for after, want := range map[time.Duration]bool{0: false, 2 * forgetFailuresAfter: true} {
		if now := limit.lastFailure.Add(after); limit.isInGraceLocked(&limitedConn{opened: now}, now) != want {
			t.Errorf("after %v, a grace period is not %t", after, want)
		}
	}
}
