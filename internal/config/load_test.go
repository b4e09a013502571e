package config

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/hook"
	"github.com/rocketmqtt/rocketmqtt/internal/base/descriptors"
)

// confDir writes files to a temporary directory and returns its path. The arguments alternate
// between file names and contents.
func confDir(t *testing.T, files ...string) string {
	t.Helper()
	d := t.TempDir()
	for i := 0; i < len(files); i += 2 {
		if err := os.WriteFile(filepath.Join(d, files[i]), []byte(files[i+1]), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return d
}

func mustLoad(t *testing.T, o Options) (*Config, *Report) {
	t.Helper()
	c, r, err := Load(o)
	if err != nil {
		t.Fatal(err)
	}
	return c, r
}

// Users rely on the defaults, so this test spells out every field.
func TestDefaults(t *testing.T) {
	c, r := mustLoad(t, Options{Set: []string{"memoryLimit=8GB"}}) // independent of the machine
	here := []string{"localhost"}
	want := &Config{
		Process: Process{MemoryLimit: 8 << 30},
		Listeners: Listeners{
			TCP: Predefined{Port: 1883, BindAddress: here}, TLS: Predefined{Port: Off, BindAddress: here},
			WS: Predefined{Port: 8888, BindAddress: here}, WSS: Predefined{Port: Off, BindAddress: here}, QUICPort: 14567,
			BindAddress: here, AllowedOrigins: []string{"localhost", "127.0.0.1", "::1"},
		},
		TLS:     TLS{CertFile: "mqtt.crt", KeyFile: "mqtt.key"},
		Metrics: Metrics{Enabled: true, Address: here, Port: 9090},
		Console: Console{Port: 9091, Address: here, TopicTreeBytes: 160 << 20},
		Connections: Connections{
			Max: 100_000, ConnectTimeout: 10 * time.Second, WebSocketPing: 45 * time.Second,
			MaxPacket: 64 << 20, HighWater: 262_144, LowWater: 16_384,
		},
		Shutdown: Shutdown{Timeout: 6 * time.Second},
		Sessions: Sessions{
			MaxExpiry: 30 * 24 * time.Hour, ReceiveMaximum: 32767, MaxInflight: 1024, MaxInflightQoS2: 20, TopicAliases: 32,
			MaxSubscriptions: 10_000, MaxPersistent: 1_000_000,
		},
		Quotas: Quotas{
			AddressConnections: autoQuota, UserConnections: autoQuota, AddressConnectRate: 1000, UserConnectRate: 10_000,
			FailedLogins: 100, PendingConnects: 1024, PublishRate: 1_000_000, PublishBytes: 1 << 30, FlappingBanTime: 5 * time.Minute,
			IsolateUsers: true,
		},
		Auth: Auth{AllowAnonymous: true, LoopbackOnly: true, BindClientID: "off"},
		JWT:  JWT{In: TokenInPassword, UserClaim: "sub", KeysRefresh: 5 * time.Minute},
		ACL:  ACL{DeniedPublish: DeniedAcknowledge, DeniedWill: DeniedRefuse},
		HTTP: hook.Options{
			MaxConnections: descriptors.Current().Hook,
			Login:          hook.Hook{Timeout: 5 * time.Second}, ACL: hook.Hook{Timeout: 5 * time.Second, Cache: time.Minute},
		},
		Store: Store{
			Type: StoreEmbedded, DataDir: "data", SyncFlush: true, SegmentSize: Auto, RetentionTime: 72 * time.Hour,
			DiskReserve: Auto, MaxIndexBytes: Auto, MaxCatchUpBytes: 128 << 20, Persistence: true, MaxMemoryBytes: 256 << 20,
		},
		RocketMQ: RocketMQ{
			DefaultTopic: "MQTT_DEFAULT", MaxFirstTopics: 256, TopicQueues: 8, QueueFailover: 10 * time.Second, RequireSendOK: true,
			MaxPendingBytes: 64 << 20, MaxRecentBytes: 64 << 20, LMQDispatch: LMQAuto, MaxLMQs: 20_000,
		},
		Cluster: Cluster{
			SystemTopicPrefix: "MQTT_SYS_", HeartbeatInterval: time.Second, NodeTimeout: 6 * time.Second, HandoffTimeout: time.Second,
		},
		Meta: Meta{
			Enabled: true, WillGrace: 10 * time.Second, RetainFor: Never, MaxRetained: 1_000_000, MaxRetainedBytes: 1 << 30,
			RetainAvailable: true,
		},
		Topics: Topics{SysInterval: 10 * time.Second}, Prefixes: Prefixes{MaxDelayed: 100_000, MaxDelayedBytes: 256 << 20},
		Log: Log{Level: slog.LevelInfo, Format: LogText, Destinations: []string{LogToStderr}, Facility: FacilityDaemon, Timestamp: true},
	}
	want.Settings = c.Settings
	if !reflect.DeepEqual(c, want) {
		t.Errorf("got  %+v\nwant %+v", c, want)
	}
	if len(r.Warnings)+len(r.Ignored) > 0 {
		t.Errorf("warnings %q, ignored %q", r.Warnings, r.Ignored)
	}
}

func TestPrecedence(t *testing.T) {
	conf := confDir(t, ConnectConf, "mqttPort=1\nmaxConn=2\nmqttWsPort=3\n")
	c, r := mustLoad(t, Options{
		ConfDir: conf,
		Environ: []string{"ROCKETMQTT_MQTT_PORT=11", "ROCKETMQTT_MAXCONN=12", "ROCKETMQTT_CONF=x", "PATH=/bin"},
		Set:     []string{"mqttPort=20", "mqttPort=21", "dataDir=elsewhere"},
		DataDir: "here",
	})
	if c.Listeners.TCP.Port != 21 || c.Connections.Max != 12 || c.Listeners.WS.Port != 3 || c.Store.DataDir != "here" ||
		c.Connections.HighWater != 262_144 {
		t.Errorf("%+v", c)
	}
	sources := map[string]string{}
	for _, v := range r.Values {
		sources[v.Key] = v.Source
	}
	for key, want := range map[string]string{
		"mqttPort": "--set", "maxConn": "ROCKETMQTT_MAXCONN", "dataDir": "--data-dir", "highWater": "default",
		"mqttWsPort": filepath.Join(conf, ConnectConf) + ":3", "mqttTlsPort": "enableTlsSever is false",
	} {
		if sources[key] != want {
			t.Errorf("source of %s: %q, want %q", key, sources[key], want)
		}
	}
}

// An empty value selects the default, even if a source with lower precedence sets the key.
func TestEmptyIsDefault(t *testing.T) {
	conf := confDir(t, ServiceConf, "username=\nsecretKey=  \nlogLevel=debug\n")
	c, _ := mustLoad(t, Options{ConfDir: conf, Set: []string{"logLevel="}})
	if c.Auth.Username != "" || c.Auth.SecretKey != "" || c.Log.Level != slog.LevelInfo {
		t.Errorf("%+v", c)
	}
}

// The conf files of the Java distribution are accepted with their sample values. Keys for the meta
// service are ignored.
func TestJavaConf(t *testing.T) {
	conf := confDir(t,
		ConnectConf, "mqttPort=1884\nmaxPacketSizeInByte=1048576\nnettyWorkerThreadNum=8\nenablePrometheus=true\nexporterPort=9091\n",
		ServiceConf, "username=rocketmq\nsecretKey=12345678\nNAMESRV_ADDR=10.0.0.1:9876;10.0.0.2:9876\n"+
			"eventNotifyRetryTopic=n\nclientRetryTopic=r\nmetaAddr=10.0.0.3:8081\n",
		MetaConf, "selfAddress=10.0.0.3:8081\nmembersAddress=10.0.0.3:8081,10.0.0.4:8081\n")
	c, r := mustLoad(t, Options{ConfDir: conf})
	if c.Store.Type != StoreRocketMQ || !c.Meta.Enabled || len(c.RocketMQ.NameServers) != 2 || len(r.Warnings) != 0 {
		t.Errorf("%+v, warnings %q", c, r.Warnings)
	}
	if len(r.Ignored) != 5 || c.RocketMQ.RetryTopic != "r" {
		t.Errorf("ignored: %q", r.Ignored)
	}
	c, r = mustLoad(t, Options{ConfDir: conf, Set: []string{"store=embedded"}})
	if c.Listeners.TCP.Port != 1884 || c.Connections.MaxPacket != 1<<20 || !c.HasAuthMethod() ||
		!slices.Equal(c.Listeners.BindAddress, []string{"*"}) || c.Auth.AllowAnonymous || c.Metrics.Port != 9091 {
		t.Errorf("%+v", c)
	}
	if len(c.RocketMQ.NameServers) != 2 || len(r.Overridden) != 1 {
		t.Errorf("name servers %q, overridden %q", c.RocketMQ.NameServers, r.Overridden)
	}
}

// Containers are configured through the environment, so the error suggests environment variables
// instead of keys.
func TestErrorSuggestsEnvironmentVariables(t *testing.T) {
	_, _, err := Load(Options{Environ: []string{"ROCKETMQTT_BIND_ADDRESS=*"}})
	if want := "or ROCKETMQTT_USERNAME and ROCKETMQTT_SECRET_KEY, or allow this with ROCKETMQTT_ALLOW_ANONYMOUS=true"; err == nil ||
		!strings.Contains(err.Error(), want) {
		t.Errorf("%v, want %s", err, want)
	}
}

func TestInvalidConfig(t *testing.T) {
	tests := []struct {
		name string
		conf string   // contents of service.conf
		set  []string // --set arguments
		want string   // substring of the error
	}{
		{
			"event topic equals default topic", "",
			[]string{"clientEventTopic=MQTT_DEFAULT"},
			"clientEventTopic (--set) and defaultTopic (default) are both MQTT_DEFAULT",
		},
		{"invalid event topic", "", []string{"clientEventTopic=a/b"}, "want a topic name of up to 127 letters"},
		{"number", "", []string{"maxConn=many"}, `--set: maxConn="many": want a whole number from 1 to 10000000`},
		{
			"file and line", "\n# c\nmqttPort=65536", nil,
			`service.conf:3: mqttPort="65536": want a port from 1 to 65535, 0 for any free one, or off`,
		},
		{"bool", "", []string{"enableTlsSever=maybe"}, "want true or false"},
		{"size", "", []string{"segmentSize=64 ZB"}, "want bytes from 1MB to 1GB, as a number or with KB, MB or GB"},
		{"size too large", "", []string{"segmentSize=2GB"}, "want bytes from 1MB to 1GB"},
		{"size overflow", "", []string{"diskReserve=9999999999999GB"}, "want bytes"},
		{"duration without unit", "", []string{"connectTimeout=10"}, "want a duration from 1s to 10m, with unit ms, s, m, h or d"},
		{"duration cannot be never", "", []string{"connectTimeout=never"}, "want a duration"},
		{"enumeration", "", []string{"flushDiskType=FLUSH"}, "want SYNC_FLUSH or ASYNC_FLUSH"},
		{"level", "", []string{"logLevel=trace"}, "want debug, info, warn or error"},
		{"address", "", []string{"bindAddress=192.168.1"}, `"192.168.1": want comma-separated IP addresses or host names`},
		{"address with a port", "", []string{"bindAddress=localhost:1883"}, `"localhost:1883": want comma-separated IP addresses`},
		{"origin with a path", "", []string{"allowedOrigins=https://example.com/x"}, `"https://example.com/x": want * for all`},
		{
			"balancer given by name", "",
			[]string{"proxyProtocolTrustedIPs=10.0.0.0/8,haproxy"},
			`"haproxy": want comma-separated IP addresses or networks`,
		},
		{"no address", "", []string{"exporterAddress=,"}, "want comma-separated IP addresses"},
		{"one of two addresses is exposed", "", []string{"bindAddress=127.0.0.1,10.0.0.1"}, "exposes the broker to other machines"},
		{"host name is exposed", "", []string{"bindAddress=broker.example.com"}, "exposes the broker to other machines"},
		{"name server", "", []string{"NAMESRV_ADDR=10.0.0.1"}, "want host:port"},
		{"name server without a port", "", []string{"NAMESRV_ADDR=2001:db8::1"}, "want host:port"},
		{"no replacement", "", []string{"replacedBrokers=broker-a"}, "want old:new"},
		{"replaced twice", "", []string{"replacedBrokers=a:b;a:c"}, `"a:c": want old:new`},
		{"replacement is itself replaced", "", []string{"replacedBrokers=a:b;b:c"}, `"a:b": want old:new`},
		{"first-level topic", "", []string{"staticFirstTopics=a,#"}, `"#": want comma-separated topic names`},
		{"first-level topic in Unicode", "staticFirstTopics=a,größe,b", nil, `"größe": want comma-separated topic names`},
		{
			"first-level topic with a percent sign", "",
			[]string{"staticFirstTopics=%RETRY%g"},
			`"%RETRY%g": want comma-separated topic names`,
		},
		{"first-level topic too long", "", []string{"staticFirstTopics=a," + strings.Repeat("x", 128)}, "want comma-separated topic names"},
		{"default topic", "", []string{"defaultTopic=a/b"}, "want a topic name"},
		{"reserved first-level topic", "", []string{"staticFirstTopics=$SYS"}, "want comma-separated topic names"},
		{"no equals sign", "", []string{"mqttPort"}, "--set mqttPort: want key=value"},
		{"no name server", "", []string{"store=rocketmq", "enableMetaModule=false"}, "store (--set): set NAMESRV_ADDR"},
		{"only an access key", "", onRocketMQ("rocketmqAccessKey=a"), "rocketmqAccessKey (--set) is set, but rocketmqSecretKey is not"},
		{
			"only a RocketMQ secret key", "", onRocketMQ("rocketmqSecretKey=s"),
			"rocketmqSecretKey (--set) is set, but rocketmqAccessKey is not",
		},
		{"only a security token", "", onRocketMQ("rocketmqSecurityToken=s"), "set all three, or none"},
		{"username without secretKey", "username=u", nil, "secretKey is not: set both"},
		{"secretKey without username", "secretKey=k", nil, "username is not: set both"},
		{"exposed without authentication", "", []string{"bindAddress=0.0.0.0"}, "allow this with allowAnonymous=true"},
		{"exposed on IPv6 without authentication", "", []string{"bindAddress=::"}, "allow this with allowAnonymous=true"},
		{"exposed on one interface", "", []string{"bindAddress=192.0.2.1"}, "allow this with allowAnonymous=true"},
		{"no client can connect", "", []string{"allowAnonymous=false"}, "no client could connect"},
		{"same port", "", []string{"mqttWsPort=1883"}, "mqttPort (default) and mqttWsPort (--set) are both 1883"},
		{"same port as metrics", "", []string{"mqttPort=9090"}, "mqttPort (--set) and exporterPort (default) are both 9090"},
		{"no listener", "", []string{"mqttPort=off", "mqttWsPort=off"}, "all listeners are off"},
		{"no client CA", "", []string{"enableTlsSever=true", "needClientAuth=true"}, "set sslCaCertFile"},
		{"watermarks", "", []string{"lowWater=262144"}, "must be less than highWater"},
		{"packet and segment", "", []string{"segmentSize=1MB", "maxPacketSizeInByte=1000000"}, "at most half of segmentSize"},
		{"retention and segment", "", []string{"retentionBytes=64MB", "segmentSize=64MB"}, "at least twice segmentSize"},
		{"escape", `mqttPort=\u00zz`, nil, "service.conf:1: invalid Java properties syntax"},
		{"encoding", "localAddress=\xff", nil, "service.conf:1: not valid UTF-8"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			c, r, err := Load(Options{ConfDir: confDir(t, ServiceConf, tt.conf), Set: tt.set})
			if err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("got %v, want an error containing %q", err, tt.want)
			}
			if !errors.Is(err, ErrInvalid) || c != nil || r == nil {
				t.Errorf("ErrInvalid %v, Config %v, Report %v", errors.Is(err, ErrInvalid), c, r)
			}
		})
	}
}

