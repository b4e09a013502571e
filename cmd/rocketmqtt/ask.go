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

// nodeFlags holds the flags of commands that ask a running node.
type nodeFlags struct {
	source
	Console string `placeholder:"URL" help:"Ask the node whose console is there, such as https://alice:secret@mqtt-1:9091. Default: the one that runs on this machine with the configuration here."`
	JSON    bool   `name:"json" help:"Print what the node answers, as JSON."`
}

// askTime is how long an answer may take.
const askTime = 5 * time.Second

// asker asks one node.
type asker struct {
	http http.Client
	base *url.URL
}

// connect finds the node.
func (n *nodeFlags) connect() (*asker, error) {
	if n.Console != "" {
		base, err := url.Parse(strings.TrimSuffix(n.Console, "/"))
		if err != nil || base.Scheme != "http" && base.Scheme != "https" {
			return nil, misuse("--console %s: want http://host:port or https://host", n.Console)
		}
		return &asker{http: http.Client{Timeout: askTime}, base: base}, nil
	}
	cfg, _, err := n.load()
	if err != nil {
		return nil, misuse("%w", err)
	}
	socket := node.SocketPath(cfg)
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		nc, err := new(net.Dialer).DialContext(ctx, "unix", socket)
		if err != nil {
			return nil, fmt.Errorf("no node answers at %s: %w\nrun this as the broker's user, with its --conf and --data-dir; rocketmqtt doctor says whether it runs", socket, errors.Unwrap(err))
		}
		return nc, nil
	}
	return &asker{http: http.Client{Timeout: askTime, Transport: &http.Transport{DialContext: dial}}, base: &url.URL{Scheme: "http", Host: "localhost"}}, nil
}

// get asks, and reads the answer into out.
func (a *asker) get(ctx context.Context, path string, query url.Values, out any) error {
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
			return wrapped.Err // the URL may have a password in it
		}
		return err
	}
	defer func() { _ = resp.Body.Close() }() // it was read
	const most = 16 << 20
	body := io.LimitReader(resp.Body, most)
	if resp.StatusCode != http.StatusOK {
		var no struct{ Title, Detail, Hint string }
		if json.NewDecoder(body).Decode(&no) != nil || no.Title == "" {
			return fmt.Errorf("the node answers %s", resp.Status)
		}
		return errors.New(joinTexts(": ", no.Title, no.Detail) + strings.TrimSuffix("\n"+no.Hint, "\n"))
	}
	return json.NewDecoder(body).Decode(out)
}

// joinTexts leaves out what is empty.
func joinTexts(between string, all ...string) string {
	var some []string
	for _, s := range all {
		if s != "" {
			some = append(some, s)
		}
	}
	return strings.Join(some, between)
}
