package tools

import (
	"cmp"
	"math"
	"net"
	"net/url"
	"strconv"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/quic"
)

const (
	plainPort = 1883
	tlsPort   = 8883
	socksPort = 1080
	unixPort  = 0 // as in mosquitto, this port makes the host the path of a Unix socket
)

// brokerURL is the value of -L.
type brokerURL struct {
	secure, webSocket bool
	quic              bool
	user, password    *string
	host              string
	port              int
	path              *string // without the leading slash
	query             string  // with the question mark; only WebSocket URLs use it
}

func (o *options) setPort(value string) error {
	port, err := o.number("-p", value, limits{0, 0, math.MaxUint16}, "Invalid port given: %d\n")
	if port != unixPort || o.Mosquitto {
		o.port = port
	}
	return err
}

func (o *options) setSocket(path string) error {
	o.host, o.port = path, unixPort
	return nil
}

// parseURL splits a URL by hand, because a topic may contain # and %, and for mosquitto's tools
// also ?. Its errors do not quote the URL, which may contain a password.
func (o *options) parseURL(text string) (*brokerURL, error) {
	scheme, rest, _ := strings.Cut(text, "://")
	scheme = strings.ToLower(scheme)
	schemes := map[string]brokerURL{
		"mqtt": {port: unset}, "tcp": {port: unset}, "mqtts": {secure: true, port: tlsPort}, "ssl": {secure: true, port: tlsPort},
		"tls": {secure: true, port: tlsPort}, "ws": {webSocket: true, port: 80}, "wss": {webSocket: true, secure: true, port: 443},
		"quic": {quic: true, secure: true, port: quic.DefaultPort},
	}
	u, known := schemes[scheme]
	if !known || (o.Mosquitto && !strings.HasPrefix(scheme, "mqtt")) {
		return nil, badArgument("unsupported URL scheme.\n\n")
	}
	authority, _, _ := strings.Cut(rest, "/")
	if at := strings.LastIndex(authority, "@"); at >= 0 {
		user, password, hasPassword := strings.Cut(authority[:at], ":")
		u.user, rest = new(o.decode(user)), rest[at+1:]
		if hasPassword {
			u.password = new(o.decode(password))
		}
	}
	if i := strings.IndexByte(rest, '?'); i >= 0 && !o.Mosquitto {
		rest, u.query = rest[:i], rest[i:]
	}
	authority, path, hasPath := strings.Cut(rest, "/")
	if hasPath {
		u.path = &path
	}
	u.host = authority
	if host, port, err := net.SplitHostPort(authority); err == nil {
		n, err := strconv.ParseUint(cmp.Or(port, "0"), 10, 16)
		if err != nil {
			return nil, badArgument("Invalid port in the URL. A password must not contain a slash.\n")
		}
		u.host, u.port = host, cmp.Or(int(n), u.port)
	}
	if u.host == "" {
		return nil, badArgument("The host in the URL is empty.\n")
	}
	return &u, nil
}

// decode replaces percent-encoded bytes in a part of a URL, which only the subcommands do.
func (o *options) decode(text string) string {
	if decoded, err := url.PathUnescape(text); err == nil && !o.Mosquitto {
		return decoded
	}
	return text
}

// setURL handles -L. In mosquitto's tools, the later of two options wins.
func (o *options) setURL(text string) error {
	u, err := o.parseURL(text)
	switch {
	case err != nil:
		return err
	case !o.Mosquitto:
		o.url = u
		return nil
	case u.path == nil:
		return badArgument("Invalid URL for -L argument specified - topic missing.\n")
	case u.port == unset:
		u.port = plainPort
	}
	o.host, o.port, o.tls.systemCAs = u.host, u.port, o.tls.systemCAs || u.secure
	o.user, o.password = cmp.Or(u.user, o.user), cmp.Or(u.password, o.password)
	return o.addTopic("-L topic", *u.path)
}

// applyURL merges -L into the options of a subcommand, where -p, -u and the -t of pub win in any
// position.
func (o *options) applyURL() error {
	u := o.url
	if u == nil {
		return nil
	}
	if u.quic && (o.port == unixPort || o.proxy != nil) {
		return badArgument("QUIC cannot use a Unix socket or a SOCKS proxy.\n")
	}
	o.tls.urlScheme = u.secure
	if o.port != unixPort {
		o.host = u.host
	}
	if o.port == unset {
		o.port = u.port
	}
	if u.user != nil && (o.user == nil || *o.user == "") {
		o.user, o.password = u.user, cmp.Or(u.password, o.password)
	}
	path := *cmp.Or(u.path, new(""))
	switch {
	case u.webSocket:
		o.webSocket = "/" + path + u.query
	case path != "" && (o.tool == sub || o.publishTopic() == ""):
		return o.addTopic("-L topic", o.decode(path))
	}
	return nil
}

func (o *options) setProxy(text string) error {
	if !strings.HasPrefix(text, "socks5h://") {
		if !o.Mosquitto {
			text = "use socks5h://" // the URL may contain a password
		}
		return badArgument("Unsupported proxy protocol: %s\n", text)
	}
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" {
		return badArgument("Invalid proxy.\n")
	}
	port := atoi(cmp.Or(u.Port(), strconv.Itoa(socksPort)))
	if port < 1 || port > math.MaxUint16 {
		return badArgument("Invalid proxy port %d\n", port)
	}
	u.Host = net.JoinHostPort(u.Hostname(), strconv.FormatInt(port, 10))
	o.proxy = u
	return nil
}
