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

// connection holds the flags that say where a client connects, and as whom. The letters are those of mosquitto_pub and mosquitto_sub.
type connection struct {
	source
	URL      string `short:"L" placeholder:"URL" help:"Broker, user and topic in one: mqtt://user:password@host:1883/topic, or mqtts://. Over WebSocket, without the topic: ws://host:8888/mqtt, or wss://."`
	Host     string `short:"h" help:"Host of the broker. Without -h, -p and -L it is the one that runs with the configuration here."`
	Port     uint16 `short:"p" help:"Its port. Default: 1883, with TLS 8883."`
	ID       string `short:"i" help:"Client id. Default: a random one."`
	User     string `short:"u" help:"User name."`
	Password string `short:"P" env:"MQTT_PASSWORD" help:"Password. Others on this machine can read a command line: the variable is safer."`
	Version  string `short:"V" default:"5" help:"Version of MQTT: 5, 3.1.1 or 3.1; mosquitto's names are understood."`
	Keep     uint16 `short:"k" name:"keepalive" default:"60" help:"Keep-alive in seconds."`
	TLS      bool   `name:"tls" aliases:"tls-use-os-certs" help:"Use TLS, and trust this system's authorities."`
	CAFile   string `name:"cafile" placeholder:"FILE" help:"Use TLS, and trust the authorities in this file (PEM)."`
	Cert     string `placeholder:"FILE" help:"Certificate to log in with (PEM)."`
	Key      string `placeholder:"FILE" help:"Its private key (PEM)."`
	Insecure bool   `help:"With TLS: do not compare the names in the broker's certificate. Without --cafile: do not check it at all."`

	Property properties `short:"D" placeholder:"PACKET NAME VALUE" help:"Property of MQTT 5, such as -D publish content-type text/plain, or -D connect user-property name value. May be repeated."`
}

// versions are the names of mqtt.Version that people use.
var versions = map[string]mqtt.Version{
	"5": mqtt.V5, "mqttv5": mqtt.V5, "5.0": mqtt.V5, "311": mqtt.V311, "mqttv311": mqtt.V311, "3.1.1": mqtt.V311, "4": mqtt.V311, "31": mqtt.V31, "mqttv31": mqtt.V31, "3.1": mqtt.V31, "3": mqtt.V31,
}

// span is a time that a flag takes, in seconds, as mosquitto's do, or with a unit.
type span time.Duration

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *span) UnmarshalText(text []byte) error {
	d, err := time.ParseDuration(string(text))
	if n, plain := strconv.ParseFloat(string(text), 64); plain == nil {
		d, err = time.Duration(n*float64(time.Second)), nil
	}
	if err != nil || d < 0 {
		return fmt.Errorf("%q: want seconds, or a time such as 1m30s", text)
	}
	*s = span(d)
	return nil
}

// errUsage is what the person who typed the command can mend.
var errUsage = errors.New("")

func misuse(format string, args ...any) error {
	return fmt.Errorf("%w"+format, append([]any{errUsage}, args...)...)
}

// options turns the flags into what package client takes. topic is the one in the URL; empty: none.
func (c *connection) options() (o client.Options, topic string, err error) {
	version, known := versions[strings.ToLower(c.Version)]
	if !known {
		return o, "", misuse("-V %s: want 5, 3.1.1 or 3.1", c.Version)
	}
	o.Connect = mqtt.Connect{Version: version, CleanStart: true, KeepAlive: c.Keep, ReceiveMaximum: math.MaxUint16, RequestProblem: true, ClientID: []byte(c.ID)}
	if c.ID == "" {
		o.Connect.ClientID = []byte("rocketmqtt-" + rand.Text()[:10])
	}
	if o.TLS, err = c.secure(); err != nil {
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
		logIn(&o.Connect, node.Login{User: c.User, Password: c.Password})
	}
	return o, topic, c.setConnectProperties(&o.Connect)
}

func logIn(p *mqtt.Connect, l node.Login) {
	p.HasUsername, p.Username = l.User != "", []byte(l.User)
	p.HasPassword, p.Password = l.Password != "", []byte(l.Password)
}

// address completes what was not said.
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

