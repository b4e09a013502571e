package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/node"
)

// nodeFlags holds the flags of the commands that query a running node.
type nodeFlags struct {
	source
	Console string `placeholder:"URL" help:"Query the node at this console URL, such as https://alice:secret@mqtt-1:9091. Default: the local node that uses this configuration."`
	JSON    bool   `name:"json" help:"Print the node's response as JSON."`
}

// requestTimeout is the timeout of an API request.
const requestTimeout = 5 * time.Second

// apiClient queries the HTTP API of one node.
type apiClient struct {
	http http.Client
	base *url.URL
}

// connect returns a client for the node at --console, or for the local node's Unix socket.
func (n *nodeFlags) connect() (*apiClient, error) {
	if n.Console != "" {
		base, err := url.Parse(strings.TrimSuffix(n.Console, "/"))
		if err != nil || base.Scheme != "http" && base.Scheme != "https" {
			return nil, usageError("--console %s: want http://host:port or https://host", n.Console)
		}
		return &apiClient{http: http.Client{Timeout: requestTimeout}, base: base}, nil
	}
	cfg, _, err := n.load()
	if err != nil {
		return nil, usageError("%w", err)
	}
	socket := node.SocketPath(cfg)
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		nc, err := new(net.Dialer).DialContext(ctx, "unix", socket)
		if err != nil {
			return nil,
				fmt.Errorf(
					"cannot connect to a node at %s: %w\nrun this command as the broker's user, "+
						"with the same --conf and --data-dir; rocketmqtt doctor checks whether the broker is running",
					socket, errors.Unwrap(err))
		}
		return nc, nil
	}
	return &apiClient{
		http: http.Client{Timeout: requestTimeout, Transport: &http.Transport{DialContext: dial}},
		base: &url.URL{Scheme: "http", Host: "localhost"},
	}, nil
}

// get sends a GET request and decodes the JSON response into out.
func (a *apiClient) get(ctx context.Context, path string, query url.Values, out any) error {
	at := a.base.JoinPath("/api/v1", path)
	at.RawQuery = query.Encode()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, at.String(), http.NoBody)
	if err != nil {
		return err
	}
	resp, err := a.http.Do(req)
	if err != nil {
		var wrapped *url.Error
		if errors.As(err, &wrapped) {
			return wrapped.Err // omit the URL, which may contain a password
		}
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	const limit = 16 << 20
	body := io.LimitReader(resp.Body, limit)
	if resp.StatusCode != http.StatusOK {
		var problem struct{ Title, Detail, Hint string }
		if json.NewDecoder(body).Decode(&problem) != nil || problem.Title == "" {
			return fmt.Errorf("the node responded with %s", resp.Status)
		}
		return errors.New(joinNonEmpty(": ", problem.Title, problem.Detail) + strings.TrimSuffix("\n"+problem.Hint, "\n"))
	}
	return json.NewDecoder(body).Decode(out)
}

// joinNonEmpty joins the non-empty strings with the given separator.
func joinNonEmpty(between string, all ...string) string {
	var some []string
	for _, s := range all {
		if s != "" {
			some = append(some, s)
		}
	}
	return strings.Join(some, between)
}