func TestConfDirRefused(t *testing.T) {
	for _, d := range []string{t.TempDir(), filepath.Join(t.TempDir(), "missing")} {
		if _, _, err := Load(Options{ConfDir: d}); err == nil || !strings.Contains(err.Error(), "conf directory") {
			t.Errorf("%s: %v", d, err)
		}
	}
}

// All errors are reported at once.
func TestAllErrorsReported(t *testing.T) {
	_, _, err := Load(Options{Set: []string{"maxConn=x", "logLevel=y", "z"}})
	if n := strings.Count(err.Error(), "\n"); n != 3 {
		t.Errorf("%d lines in %v", n, err)
	}
}

func TestAnonymous(t *testing.T) {
	login := []string{"username=u", "secretKey=k"}
	tests := []struct {
		name           string
		set            []string
		bind           string
		anonymous      bool
		onlyOnLoopback bool
	}{
		{"defaults", nil, "localhost", true, true},
		{"IPv6 loopback", []string{"bindAddress=::1"}, "::1", true, true},
		{"mapped loopback", []string{"bindAddress=::ffff:127.0.0.1"}, "::ffff:127.0.0.1", true, true},
		{"both loopbacks", []string{"bindAddress=127.0.0.1, [::1]"}, "127.0.0.1,::1", true, true},
		{"host names", append(login, "bindAddress=localhost broker.example.com"), "localhost,broker.example.com", false, true},
		{"wildcard and one address", append(login, "bindAddress=10.0.0.1;*"), "*", false, true},
		{"IPv4 and IPv6 wildcards", append(login, "bindAddress=0.0.0.0,::"), "*", false, true},
		{"explicit", []string{"allowAnonymous=true"}, "localhost", true, false},
		{"exposed explicitly", []string{"bindAddress=*", "allowAnonymous=true"}, "*", true, false},
		{"authentication", login, "*", false, true},
		{"authentication on loopback", append(login, "bindAddress=127.0.0.1"), "127.0.0.1", false, true},
		{"authentication and anonymous", append(login, "allowAnonymous=true"), "*", true, false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			c, _ := mustLoad(t, Options{Set: tt.set})
			if strings.Join(c.Listeners.BindAddress, ",") != tt.bind || c.Auth.AllowAnonymous != tt.anonymous ||
				(c.Auth.AllowAnonymous && c.Auth.LoopbackOnly != tt.onlyOnLoopback) {
				t.Errorf("bind %s, anonymous %v, loopback only %v", c.Listeners.BindAddress, c.Auth.AllowAnonymous, c.Auth.LoopbackOnly)
			}
		})
	}
}

