package main

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/client"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// connection holds the flags that specify which broker to connect to and which credentials to use.
// The short flags match those of mosquitto_pub and mosquitto_sub.
type connection struct {
	source
	URL      string `short:"L" placeholder:"URL" help:"Broker, credentials and topic as a URL: mqtt://user:password@host:1883/topic, or mqtts:// for TLS. For WebSocket, use ws://host:8888/mqtt or wss://, and set the topic with -t."`
	Host     string `short:"h" help:"Broker host. Without -h, -p or -L, the address is taken from the local configuration."`
	Port     uint16 `short:"p" help:"Broker port. Default: 1883, or 8883 with TLS."`
	ID       string `short:"i" help:"Client ID. Default: a random ID."`
	User     string `short:"u" help:"User name."`
	Password string `short:"P" env:"MQTT_PASSWORD" help:"Password. Prefer the environment variable, because other users of this machine can see the command line."`
	Version  string `short:"V" default:"5" help:"MQTT version: 5, 3.1.1 or 3.1. mosquitto's names, such as mqttv311, also work."`
	Keep     uint16 `short:"k" name:"keepalive" default:"60" help:"Keep-alive interval in seconds."`
	TLS      bool   `name:"tls" aliases:"tls-use-os-certs" help:"Use TLS and trust the system's CAs."`
	CAFile   string `name:"cafile" placeholder:"FILE" help:"Use TLS and trust the CAs in this PEM file."`
	Cert     string `placeholder:"FILE" help:"Client certificate (PEM)."`
	Key      string `placeholder:"FILE" help:"Private key of the client certificate (PEM)."`
	Insecure bool   `help:"Use TLS without checking the host name in the broker's certificate. Without --cafile, the certificate is not verified at all."`

	Property properties `short:"D" placeholder:"PACKET NAME VALUE" help:"Set an MQTT 5 property, such as -D publish content-type text/plain or -D connect user-property name value. May be repeated."`
}

// versions maps the accepted values of -V to protocol versions.
var versions = map[string]mqtt.Version{
	"5": mqtt.V5, "mqttv5": mqtt.V5, "5.0": mqtt.V5, "311": mqtt.V311, "mqttv311": mqtt.V311, "3.1.1": mqtt.V311,
	"4": mqtt.V311, "31": mqtt.V31, "mqttv31": mqtt.V31, "3.1": mqtt.V31, "3": mqtt.V31,
}

// durationFlag is a flag value that is either a number of seconds, as in mosquitto's tools, or a
// duration with a unit.
type durationFlag time.Duration

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *durationFlag) UnmarshalText(text []byte) error {
	d, err := time.ParseDuration(string(text))
	if n, plain := strconv.ParseFloat(string(text), 64); plain == nil {
		d, err = time.Duration(n*float64(time.Second)), nil
	}
	if err != nil || d < 0 {
		return fmt.Errorf("%q: want seconds, or a duration such as 1m30s", text)
	}
	*s = durationFlag(d)
	return nil
}

// errUsage is wrapped by errors that the user can fix by changing the command line. Its text is
// empty so that it adds nothing to the message.
var errUsage = errors.New("")

func usageError(format string, args ...any) error {
	return fmt.Errorf("%w"+format, append([]any{errUsage}, args...)...)
}

// options converts the flags to client options. It also returns the topic from the -L URL, if there
// is one.
func (c *connection) options() (o client.Options, topic string, err error) {
	version, known := versions[strings.ToLower(c.Version)]
	if !known {
		return o, "", usageError("-V %s: want 5, 3.1.1 or 3.1", c.Version)
	}
	o.Connect = mqtt.Connect{
		Version: version, CleanStart: true, KeepAlive: c.Keep, ReceiveMaximum: math.MaxUint16, RequestProblem: true, ClientID: []byte(c.ID),
	}
	if c.ID == "" {
		o.Connect.ClientID = []byte("rocketmqtt-" + rand.Text()[:10])
	}
	if o.TLS, err = c.tlsConfig(); err != nil {
		return o, "", err
	}
	switch {
	case c.URL != "":
		topic, err = c.parseURL(&o)
	case c.Host != "" || c.Port != 0:
		o.Addr = c.address(c.Host, "", o.TLS != nil)
	default:
		err = c.findNode(&o)
	}
	if err != nil {
		return o, "", err
	}
	if c.User != "" {
		setCredentials(&o.Connect, node.Credentials{User: c.User, Password: c.Password})
	}
	return o, topic, c.setConnectProperties(&o.Connect)
}

func setCredentials(p *mqtt.Connect, l node.Credentials) {
	p.HasUsername, p.Username = l.User != "", []byte(l.User)
	p.HasPassword, p.Password = l.Password != "", []byte(l.Password)
}

// address joins host and port. It applies the -p flag and fills in defaults for missing parts.
func (c *connection) address(host, port string, secure bool) string {
	if host == "" {
		host = "localhost"
	}
	switch {
	case c.Port != 0:
		port = strconv.Itoa(int(c.Port))
	case port == "" && secure:
		port = "8883"
	case port == "":
		port = "1883"
	}
	return net.JoinHostPort(strings.Trim(host, "[]"), port)
}

