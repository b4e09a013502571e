// Package apiclient calls the HTTP API of one node, on its Unix socket or at its console URL. Its
// errors are written for the user of a command: they say what to do, and are safe to print.
package apiclient

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"reflect"
	"regexp"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/rocketmqtt/rocketmqtt/internal/base/certs"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/httpclient"
)

const (
	// PasswordVariable is the environment variable that holds the password if the URL has none.
	// It also sets a node's consolePassword, which is the password of defaultUser.
	PasswordVariable = "ROCKETMQTT_CONSOLE_PASSWORD" //nolint:gosec // a name, not a secret
	defaultUser      = "admin"

	// DefaultTimeout is the default for Client.Timeout.
	DefaultTimeout = 30 * time.Second
	// deleteTimeout is the time that a node allows for deleting millions of messages.
	deleteTimeout = time.Hour
	// maxJSONResponse limits the size of a response that is decoded in memory.
	maxJSONResponse = 256 << 20
)

// ErrNoLocalNode means that a request failed because the local node's socket is unreachable.
var ErrNoLocalNode = errors.New("cannot connect to a node")

const hintNoSocket = "run this command as the broker's user, with the same --conf, --data-dir and --set; " +
	"rocketmqtt doctor checks whether the broker is running; " +
	"if dataDir cannot hold the API socket (FAT, a bind mount from macOS; the broker logs that), use --console"

// Client calls the API of one node.
type Client struct {
	// Timeout limits each request, except for streams and deletions.
	Timeout time.Duration
	// NoStartupWait makes requests fail at once while the node is starting.
	NoStartupWait bool
	// NoSocketHint, if set, replaces the usual advice after ErrNoLocalNode.
	NoSocketHint string
	// WriteRefusal, if set, is returned instead of sending a request that could change something.
	WriteRefusal error

	http http.Client
	base *url.URL

	notes notes
}

// Local returns a client for the node that listens on a Unix socket.
func Local(socket string) (c *Client) {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		nc, err := new(net.Dialer).DialContext(ctx, "unix", socket)
		if err != nil {
			return nil, fmt.Errorf("%w at %s: %w\n%s", ErrNoLocalNode, socket, errors.Unwrap(err), cmp.Or(c.NoSocketHint, hintNoSocket))
		}
		return nc, nil
	}
	return newClient(&url.URL{Scheme: "http", Host: "localhost"}, httpclient.NewDirectTransport(dial))
}

// splitPassword matches a URL whose password has an unescaped /, ? or #. Such a URL can be valid,
// but a part of the password is then its host or port, and would appear in DNS queries and errors.
var splitPassword = regexp.MustCompile(`^\w+://[^/?#]*:.*[/?#].*@`)

// Remote returns a client for the node at a console URL. If caFile is not empty, it replaces the
// system's CAs. password is used if the URL has none.
func Remote(console, caFile, password string) (*Client, error) {
	base, err := url.Parse(strings.TrimSuffix(console, "/"))
	// Without a host name, net/http would connect to this machine.
	if err != nil || (base.Scheme != "http" && base.Scheme != "https") || base.Hostname() == "" || splitPassword.MatchString(console) {
		// the URL is not quoted, because it may contain a password
		return nil, errors.New("--console: want http://host:port or https://host; in a password, write special characters as %XX")
	}
	if _, set := base.User.Password(); !set && password != "" {
		base.User = url.UserPassword(cmp.Or(base.User.Username(), defaultUser), password)
	}
	transport := httpclient.NewDirectTransport(nil)
	transport.Proxy = http.ProxyFromEnvironment
	if caFile != "" {
		if base.Scheme != "https" {
			return nil, errors.New("--cafile needs a --console URL that begins with https://")
		}
		files := certs.Files{CAFile: certs.Source{Name: "--cafile", Path: caFile}}
		roots, err := files.Roots(false)
		if err != nil {
			return nil, err
		}
		transport.TLSClientConfig = &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}
	}
	return newClient(base, transport), nil
}

func newClient(base *url.URL, transport *http.Transport) *Client {
	// Following a redirect would turn an action into a GET request, which then seems to succeed.
	onlyReads := func(_ *http.Request, via []*http.Request) error {
		if via[0].Method != http.MethodGet || len(via) >= 10 {
			return http.ErrUseLastResponse
		}
		return nil
	}
	return &Client{Timeout: DefaultTimeout, base: base, http: http.Client{Transport: transport, CheckRedirect: onlyReads}}
}