func TestWarnings(t *testing.T) {
	tests := []struct {
		name string
		o    Options
		want string
	}{
		{
			"quotes",
			Options{Set: []string{`username="u"`, "secretKey=k"}},
			"--set: username is enclosed in quotes, which are part of the value: remove them",
		},
		{
			"comment",
			Options{Set: []string{"username=u # of the site", "secretKey=k"}},
			"--set: username ends in what looks like a comment, which is part of the value",
		},
		{"set twice", Options{Set: []string{"maxConn=1", "maxConn=2"}}, "maxConn was already set (--set)"},
		{"TLS off", Options{Set: []string{"mqttTlsPort=1"}}, "mqttTlsPort (--set) has no effect because enableTlsServer is false"},
		{
			"topic with several levels",
			Options{Set: onRocketMQ("staticFirstTopics=a,iot/devices")},
			"iot/devices is treated as its first-level topic, iot",
		},
		{
			"unused name servers",
			Options{Set: []string{"store=embedded", "NAMESRV_ADDR=h:1"}},
			"NAMESRV_ADDR (--set) has no effect because store is embedded",
		},
		{"unused access key", Options{Set: []string{"rocketmqAccessKey=a"}}, "rocketmqAccessKey (--set) has no effect because store"},
		{
			"packet size above the brokers' limit",
			Options{Set: onRocketMQ("maxPacketSizeInByte=16MB")},
			"larger than 4128768 bytes are refused, whatever the brokers' maxMessageSize is",
		},
		{"space in secret", Options{Set: []string{"username=u", "secretKey=k "}}, "secretKey has leading or trailing whitespace"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			_, r := mustLoad(t, tt.o)
			if len(r.Warnings) != 1 || !strings.Contains(r.Warnings[0], tt.want) {
				t.Errorf("got %q, want %q", r.Warnings, tt.want)
			}
		})
	}
	conf := confDir(t, ConnectConf, "store=embedded\n", ServiceConf, "store=embedded\n")
	_, r := mustLoad(t, Options{ConfDir: conf})
	if len(r.Warnings) != 1 || !strings.Contains(r.Warnings[0], "connect.conf:1); using this value") {
		t.Errorf("key in two files: %q", r.Warnings)
	}
}

