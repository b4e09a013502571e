package apiclient

import (
	"context"
	"errors"
	"net/http"
	"time"
)

const (
	// startingTitle identifies the problem of a node that has not looked at the request, because it
	// is still starting. Released nodes use the same title.
	startingTitle = "the node is starting or stopping"
	startupPoll   = 200 * time.Millisecond
)

// sendWhenStarted is like send, but repeats the request while the node is starting. Scripts wait
// for the socket to appear, and a node opens it before its store. If the startup outlasts Timeout,
// the error says what the node is waiting for.
func (c *Client) sendWhenStarted(req *http.Request) (*http.Response, error) {
	deadline := time.Now().Add(c.Timeout)
	resp, err := c.send(req)
	for isStarting(err) && !c.NoStartupWait && time.Until(deadline) > 2*startupPoll {
		starting := err
		select {
		case <-time.After(startupPoll):
		case <-req.Context().Done():
			return nil, starting
		}

		req = req.Clone(req.Context())
		if req.GetBody != nil {
			req.Body, _ = req.GetBody() // the body is in memory
		}
		resp, err = c.send(req)
	}
	return resp, err
}

// awaitStartup waits before a request whose body cannot be sent twice.
func (c *Client) awaitStartup(ctx context.Context) error {
	req, err := c.newRequest(ctx, http.MethodGet, "/openapi.json", nil, nil)
	if err != nil {
		return err
	}
	resp, err := c.sendWhenStarted(req)
	if p, ok := errors.AsType[*Problem](err); ok && p.Status != http.StatusUnauthorized {
		return nil // the real request may succeed, and otherwise gets its own error
	}
	if err != nil {
		return err
	}
	return resp.Body.Close()
}

func isStarting(err error) bool {
	p, ok := errors.AsType[*Problem](err)
	return ok && p.Title == startingTitle
}