// Close closes the idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// SetDialer replaces the network, for example with one in memory. It must be called before the
// first request.
func (c *Client) SetDialer(dial func(ctx context.Context, network, address string) (net.Conn, error)) {
	c.http.Transport.(*http.Transport).DialContext = dial
}

// Get sends a GET request and decodes the JSON response into out.
func (c *Client) Get(ctx context.Context, path string, query url.Values, out any) error {
	err := c.call(ctx, c.Timeout, http.MethodGet, path, query, http.NoBody, out)
	if query.Get("node") == allNodes && lacksParameter(err, "node") {
		return c.getFromOldNode(ctx, path, query, out)
	}
	if query.Has("brief") && lacksParameter(err, "brief") { // Its lists are always brief.
		return c.Get(ctx, path, without(query, "brief"), out)
	}
	return err
}

// Post sends body as JSON and decodes the JSON response into out.
func (c *Client) Post(ctx context.Context, path string, body, out any) error {
	return c.PostWithQuery(ctx, path, nil, body, out)
}

// PostWithQuery is like Post, for a route that also takes parameters.
func (c *Client) PostWithQuery(ctx context.Context, path string, query url.Values, body, out any) error {
	text, err := json.Marshal(body)
	if err != nil {
		return err
	}
	// Marshal replaces an invalid byte with U+FFFD. The request would then concern another topic,
	// client or user than the one that was named.
	if hasInvalidText(reflect.ValueOf(body)) {
		return errors.New("an argument is not valid UTF-8; only a payload may contain arbitrary bytes")
	}
	return c.call(ctx, c.Timeout, http.MethodPost, path, query, bytes.NewReader(text), out)
}

// hasInvalidText reports whether any string in v is not valid UTF-8.
func hasInvalidText(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.String:
		return !utf8.ValidString(v.String())
	case reflect.Pointer, reflect.Interface:
		return hasInvalidText(v.Elem())
	case reflect.Struct:
		for _, field := range v.Fields() {
			if hasInvalidText(field) {
				return true
			}
		}
	case reflect.Slice, reflect.Array, reflect.Map:
		for key, element := range v.Seq2() {
			if hasInvalidText(key) || hasInvalidText(element) {
				return true
			}
		}
	}
	return false
}

// AllowDeletion gives all later requests as much time as a DELETE request.
func (c *Client) AllowDeletion() { c.Timeout = max(c.Timeout, deleteTimeout) }

// Delete sends a DELETE request and decodes the JSON response into out.
func (c *Client) Delete(ctx context.Context, path string, query url.Values, out any) error {
	return c.call(ctx, max(c.Timeout, deleteTimeout), http.MethodDelete, path, query, http.NoBody, out)
}

func (c *Client) call(ctx context.Context, timeout time.Duration, method, path string, query url.Values, body io.Reader, out any) error {
	late := fmt.Errorf("the node did not respond within %v\nallow more time with --timeout, or run rocketmqtt doctor", timeout)
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, late)
	defer cancel()
	req, err := c.newRequest(ctx, method, path, query, body)
	if err != nil {
		return err
	}
	if body != http.NoBody {
		req.Header.Set("Content-Type", "application/json")
	}
	resp, err := c.sendWhenStarted(req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxJSONResponse)).Decode(out); err != nil {
		return cmp.Or(context.Cause(ctx), fmt.Errorf("cannot read the response: %w\n%s", err, checkURL))
	}
	return nil
}

// newRequest omits parameters whose value is empty, so that a node of an older version rejects only
// the filters that are really used.
func (c *Client) newRequest(ctx context.Context, method, path string, query url.Values, body io.Reader) (*http.Request, error) {
	if c.WriteRefusal != nil && method != http.MethodGet {
		return nil, c.WriteRefusal
	}
	used := url.Values{}
	for name := range query {
		if query.Get(name) != "" {
			used[name] = query[name]
		}
	}
	at := c.base.JoinPath("/api/v1", path)
	// a node reads a lone + as a wildcard
	at.RawQuery = strings.ReplaceAll(used.Encode(), "+", "%20")
	return http.NewRequestWithContext(ctx, method, at.String(), body)
}

// send returns the response if its status is 200, and otherwise the node's explanation as an error.
func (c *Client) send(req *http.Request) (*http.Response, error) {
	resp, err := c.http.Do(req)
	if err != nil {
		return nil, explainTransportError(err)
	}
	if resp.StatusCode != http.StatusOK {
		defer func() { _ = resp.Body.Close() }()
		return nil, decodeProblem(io.LimitReader(resp.Body, maxJSONResponse), resp.StatusCode, resp.Status)
	}
	c.noteCoverage(resp.Header)
	return resp, nil
}