func TestStaticFirstTopics(t *testing.T) {
	c, _ := mustLoad(t, Options{Set: []string{"staticFirstTopics=topicA, iot/devices,/iot,t_-1,"}})
	if got, want := c.RocketMQ.StaticFirstTopics, []string{"topicA", "iot", "t_-1"}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// Secrets never appear in errors, warnings or the report, regardless of their source and of whether
// they are valid.
func TestSecretsAreNotShown(t *testing.T) {
	const canary = "canary-7f3a"
	for _, o := range []Options{
		{Set: []string{"username=u", "secretKey=" + canary}},
		{Set: []string{"username=u", "secretKey= " + canary, "secretKey=" + canary}},
		{Set: []string{"secretKey=" + canary}},
		{Environ: []string{"ROCKETMQTT_SECRET_KEY=" + canary}},
		{ConfDir: confDir(t, ServiceConf, "secretKey="+canary+"\n"), Set: []string{"maxConn=x"}},
		{Set: []string{"sslServerKeyPassword=" + canary}},
		{Set: onRocketMQ("rocketmqAccessKey=a", "rocketmqSecretKey="+canary, "rocketmqSecurityToken="+canary)},
		{Set: onRocketMQ("rocketmqSecretKey=" + canary)},
		{Set: onRocketMQ("rocketmqSecurityToken=" + canary)},
		{Set: []string{"secretKye=" + canary}},
		{Environ: []string{"ROCKETMQTT_SECRETKYE=" + canary}},
	} {
		_, r, err := Load(o)
		var b strings.Builder
		if werr := r.Write(&b); werr != nil {
			t.Fatal(werr)
		}
		if strings.Contains(b.String(), canary) || (err != nil && strings.Contains(err.Error(), canary)) {
			t.Errorf("%+v:\n%s%v", o, b.String(), err)
		}
	}
}

// Pages from other origins are allowed only if clients must authenticate or the origin is listed.
func TestOrigins(t *testing.T) {
	login := []string{"username=u", "secretKey=k"}
	for _, tt := range []struct {
		set  []string
		want string
	}{
		{nil, "localhost 127.0.0.1 ::1"},
		{login, "*"},
		{append(login, "allowAnonymous=true"), "localhost 127.0.0.1 ::1"},
		{append(login, "allowedOrigins=https://example.com, *.example.org"), "https://example.com *.example.org"},
		{[]string{"allowedOrigins=*"}, "*"},
	} {
		if c, _ := mustLoad(t, Options{Set: tt.set}); strings.Join(c.Listeners.AllowedOrigins, " ") != tt.want {
			t.Errorf("%q: %q, want %q", tt.set, c.Listeners.AllowedOrigins, tt.want)
		}
	}
}

// The host bits of a network address are masked off.
func TestBalancers(t *testing.T) {
	c, _ := mustLoad(t, Options{Set: []string{"proxyProtocolTrustedIPs=10.1.2.3/8, 192.0.2.1,::1"}})
	if got := fmt.Sprint(c.Listeners.Balancers); got != "[10.0.0.0/8 192.0.2.1/32 ::1/128]" {
		t.Error(got)
	}
}

// The metrics port has no authentication, so it is not exposed just because the MQTT ports are.
func TestExporter(t *testing.T) {
	for _, tt := range []struct {
		name string
		set  []string
		host string
		port Port
	}{
		{"default", nil, "localhost", 9090},
		{"broker exposed with authentication", []string{"username=u", "secretKey=k"}, "localhost", 9090},
		{"broker exposed anonymously", []string{"bindAddress=*", "allowAnonymous=true"}, "localhost", 9090},
		{"all interfaces", []string{"exporterAddress=*"}, "*", 9090},
		{"custom address and port", []string{"exporterAddress=::1", "exporterPort=0"}, "::1", 0},
		{"off", []string{"exporterPort=off"}, "localhost", Off},
		{"enablePrometheus=false", []string{"enablePrometheus=false"}, "localhost", Off},
		{"enablePrometheus=false frees the port", []string{"enablePrometheus=false", "mqttPort=9090"}, "localhost", Off},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c, _ := mustLoad(t, Options{Set: tt.set})
			if !slices.Equal(c.Metrics.Address, []string{tt.host}) || c.Metrics.Port != tt.port {
				t.Errorf("got %q port %v, want %q port %v", c.Metrics.Address, c.Metrics.Port, tt.host, tt.port)
			}
		})
	}
}

