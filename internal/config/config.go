package config

import (
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/access/hook"
)

// ErrInvalid is what every error of Load wraps that stands for a mistake in the configuration.
var ErrInvalid = errors.New("configuration refused")

// Config is a checked configuration: each field holds what is in effect, defaults that depend on other keys included.
// It is not changed after Load. keys.go says what each field means and which key sets it.
type Config struct {
	// Where clients connect. A listener that is not wanted is Off, TLS ones without enableTlsSever included.
	BindAddress []string // hosts, see package listen
	MQTTPort    Port
	TLSPort     Port
	WSPort      Port
	WSSPort     Port

	AllowedOrigins []string       // of web pages, see server.Listener.Origins
	Balancers      []netip.Prefix // whose connections begin with a PROXY header

	ProxyCertificates bool           // the balancers report client certificates
	Forwarders        []netip.Prefix // whose X-Forwarded-For header is trusted

	OnMQTT, OnTLS, OnWS, OnWSS Listener // what holds on each port, in place of BindAddress, Logins and Balancers

	// Where metrics and health are. ExporterPort is Off when they are not wanted.
	Exporter        bool
	ExporterAddress []string // hosts, see package listen
	ExporterPort    Port

	// Console and API.
	ConsolePort     Port
	ConsoleAddress  []string
	ConsoleUsers    string // the file; empty: none
	ConsolePassword string

	// TLS. Paths are absolute or relative to the working directory.
	TLS           bool
	TLSCert       string // PEM, the chain
	TLSKey        string // PEM, not encrypted
	TLSClientCA   string // PEM; empty: client certificates are not asked for
	TLSRevoked    string // lists of revoked client certificates; empty: none
	TLSRSA        bool   // key exchange by RSA is offered too
	TLSClientAuth bool   // a client certificate is demanded, not only verified when there is one

	// Connections.
	MaxConnections int
	ConnectTimeout time.Duration // until a CONNECT is complete
	MaxPacket      int           // bytes of a packet that a client may send
	HighWater      int           // bytes waiting for one connection, above which it is sent no PUBLISH
	LowWater       int           // bytes at which it is sent PUBLISH again
	StopTimeout    time.Duration // for a graceful stop
	DrainTime      time.Duration // before that, in which clients are sent away one after the other

	ServerReference string // where clients of MQTT 5 are sent then

	// What one client may use.
	MaxKeepAlive      time.Duration // 0: no limit
	MaxSessionExpiry  time.Duration // Never: no limit
	ReceiveMaximum    int           // QoS 1 and 2 messages under way from a client
	SendWindow        int           // QoS 1 and 2 messages under way to a client
	OldSendWindow     int           // QoS 2 messages under way to a client below MQTT 5
	TopicAliases      int
	MaxSubscriptions  int
	MaxSessions       int  // that outlive their connection
	ControlCharacters bool // topics may have them

	// What clients may take from the others; 0: no limit.
	AddressConnections, AddressConnects int // at a time, and new ones a second, of one address; see ConnectionQuotas
	UserConnections, UserConnects       int // and of one user
	FailedLogins                        int // in a row, from one address
	QueuedMessages                      int // for one offline session; 0: no limit
	PendingConnects                     int // CONNECTs that use the store at a time
	PublishRate                         int // messages a second of one client
	PublishBytes                        int64

	// Who may connect.
	Logins           []string // names of package auth, in the order in which they are asked; see AllowAnonymous
	PasswordFile     string   // empty: none
	CertUser         string   // which name in a client certificate is the user's; see package auth
	TokenSecret      string   // the file; empty: none
	TokenKeys        string   // the file; empty: none
	TokenKeysURL     string   // empty: none
	TokenIn          string   // TokenInPassword or TokenInUsername
	TokenUser        string   // the claim that is the user name
	TokenClaims      []string // name=value, see auth.Claim
	TokenKeysRefresh time.Duration
	BindClientID     string // an auth.Binding
	Username         string
	SecretKey        string
	AllowAnonymous   bool
	LoopbackOnly     bool // anonymous clients are allowed from this machine only: nobody said allowAnonymous=true

	// What clients may do.
	ACLFile       string // empty: everything
	DeniedPublish string // DeniedAcknowledge or DeniedClose

	// Servers that authenticate and authorize clients. A URL is empty if there is no such server.
	HTTP hook.Options

	FlappingLimit   int // connections of one client ID per minute; 0: no automatic bans
	FlappingBanTime time.Duration

	// Risks are the warnings about who can connect. The console shows them.
	Risks []string

	// Messages.
	Store          string // StoreEmbedded or StoreRocketMQ
	DataDir        string
	SyncFlush      bool // a message is acknowledged after fsync
	SegmentSize    int64
	RetentionTime  time.Duration // Never: no limit
	RetentionBytes int64         // 0: no limit
	DiskReserve    int64         // free bytes below which publishes are refused

	// RocketMQ behind, with StoreRocketMQ.
	NamesrvAddr           []string // host:port
	RocketMQAccessKey     string   // empty: requests are not signed
	RocketMQSecretKey     string
	RocketMQSecurityToken string
	RocketMQTLS           bool
	RocketMQCA            string   // PEM; empty: the system's authorities
	StaticFirstTopics     []string // first levels, no duplicates
	RocketMQCluster       string   // whose brokers are used; empty: those of all
	SystemTopicPrefix     string   // names the installation
	DefaultTopic          string   // of first levels that have no topic of their own; empty: they are refused
	MaxFirstTopics        int
	TopicQueues           int // of a topic that is created, per broker
	QueueFailover         time.Duration
	RequireSendOK         bool
	MaxPendingBytes       int64
	MaxRecentBytes        int64
	MaxIndexBytes         int64 // 0: there is no index; Auto: it depends on the store
	MaxCatchUpBytes       int64
	RetryTopic            string // of RocketMQ; "": none
	LMQDispatch           string // LMQAuto, LMQAlways or LMQNever
	MaxLMQs               int    // light queues that clients can have this node write to

	NodeHeartbeat  time.Duration
	NodeTimeout    time.Duration // without a heartbeat, after which a node is declared dead
	HandoffTimeout time.Duration // for the previous owner of a session

	FinalizeUpgrade bool // no node of 04ad1fd will join any more

	ReplacedBrokers map[string]string // names of brokers that are gone for good, and of those that replace them

	P2P              bool   // clients get what is published to p2p topics of theirs without SUBSCRIBE
	LocalAddress     string // label of this node
	ClientEventTopic string // first level of messages about clients; empty: there are none

	// Retained messages and wills.
	MetaModule       bool
	WillGrace        time.Duration // 0: none
	RetainFor        time.Duration // Never: no limit
	MaxRetained      int           // topics below one first level
	MaxRetainedBytes int64

	LogLevel      slog.Level
	TraceEndpoint string // of OpenTelemetry; empty: none
	LogFormat     string // LogText or LogJSON
}

