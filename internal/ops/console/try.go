package console

import (
	"context"
	"io"
	"net/http"
	"time"

	"github.com/coder/websocket"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/api"
)

// connectTestClient bridges the test client's WebSocket to the broker. The test client speaks MQTT
// and authenticates like any other client.
func (c *Console) connectTestClient(w http.ResponseWriter, r *http.Request) {
	if !c.allow(w, r, operator.Manage) {
		return
	}
	// Accept rejects other origins
	ws, err := websocket.Accept(w, r, &websocket.AcceptOptions{Subprotocols: []string{"mqtt"}})
	if err != nil {
		return // Accept has already sent the response
	}
	defer func() { _ = ws.CloseNow() }() // the page may have closed it already
	conn, err := c.Dial()
	if err != nil {
		_ = ws.Close(websocket.StatusTryAgainLater, "the broker is not accepting clients")
		return
	}
	ws.SetReadLimit(-1) // the broker enforces its own packet size limit
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go endWithLogin(ctx, r.Context(), cancel)
	page := websocket.NetConn(ctx, ws, websocket.MessageBinary)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_, _ = io.Copy(conn, page) // ends when either side closes
		_ = conn.Close()
	}()
	_, _ = io.Copy(page, conn)
	_ = page.Close()
	_ = conn.Close()
	<-ended
}

// endWithLogin calls the end function as soon as the login behind the request becomes invalid. That
// happens when the operator logs out or is removed, or when the operator's password or role
// changes.
func endWithLogin(ctx, request context.Context, end func()) {
	tick := time.NewTicker(250 * time.Millisecond)
	defer tick.Stop()
	for api.StillValid(request) {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
	end()
}

func (c *Console) try(*http.Request) (page, error) { return testClientPage{}, nil }
