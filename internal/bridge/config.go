package bridge

import (
	"cmp"
	"errors"
	"math"
	"net"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/consumer"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/quic"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
)

// Config holds the settings of one bridge. Each field is documented by the key that sets it.
type Config struct {
	Name       string
	Addresses  []Address
	RoundRobin bool
	BindAddr   string
	TLS        TLS
	Rules      []Rule
	Spelling   consumer.Spelling

	Version            mqtt.Version
	AnyVersion         bool // protocolVersion is not set, so Version is only the first offer
	ClientID           string
	HostID             *HostID // nil unless ClientID is a default
	Username, Password string
	CleanSession       bool
	LocalCleanSession  bool
	SessionExpiry      uint32 // seconds
	KeepAlive          time.Duration
	TryPrivate         bool
	AttemptUnsubscribe bool
	RemoteIsRocketmqtt bool
	OutgoingRetain     bool
	MaxPacket          int // 0 means no limit
	MaxInflight        int
	// MaxInflightQoS2 applies to QoS 2 messages unless the remote broker announces its own limit.
	MaxInflightQoS2 int
	MaxQueued       int // 0 means no limit
	MaxPublishRate  int // messages per second; 0 means that the rate adapts

	Notifications     string // one of the Notify constants
	NotificationTopic string

	StartType                  string // one of the Start constants
	Threshold                  int
	IdleTimeout                time.Duration
	ReconnectMin, ReconnectMax time.Duration
}

// Describe implements consumer.Spec.
func (c *Config) Describe() consumer.Description {
	out, _ := routesOf(c.Rules)
	d := consumer.Description{ClientID: c.ClientID, Sockets: 2, FirstState: consumer.Connecting, ConsumerOptions: session.ConsumerOptions{
		Name: c.Name, Filters: out.subscriptions(), Window: c.window(), MaxQueued: c.MaxQueued, Expiry: math.MaxUint32,
		WantsMissed: true, // to mirror retained messages
	}}
	d.Spelling = c.Spelling
	if c.HostID != nil && c.HostID.Unique { // only the session tells
		d.ClientID = ""
	}
	if len(c.Addresses) > 0 { // an invalid configuration may have none
		d.Address = c.Addresses[0].String()
	}
	for i := range c.Rules {
		d.Topics = append(d.Topics, c.Rules[i].String())
	}
	return d
}

// window returns the number of QoS 1 and 2 messages that the relay takes from its session.
func (c *Config) window() int { return min(c.MaxInflight, cmp.Or(c.MaxQueued, c.MaxInflight)) }

// SafeInflightQoS2 is the default of Config.MaxInflightQoS2. mosquitto holds 20 unfinished QoS 2
// messages, and acknowledges and discards what exceeds them. One is left for the notification.
const SafeInflightQoS2 = 19

// Values of Config.Notifications.
const (
	NotifyBoth  = "true"
	NotifyNone  = "false"
	NotifyLocal = "local"
)

// Values of Config.StartType.
const (
	StartAutomatic = "automatic"
	StartLazy      = "lazy"
	StartOnce      = "once"
)

// Address is the address of a remote broker.
type Address struct {
	Scheme   string // mqtt, mqtts, ws, wss or quic; empty if the address was written without one
	HostPort string
	Path     string // the path and query of a WebSocket URL
}

var errAddress = errors.New("want host, host:port or a URL")

// ParseAddress parses host, host:port or a URL. As in mosquitto, the last colon of an IPv6 address
// without brackets starts the port.
func ParseAddress(s string) (Address, error) {
	if strings.Contains(s, "://") {
		return parseURL(s)
	}
	host, port := s, "1883"
	if i := strings.LastIndexByte(s, ':'); i >= 0 && !strings.HasSuffix(s, "]") {
		host, port = s[:i], s[i+1:]
	}
	return newAddress("", strings.TrimSuffix(strings.TrimPrefix(host, "["), "]"), port)
}

func parseURL(s string) (Address, error) {
	u, err := url.Parse(s)
	if err != nil || u.User != nil {
		return Address{}, errAddress
	}
	scheme := cmp.Or(map[string]string{"tcp": "mqtt", "ssl": "mqtts", "tls": "mqtts"}[u.Scheme], u.Scheme)
	port := map[string]string{"mqtt": "1883", "mqtts": "8883", "ws": "80", "wss": "443", "quic": strconv.Itoa(quic.DefaultPort)}[scheme]
	isWebSocket := strings.HasPrefix(scheme, "ws")
	if port == "" || (!isWebSocket && u.RequestURI() != "/") {
		return Address{}, errAddress
	}
	a, err := newAddress(scheme, u.Hostname(), cmp.Or(u.Port(), port))
	if isWebSocket {
		u.Path = cmp.Or(u.Path, "/mqtt")
		a.Path = u.RequestURI()
	}
	return a, err
}

func newAddress(scheme, host, port string) (Address, error) {
	n, err := strconv.ParseUint(port, 10, 16)
	_, notIP := netip.ParseAddr(host)
	isName := host != "" && strings.Trim(strings.ToLower(host), "abcdefghijklmnopqrstuvwxyz0123456789.-_") == ""
	if err != nil || n == 0 || (notIP != nil && !isName) {
		return Address{}, errAddress
	}
	return Address{Scheme: scheme, HostPort: net.JoinHostPort(host, port)}, nil
}

// Encrypted reports whether the address uses TLS.
func (a Address) Encrypted() bool {
	return a.Scheme == "mqtts" || a.Scheme == "wss" || a.Scheme == "quic"
}

// URL returns the address in a form that ParseAddress accepts.
func (a Address) URL() string {
	if a.Scheme == "" {
		return a.HostPort
	}
	return a.Scheme + "://" + a.HostPort + a.Path
}

// String returns the address without its path and query, which may contain a secret.
func (a Address) String() string { return strings.TrimSuffix(a.URL(), a.Path) }
