package config

import (
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/hook"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// ErrInvalid is wrapped by every error that Load returns for an invalid configuration.
var ErrInvalid = errors.New("invalid configuration")

// Config is a validated configuration, grouped by subject. Every field holds its effective value,
// including defaults that depend on other keys. A Config is not modified after Load returns. Each
// field is documented by the declaration of the key that sets it; see Keys.
//
// File paths are absolute or relative to the working directory. An empty path means that the file
// is not configured.
type Config struct {
	Listeners   Listeners
	Bridges     map[string]*Bridge  // by name
	Webhooks    map[string]*Webhook // by name
	TLS         TLS
	Metrics     Metrics
	Console     Console
	Connections Connections
	Shutdown    Shutdown
	Sessions    Sessions
	Topics      Topics
	Prefixes    Prefixes
	Quotas      Quotas
	Auth        Auth
	JWT         JWT
	ACL         ACL
	Store       Store
	RocketMQ    RocketMQ
	Cluster     Cluster
	Meta        Meta
	Log         Log
	Process     Process

	// HTTP configures the servers that authenticate and authorize clients. A URL is empty if there
	// is no such server.
	HTTP hook.Options

	// Settings is Report.Values, for display by a running node.
	Settings []Value
}

// Listeners configures the ports that clients connect to.
type Listeners struct {
	// TCP, TLS, WS and WSS hold the keys of the predefined listeners.
	TCP, TLS, WS, WSS Predefined
	QUIC              bool
	QUICPort          Port
	// Named holds the listeners that listener.NAME keys declare, including disabled ones.
	Named map[string]*Listener

	BindAddress []string       // default for Predefined.BindAddress
	Balancers   []netip.Prefix // default for Predefined.Balancers

	AllowedOrigins    []string       // allowed WebSocket origins; see server.Listener.Origins
	ProxyCertificates bool           // trust client certificates reported in PROXY headers
	Forwarders        []netip.Prefix // peers whose X-Forwarded-For header is trusted
}

// Predefined holds the keys of one of the four listeners that need no declaration.
type Predefined struct {
	Port        Port           // Off if disabled, or if the listener needs TLS and TLS is off
	BindAddress []string       // hosts in the format of package listen
	Methods     []string       // if nil, Auth.Methods and Auth.AllowAnonymous apply
	Balancers   []netip.Prefix // peers that must begin their connections with a PROXY header
}

// TLS configures the predefined TLS listeners, or one named listener.
type TLS struct {
	Enabled           bool
	CertFile          string // certificate chain in PEM format
	KeyFile           string // private key in PEM format
	KeyPassword       string // used only if the key is encrypted
	ClientCAFile      string // PEM; if empty, client certificates are not requested
	CRLFile           string // revocation lists for client certificates
	RSAKeyExchange    bool   // also offer cipher suites with RSA key exchange
	RequireClientCert bool   // if false, a client certificate is verified only when presented

	// Only named listeners have keys for these fields.
	ClientCADir    string
	SkipClientCert bool // the CAs only complete the server's chain
	MinVersion     string
	Ciphers        []string
}

// HasClientCAs reports whether client certificates are verified.
func (t *TLS) HasClientCAs() bool {
	return !t.SkipClientCert && (t.ClientCAFile != "" || t.ClientCADir != "")
}

// Metrics configures the HTTP port for metrics and health checks.
type Metrics struct {
	Enabled bool
	Address []string // hosts in the format of package listen
	Port    Port     // Off if Enabled is false
}

// Console configures the web console and the HTTP API.
type Console struct {
	Port      Port
	Address   []string // hosts in the format of package listen
	UsersFile string
	Password  string // password of the user admin

	CertFile, KeyFile string // empty if the port has no TLS

	TopicTreeBytes int64 // memory limit of the topic tree; 0 turns it off
}

// Connections holds the limits that the network server enforces.
type Connections struct {
	Max            int
	ConnectTimeout time.Duration // time allowed for a client to send its complete CONNECT
	WebSocketPing  time.Duration // Never means no pings
	MaxPacket      int           // largest packet that a client may send, in bytes
	// MaxPacket comes from mosquitto's max_packet_size, which disconnects instead of skipping.
	MaxPacketIsDirective bool
	// sending of PUBLISH packets pauses when a connection has more than this many bytes queued
	HighWater int
	LowWater  int // sending resumes when the queued bytes fall to this level
}

// Shutdown configures graceful shutdown.
type Shutdown struct {
	DrainTime       time.Duration // period over which clients are gradually disconnected
	Timeout         time.Duration // time allowed for the shutdown after DrainTime
	ServerReference string        // server that MQTT 5 clients are redirected to
}

// Sessions holds the protocol limits of sessions.
type Sessions struct {
	MaxKeepAlive     time.Duration // 0 means no limit
	MaxExpiry        time.Duration // Never means no limit
	ReceiveMaximum   int           // QoS 1 and 2 messages in flight from a client
	MaxInflight      int           // QoS 1 and 2 messages in flight to a client
	MaxInflightQoS2  int           // QoS 2 messages in flight to an MQTT 3 client
	TopicAliases     int
	MaxSubscriptions int
	MaxPersistent    int // maximum number of persistent sessions across all clients

	QueueQoS0 []string // topic filters

	ClientIDPrefix string // text that every client ID must begin with
	MaxPayload     int    // 0 means no limit

	MaxMessageExpiry time.Duration // 0 means no limit
}

// Topics configures which MQTT topics get special treatment.
type Topics struct {
	AllowControlCharacters bool
	P2P                    bool   // clients receive their p2p topics without subscribing
	ClientEvents           string // first-level topic of client events; empty disables them

	SysInterval time.Duration // 0 disables the statistics under $SYS
}

// Quotas holds the limits that protect clients from each other. A value of 0 means no limit.
type Quotas struct {
	IsolateUsers bool // see docs/design/isolation.md

	AddressConnections int   // concurrent connections per address; see Config.ConnectionQuotas
	AddressConnectRate int   // new connections per second per address
	UserConnections    int   // concurrent connections per user; see Config.ConnectionQuotas
	UserConnectRate    int   // new connections per second per user
	FailedLogins       int   // consecutive authentication failures per address
	QueuedMessages     int   // messages queued for one offline session
	PendingConnects    int   // CONNECT packets that may be using the store at the same time
	PublishRate        int   // messages per second per client
	PublishBytes       int64 // bytes per second per client

	FlappingLimit   int // connections per minute above which a client ID is banned
	FlappingBanTime time.Duration
}

// Auth configures how clients authenticate.
type Auth struct {
	Methods      []string // method names from package auth, in the order in which they are tried
	PasswordFile string
	CertUser     string // field of a client certificate that is used as the user name
	Username     string // user name for the methods password and signature
	Password     string // empty unless it is in use, with Username and without SecretKey
	SecretKey    string // key for signature authentication
	// PreviousSecretKey is also accepted. It is empty unless SecretKey is set.
	PreviousSecretKey string
	BindClientID      string // an auth.Binding
	AllowAnonymous    bool
	// anonymous clients must connect from this machine, because allowAnonymous is not set
	LoopbackOnly bool
	Functions    Functions
}

// Functions lists the functions that an embedding program has supplied.
type Functions struct{ Authenticate, Authorize, Validate bool }

// JWT configures authentication with JSON Web Tokens.
type JWT struct {
	SecretFile  string
	KeyFile     string
	KeysURL     string
	KeysRefresh time.Duration
	In          string   // TokenInPassword or TokenInUsername
	UserClaim   string   // claim that holds the user name
	Claims      []string // required claims as name=value; see auth.Claim
}

// ACL configures which topics clients may use.
type ACL struct {
	File          string // if empty, no file restricts the clients
	DeniedPublish string // DeniedAcknowledge or DeniedClose
	DeniedWill    string // DeniedRefuse or DeniedDrop

	ShowPublishersTo []string // user names, or "*" for all clients
}

// Store selects the store and configures its use of the local disk.
type Store struct {
	Type           string // StoreEmbedded or StoreRocketMQ
	DataDir        string
	AutoRepair     bool
	SyncFlush      bool // acknowledge messages only after fsync
	CommitDelay    time.Duration
	SegmentSize    int64
	RetentionTime  time.Duration // Never means no limit
	RetentionBytes int64         // 0 means no limit
	// publishes are rejected when the disk has fewer free bytes than this
	DiskReserve     int64
	MaxIndexBytes   int64 // 0 disables the topic index; Auto lets the store decide
	MaxCatchUpBytes int64

	Persistence    bool // if false, the embedded store is in memory and DataDir is unused
	MaxMemoryBytes int64

	Predecessor *Predecessor // nil unless the configuration is a mosquitto.conf
}

// RocketMQ configures the store when Store.Type is StoreRocketMQ.
type RocketMQ struct {
	NameServers   []string // host:port
	AccessKey     string   // if empty, requests are not signed
	SecretKey     string
	SecurityToken string
	TLS           bool
	CAFile        string // PEM; if empty, the system's CAs are used
	ClusterName   string // if empty, the brokers of all clusters are used
	Namespace     string // may be empty
	Group         string // the consumer group, or empty for the default

	// ReplacedBrokers maps each permanently removed broker to the broker that replaces it.
	ReplacedBrokers map[string]string

	StaticFirstTopics []string // first-level topics without duplicates
	// whether first-level topics that contain a percent sign get their own RocketMQ topics
	PercentFirstTopics bool
	// stores first-level topics that have no RocketMQ topic; if empty, they are rejected
	DefaultTopic    string
	MaxFirstTopics  int
	TopicQueues     int // queues per broker in a newly created topic
	QueueFailover   time.Duration
	TagRules        []store.TagRule
	Apsara          bool
	RequireSendOK   bool
	MaxPendingBytes int64
	MaxRecentBytes  int64

	RetryTopic  string // retry topic of the Java proxies, or empty
	LMQDispatch string // LMQAuto, LMQAlways or LMQNever
	// maximum number of light message queues (LMQs) that clients can make this node write to
	MaxLMQs int
}

// Cluster configures how this node identifies itself and cooperates with other nodes.
type Cluster struct {
	LocalAddress      string // label of this node
	SystemTopicPrefix string // prefix of the internal topics; identifies the installation
	HeartbeatInterval time.Duration
	NodeTimeout       time.Duration // time without a heartbeat before a node is declared dead
	HandoffTimeout    time.Duration // time to wait for a session's previous node to hand it off
	FinalizeUpgrade   bool          // a migration may leave out the sessions that it cannot recover
}

// Meta configures retained messages and will messages, which the Java proxy keeps in its meta
// module.
type Meta struct {
	Enabled          bool
	WillGrace        time.Duration // 0 means no grace period
	RetainFor        time.Duration // Never means no limit
	MaxRetained      int           // retained messages per first-level topic
	MaxRetainedBytes int64
	RetainAvailable  bool // if false, clients cannot use retained messages even if Enabled is true
}

// Log configures logging and the export of traces.
type Log struct {
	Level         slog.Level
	Format        string // LogText or LogJSON
	TraceEndpoint string // OpenTelemetry collector, or empty

	Destinations  []string // LogToStderr and so on; never empty
	File          string
	Facility      string
	Timestamp     bool
	Connections   bool
	Subscriptions bool
}

// Values of the fields that select one of several options.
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
	DeniedRefuse      = "refuse"
	DeniedDrop        = "drop"
)