// findNode takes the address, and the login if it has one, from the configuration.
func (c *connection) findNode(o *client.Options) error {
	cfg, _, err := c.load()
	if err != nil {
		return misuse("%w\nname the broker with -h and -p to do without the configuration", err)
	}
	addr, secure, err := node.FindNode(cfg)
	if err != nil {
		return misuse("%w", err)
	}
	o.Addr = addr
	if o.TLS == nil || secure == nil {
		o.TLS = secure
	}
	logIn(&o.Connect, node.SignatureLogin(cfg, string(o.Connect.ClientID)))
	return nil
}

func (c *connection) parseURL(o *client.Options) (topic string, err error) {
	u, err := url.Parse(c.URL)
	if err != nil {
		// The error would quote the URL, and with it the password.
		return "", misuse("-L: not a valid URL: percent-encode special characters in the user name and the password")
	}
	if u.User == nil && strings.Contains(u.Host, ":") && strings.Contains(u.Fragment+u.RawQuery, "@") {
		return "", misuse("-L: percent-encode # and ? in the password")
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
		return "", misuse("-L: want mqtt://, mqtts://, ws:// or wss://")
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
		logIn(&o.Connect, node.Login{User: u.User.Username(), Password: password})
	}
	return topic, nil
}

// secure is the TLS that the flags ask for; nil: none.
func (c *connection) secure() (*tls.Config, error) {
	if !c.TLS && c.CAFile == "" && c.Cert == "" && c.Key == "" && !c.Insecure {
		return nil, nil //nolint:nilnil // no TLS is an answer
	}
	cfg := &tls.Config{MinVersion: tls.VersionTLS12}
	if c.CAFile != "" {
		pem, err := os.ReadFile(c.CAFile)
		if err != nil {
			return nil, misuse("--cafile: %w", err)
		}
		cfg.RootCAs = x509.NewCertPool()
		if !cfg.RootCAs.AppendCertsFromPEM(pem) {
			return nil, misuse("--cafile %s: there is no certificate in it (want PEM)", c.CAFile)
		}
	}
	if (c.Cert == "") != (c.Key == "") {
		return nil, misuse("--cert and --key belong together")
	}
	if c.Cert != "" {
		pair, err := tls.LoadX509KeyPair(c.Cert, c.Key)
		if err != nil {
			return nil, misuse("--cert and --key: %w", err)
		}
		cfg.Certificates = []tls.Certificate{pair}
	}
	if c.Insecure {
		cfg.InsecureSkipVerify = true //nolint:gosec // somebody has asked for it
		if cfg.RootCAs != nil {
			cfg.VerifyConnection = func(s tls.ConnectionState) error { return verifyChain(cfg.RootCAs, s.PeerCertificates) }
		}
	}
	return cfg, nil
}

// verifyChain checks a certificate but for its names.
func verifyChain(roots *x509.CertPool, chain []*x509.Certificate) error {
	between := x509.NewCertPool()
	for _, c := range chain[1:] {
		between.AddCert(c)
	}
	_, err := chain[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: between})
	return err
}

// explainRefusal adds to an error of a connection what the person can do.
func explainRefusal(err error) error {
	var refused *client.Refusal
	var unknown x509.UnknownAuthorityError
	var names x509.HostnameError
	switch {
	case errors.As(err, &refused) && (refused.Code == mqtt.BadUserNameOrPassword || refused.Code == mqtt.NotAuthorized && strings.Contains(refused.What, "connection")):
		return fmt.Errorf("%w\nlog in with -u and -P", err)
	case errors.As(err, &refused) && refused.Code == mqtt.NotAuthorized:
		return fmt.Errorf("%w\nthe permissions of this user do not allow it: rocketmqtt check --user NAME --topic TOPIC says which rule decides", err)
	case errors.As(err, &unknown):
		return fmt.Errorf("%w\nname the authority's certificate with --cafile", err)
	case errors.As(err, &names):
		return fmt.Errorf("%w\nconnect to a name in the certificate, or use --insecure", err)
	}
	return err
}

// failure is the exit code for err, which is told.
func failure(stderr io.Writer, err error) (code int) {
	switch {
	case err == nil, errors.Is(err, context.Canceled):
		return exitStopped
	case errors.Is(err, errUsage):
		complain(stderr, err)
		return exitUsage
	}
	complain(stderr, explainRefusal(err))
	return exitFailed
}