// As in the Java proxy, a plain number for retainMsgExpire means milliseconds. Units work as for
// any other duration.
func TestRetainMsgExpire(t *testing.T) {
	for value, want := range map[string]time.Duration{
		"259200000": 72 * time.Hour, "1h": time.Hour, "never": Never, "5000ms": 5 * time.Second, "0": 0, "-5": 0, "soon": 0, "10": 0,
	} {
		c, _, err := Load(Options{Set: []string{"retainMsgExpire=" + value}})
		switch {
		case want == 0 && !errors.Is(err, ErrInvalid):
			t.Errorf("%s: %v", value, err)
		case want != 0 && (err != nil || c.Meta.RetainFor != want):
			t.Errorf("%s: %v, want %v", value, err, want)
		}
	}
}

// onRocketMQ returns the settings that select the RocketMQ store, followed by the given settings.
func onRocketMQ(set ...string) []string {
	return append([]string{"NAMESRV_ADDR=127.0.0.1:9876", "enableMetaModule=false"}, set...)
}

// A typical service.conf for running on RocketMQ without the meta module is accepted.
func TestMetaOffOnRocketMQ(t *testing.T) {
	conf := confDir(t, ServiceConf,
		"enableMetaModule=false\nstaticFirstTopics=topicA,iot/devices\nlocalAddress=192.168.1.100\nNAMESRV_ADDR=192.168.1.200:9876\n")
	c, r := mustLoad(t, Options{ConfDir: conf})
	if c.Store.Type != StoreRocketMQ || c.Meta.Enabled || !reflect.DeepEqual(c.RocketMQ.StaticFirstTopics,
		[]string{"topicA", "iot"}) || c.LocalIP().String() != "192.168.1.100" {
		t.Errorf("%+v", c)
	}
	if len(r.Warnings) != 1 || !strings.Contains(r.Warnings[0], "service.conf:2): iot/devices is treated as its first-level topic, iot") {
		t.Errorf("warnings %q", r.Warnings)
	}
}

