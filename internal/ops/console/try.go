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

// connectPage connects the test client of a page to the broker: over its WebSocket it speaks MQTT, as every client does, and logs in as one.
func (c *Console) connectPage(w http.ResponseWriter, r *http.Request) {
	if !c.allow(w, r, operator.Act) {
		return
	}
	ws, err := websocket.Accept(w, r, &websocket.AcceptOptions{Subprotocols: []string{"mqtt"}}) // it refuses pages of other origins
	if err != nil {
		return // it has answered
	}
	defer func() { _ = ws.CloseNow() }() // the page may have closed it
	conn, err := c.Dial()
	if err != nil {
		_ = ws.Close(websocket.StatusTryAgainLater, "the broker takes no more clients")
		return
	}
	ws.SetReadLimit(-1) // the broker has one
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go endWithLogin(ctx, r.Context(), cancel)
	page := websocket.NetConn(ctx, ws, websocket.MessageBinary)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_, _ = io.Copy(conn, page) // it ends when either side does
		_ = conn.Close()
	}()
	_, _ = io.Copy(page, conn)
	_ = page.Close()
	_ = conn.Close()
	<-ended
}

// endWithLogin calls end when the operator who sent the request is removed, gets another password
// or role, or logs out.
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

func (c *Console) try(*http.Request) (string, any, error) { return "try", nil, nil }
