package api

import (
	"context"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/listen"
)

const (
	abandonedAfter = time.Second // how long a handler may take to notice that its client has gone
	maxAbandoned   = 64
)

// abandonedRequests counts the handlers that keep waiting after their client has given up. On a
// stuck node, a health check leaves one behind each time. They must not use up the connections,
// because an operator then needs one for a profile.
type abandonedRequests struct{ count atomic.Int64 }

func (a *abandonedRequests) serve(next http.Handler, w http.ResponseWriter, r *http.Request) {
	if a.count.Load() >= maxAbandoned {
		(&Fault{
			Title: "the node has not finished many earlier requests", Status: http.StatusServiceUnavailable,
			Hint: "if this lasts, run rocketmqtt doctor --bundle FILE, and then restart the node",
		}).write(w)
		return
	}
	ctx, returned := r.Context(), make(chan struct{})
	defer close(returned)
	defer context.AfterFunc(ctx, func() {
		select {
		case <-returned:
		case <-time.After(abandonedAfter):
			a.count.Add(1)
			defer a.count.Add(-1)
			listen.Abandoned(ctx)
			<-returned
		}
	})()
	next.ServeHTTP(w, r)
}