// Values of Config.Store and Config.LogFormat.
const (
	StoreEmbedded = "embedded"
	StoreRocketMQ = "rocketmq"
	LMQAuto       = "auto"
	LMQAlways     = "always"
	LMQNever      = "never"
	LogText       = "text"

	TokenInPassword = "password"
	TokenInUsername = "username"

	LogJSON = "json"

	DeniedAcknowledge = "acknowledge"
	DeniedClose       = "close"
)

// Never stands for a duration without end.
const Never = time.Duration(1<<63 - 1)

// Port is a TCP port. 0 means any free one, Off none.
type Port int

// Off is the port of a listener that is not wanted.
const Off Port = -1

// String returns the port as it is written in a conf file.
func (p Port) String() string {
	if p == Off {
		return "off"
	}
	return strconv.Itoa(int(p))
}

// Authenticated reports whether clients can log in, where a listener has no logins of its own.
func (c *Config) Authenticated() bool {
	return slices.ContainsFunc(c.Logins, func(l string) bool { return l != auth.LoginAnonymous })
}

// LocalIP is localAddress when it is an IP address; else it is not valid.
func (c *Config) LocalIP() netip.Addr {
	a, err := netip.ParseAddr(c.LocalAddress)
	if err != nil {
		return netip.Addr{}
	}
	return a.Unmap().WithZone("")
}

// HealthIsHidden says that clients may connect from other machines, where metrics and health cannot be asked for.
func (c *Config) HealthIsHidden() bool {
	return c.Exporter && c.ExporterPort != Off && onLoopback(c.ExporterAddress) && c.fromElsewhere()
}

const (
	allInterfaces = "*"
	localhost     = "localhost" // both loopback addresses
)

// onLoopback reports whether hosts, a valid bindAddress, can be reached from this machine only. Other names than localhost are not asked for.
func onLoopback(hosts []string) bool {
	return !slices.ContainsFunc(hosts, func(host string) bool {
		a, err := netip.ParseAddr(host)
		return !strings.EqualFold(host, localhost) && (err != nil || !a.Unmap().IsLoopback())
	})
}