// LocalIP parses localAddress if it is an IP address. Any other text is only a label.
func TestLocalIP(t *testing.T) {
	for address, want := range map[string]string{
		"10.0.0.1": "10.0.0.1", "::ffff:10.0.0.1": "10.0.0.1", "fe80::1%eth0": "fe80::1", "node-a": "invalid IP",
		"10.0.0.1:1883": "invalid IP", "": "invalid IP",
	} {
		c := Config{Cluster: Cluster{LocalAddress: address}}
		if got := c.LocalIP().String(); got != want {
			t.Errorf("%q: got %s, want %s", address, got, want)
		}
	}
}

// "off" disables the default topic. An empty value cannot do that, because it selects the default.
func TestDefaultTopic(t *testing.T) {
	for value, want := range map[string]string{"": "MQTT_DEFAULT", "off": "", "fleet": "fleet"} {
		if c, _ := mustLoad(t, Options{Set: []string{"defaultTopic=" + value}}); c.RocketMQ.DefaultTopic != want {
			t.Errorf("%q: got %q, want %q", value, c.RocketMQ.DefaultTopic, want)
		}
	}
}

// Environment variables that set command-line flags are not treated as keys, so they cause no
// warning.
func TestFlagVariablesAreNotKeys(t *testing.T) {
	if got := readEnv([]string{"ROCKETMQTT_CONF=x", "ROCKETMQTT_DOCTOR_PASSWORD=y"}, envPrefix, nil); len(got) != 0 {
		t.Errorf("treated as settings: %v", got)
	}
}