// findNode takes the broker's address from the configuration, along with signature credentials if
// they are configured.
func (c *connection) findNode(o *client.Options) error {
	cfg, _, err := c.load()
	if err != nil {
		return usageError("%w\nuse -h and -p to connect without reading the configuration", err)
	}
	addr, secure, err := node.FindNode(cfg)
	if err != nil {
		return usageError("%w", err)
	}
	o.Addr = addr
	if o.TLS == nil || secure == nil {
		o.TLS = secure
	}
	setCredentials(&o.Connect, node.SignatureCredentials(cfg, string(o.Connect.ClientID)))
	return nil
}

func (c *connection) parseURL(o *client.Options) (topic string, err error) {
	u, err := url.Parse(c.URL)
	if err != nil {
		// Omit the parser's error, because it quotes the URL, including the password.
		return "", usageError("-L: not a valid URL: percent-encode special characters in the user name and the password")
	}
	if u.User == nil && strings.Contains(u.Host, ":") && strings.Contains(u.Fragment+u.RawQuery, "@") {
		return "", usageError("-L: percent-encode # and ? in the password")
	}
	port := u.Port()
	switch u.Scheme {
	case "mqtt", "tcp":
	case "mqtts", "ssl", "tls", "wss":
		if o.TLS == nil {
			o.TLS = &tls.Config{MinVersion: tls.VersionTLS12}
		}
	case "ws":
	default:
		return "", usageError("-L: want mqtt://, mqtts://, ws:// or wss://")
	}
	if strings.HasPrefix(u.Scheme, "ws") {
		o.WebSocket = u.RequestURI()
		if port == "" {
			port = map[string]string{"ws": "80", "wss": "443"}[u.Scheme]
		}
	} else {
		topic = strings.TrimPrefix(u.Path, "/")
	}
	o.Addr = c.address(u.Hostname(), port, o.TLS != nil)
	if u.User != nil {
		password, _ := u.User.Password()
		setCredentials(&o.Connect, node.Credentials{User: u.User.Username(), Password: password})
	}
	return topic, nil
}

// tlsConfig returns the TLS configuration that the flags request, or nil if they do not request
// TLS.
func (c *connection) tlsConfig() (*tls.Config, error) {
	if !c.TLS && c.CAFile == "" && c.Cert == "" && c.Key == "" && !c.Insecure {
		return nil, nil //nolint:nilnil // nil means no TLS
	}
	cfg := &tls.Config{MinVersion: tls.VersionTLS12}
	if c.CAFile != "" {
		pem, err := os.ReadFile(c.CAFile)
		if err != nil {
			return nil, usageError("--cafile: %w", err)
		}
		cfg.RootCAs = x509.NewCertPool()
		if !cfg.RootCAs.AppendCertsFromPEM(pem) {
			return nil, usageError("--cafile %s: the file contains no PEM certificate", c.CAFile)
		}
	}
	if (c.Cert == "") != (c.Key == "") {
		return nil, usageError("--cert and --key must be used together")
	}
	if c.Cert != "" {
		pair, err := tls.LoadX509KeyPair(c.Cert, c.Key)
		if err != nil {
			return nil, usageError("--cert and --key: %w", err)
		}
		cfg.Certificates = []tls.Certificate{pair}
	}
	if c.Insecure {
		cfg.InsecureSkipVerify = true //nolint:gosec // requested with --insecure
		if cfg.RootCAs != nil {
			cfg.VerifyConnection = func(s tls.ConnectionState) error { return verifyChain(cfg.RootCAs, s.PeerCertificates) }
		}
	}
	return cfg, nil
}

// verifyChain verifies a certificate chain without checking the host name.
func verifyChain(roots *x509.CertPool, chain []*x509.Certificate) error {
	between := x509.NewCertPool()
	for _, c := range chain[1:] {
		between.AddCert(c)
	}
	_, err := chain[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: between})
	return err
}

// addHint appends advice for the user to a connection error.
func addHint(err error) error {
	var refused *client.Refusal
	var unknown x509.UnknownAuthorityError
	var names x509.HostnameError
	switch {
	case errors.As(err, &refused) && (refused.Code == mqtt.BadUserNameOrPassword ||
		refused.Code == mqtt.NotAuthorized && strings.Contains(refused.What, "connection")):
		return fmt.Errorf("%w\npass credentials with -u and -P", err)
	case errors.As(err, &refused) && refused.Code == mqtt.NotAuthorized:
		return fmt.Errorf("%w\nthis user is not authorized: rocketmqtt check --user NAME --topic TOPIC shows which rule applies", err)
	case errors.As(err, &unknown):
		return fmt.Errorf("%w\nspecify the CA certificate with --cafile", err)
	case errors.As(err, &names):
		return fmt.Errorf("%w\nconnect to a host name that the certificate lists, or use --insecure", err)
	}
	return err
}

// reportError prints err, unless it is nil or a cancellation, and returns the matching exit status.
func reportError(stderr io.Writer, err error) (code int) {
	switch {
	case err == nil, errors.Is(err, context.Canceled):
		return exitOK
	case errors.Is(err, errUsage):
		printError(stderr, err)
		return exitUsage
	}
	printError(stderr, addHint(err))
	return exitFailed
}