// Never represents an infinite duration.
const Never = time.Duration(1<<63 - 1)

// Port is a TCP port number. 0 selects any free port, and Off disables the listener.
type Port int

// Off is the port of a disabled listener.
const Off Port = -1

// String returns the port as it is written in a conf file.
func (p Port) String() string {
	if p == Off {
		return "off"
	}
	return strconv.Itoa(int(p))
}

// HasAuthMethod reports whether an authentication method other than anonymous is configured for the
// listeners that do not have their own list of methods.
func (c *Config) HasAuthMethod() bool { return hasAuthMethod(c.Auth.Methods) }

// LocalIP returns localAddress as an IP address, or the zero Addr if it is not one.
func (c *Config) LocalIP() netip.Addr {
	a, err := netip.ParseAddr(c.Cluster.LocalAddress)
	if err != nil {
		return netip.Addr{}
	}
	return a.Unmap().WithZone("")
}

// HealthIsLocalOnly reports whether clients can connect from other machines while metrics and
// health checks are only reachable from this one.
func (c *Config) HealthIsLocalOnly() bool {
	return c.Metrics.Enabled && c.Metrics.Port != Off && onLoopback(c.Metrics.Address) && c.AcceptsRemoteClients()
}

const (
	allInterfaces = "*"
	localhost     = "localhost" // both loopback addresses
)

// onLoopback reports whether all hosts of a valid bind address are reachable only from this
// machine. Host names are not resolved, so localhost is the only name that qualifies.
func onLoopback(hosts []string) bool {
	return !slices.ContainsFunc(hosts, func(host string) bool {
		a, err := netip.ParseAddr(host)
		return !strings.EqualFold(host, localhost) && (err != nil || !a.Unmap().IsLoopback())
	})
}

// NegativeIfNever converts Never to -1, which is how the other packages represent "no limit".
func NegativeIfNever(d time.Duration) time.Duration {
	if d == Never {
		return -1
	}
	return d
}
