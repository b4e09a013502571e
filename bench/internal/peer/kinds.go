// Package peer builds the brokers under comparison, runs them as processes and reads their resource
// usage.
package peer

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"time"
)

// Kind is a broker with a particular durability setting.
type Kind struct {
	Name       string
	Program    string // rocketmqtt, mosquitto, flashmq, rumqttd, mochi, nats or floor
	Durability string // the guarantee that a PUBACK gives

	// Only lists the scenarios in which the kind is measured. Nil means all of them.
	Only []string

	// Needs names a program that must be on the PATH, if the benchmark cannot build it.
	Needs string

	// NoGroups is true if the broker does not support shared subscriptions.
	NoGroups bool

	args       func(site) ([]string, error)
	metrics    bool
	tls        bool
	monitoring bool
}

// site tells a broker where its files are and where to listen.
type site struct {
	programs, dir string
	port          string
	cert, key     string // empty without TLS
	monitoring    bool
}

// ifTLS returns the given text or arguments if the listener uses TLS.
func ifTLS[T any](s site, settings T) (none T) {
	if s.cert != "" {
		return settings
	}
	return none
}

// WithTLS returns the kind with TLS on its listener.
func (k Kind) WithTLS() Kind {
	k.tls = true
	return k
}

// WithMonitoring returns the kind with rocketmqtt's console and metrics enabled, as they are by
// default. It has no effect on other brokers.
func (k Kind) WithMonitoring() Kind {
	k.monitoring = true
	return k
}

// WithSlowSyncs returns the kind with each of its syncs delayed. It needs strace.
func (k Kind) WithSlowSyncs(delay time.Duration) Kind {
	k.args = withSlowSyncs(k.args, delay)
	return k
}

// WithProgram returns the kind with another program, which takes the same arguments.
func (k Kind) WithProgram(path string) Kind {
	original := k.args
	k.args = func(s site) ([]string, error) {
		args, err := original(s)
		if err != nil {
			return nil, err
		}
		return append([]string{path}, args[1:]...), nil
	}
	return k
}

const noExporter = "exporterPort=off"

// Node returns a Kind that runs rocketmqtt with the given settings and with its metrics port
// enabled.
func Node(settings ...string) Kind {
	return Kind{Name: Ours, Program: "rocketmqtt", args: withSettings(settings...), metrics: true}
}

// Ours is the name of the kind that the others are compared with.
const Ours = "rocketmqtt"

// Kinds returns all kinds, starting with rocketmqtt.
func Kinds() []Kind {
	return []Kind{
		{
			Name: Ours, Program: "rocketmqtt", args: rocketmqtt("SYNC_FLUSH"),
			Durability: "written and synced before PUBACK (flushDiskType=SYNC_FLUSH, the default)",
		},
		{
			Name: Ours + " async", Program: "rocketmqtt", Only: asyncScenarios, args: rocketmqtt("ASYNC_FLUSH"),
			Durability: "written before PUBACK but not synced; survives a process crash but not a power loss (flushDiskType=ASYNC_FLUSH)",
		},
		{
			Name: Ours + " 5 ms", Program: "rocketmqtt", Needs: "strace", Only: slowDiskScenarios,
			args:       withSlowSyncs(rocketmqtt("SYNC_FLUSH"), 5*time.Millisecond),
			Durability: "like rocketmqtt, but [each sync takes 5 ms longer](README.md#method), as on an ordinary SSD or a cloud disk",
		},
		{
			Name: "mosquitto", Program: "mosquitto", Needs: "mosquitto", args: mosquitto,
			Durability: "none: in memory (with persistence enabled, it saves a snapshot every 30 minutes, not before PUBACK)",
		},
		{
			Name: "FlashMQ", Program: "flashmq", args: flashMQ,
			Durability: "none: in memory",
		},
		{
			Name: "rumqttd", Program: "rumqttd", Needs: "rumqttd", args: rumqttd,
			Durability: "none: in memory",
		},
		{
			Name: "mochi", Program: "mochi", args: mochi,
			Durability: "none: in memory",
		},
		{
			Name: "NATS", Program: "nats", NoGroups: true, args: nats("default"),
			Durability: "JetStream file store, written before PUBACK, synced every 2 minutes (sync_interval, the default)",
		},
		{
			Name: "NATS sync", Program: "nats", NoGroups: true, Only: natsSyncScenarios, args: nats("always"),
			Durability: "JetStream file store, synced before PUBACK (sync_interval: always)",
		},
		{
			Name: "floor", Program: "floor", Only: floorScenarios, args: floor("-sync"),
			Durability: "written and synced before PUBACK; [a bare event loop](peers/floor/main.go), not a full broker",
		},
		{
			Name: "floor async", Program: "floor", Only: floorScenarios, args: floor(),
			Durability: "the same event loop; written but never synced",
		},
	}
}

// OnRocketMQ returns a Kind that runs rocketmqtt on RocketMQ, using the given name server and
// settings. The meta module is disabled.
func OnRocketMQ(namesrv string, settings ...string) Kind {
	return Kind{
		Name: Ours, Program: "rocketmqtt", args: withSettings(append(settings, "NAMESRV_ADDR="+namesrv, "enableMetaModule=false")...),
	}
}

// Retaining is like OnRocketMQ, but enables the meta module. The limit is the maximum number of
// retained messages per first-level topic.
func Retaining(namesrv string, limit int, settings ...string) Kind {
	return Kind{
		Name: Ours, Program: "rocketmqtt",
		args: withSettings(append(settings, "NAMESRV_ADDR="+namesrv, "enableMetaModule=true", retainedLimit(limit))...),
	}
}

// Embedded returns a Kind that runs standalone rocketmqtt with the given limit on retained
// messages.
func Embedded(limit int) Kind {
	return Kind{Name: Ours, Program: "rocketmqtt", args: withSettings("flushDiskType=SYNC_FLUSH", retainedLimit(limit))}
}

func retainedLimit(limit int) string { return "maxRetainedTopicNum=" + strconv.Itoa(limit) }

func rocketmqtt(flush string) func(site) ([]string, error) {
	return withSettings("flushDiskType=" + flush)
}

// withSlowSyncs runs a broker under strace, which holds a thread after each of its syncs. With
// --seccomp-bpf, no other system call stops. With -D, the broker remains the process that we start,
// so its CPU time and memory are measured as usual.
func withSlowSyncs(broker func(site) ([]string, error), delay time.Duration) func(site) ([]string, error) {
	return func(s site) ([]string, error) {
		args, err := broker(s)
		return append([]string{
			"strace", "-D", "-f", "--seccomp-bpf", "-qq", "-o", os.DevNull, "-e", "signal=none",
			"-e", "trace=fsync,fdatasync", "-e", fmt.Sprint("inject=fsync,fdatasync:delay_exit=", delay.Microseconds()),
		}, args...), err
	}
}

// withSettings returns a function that builds rocketmqtt's command line with the given settings.
func withSettings(settings ...string) func(site) ([]string, error) {
	return func(s site) ([]string, error) {
		args := []string{filepath.Join(s.programs, "rocketmqtt"), "serve", "--data-dir", s.dir}
		common := []string{
			"mqttPort=" + s.port, "mqttWsPort=off", noExporter, "consolePort=off", "logLevel=warn",
			"maxInflightQoS2=1024", "maxPublishRate=0",
		}
		if s.monitoring {
			common = append(common, "exporterPort=0", "consolePort=0")
		}
		secure := ifTLS(s, []string{
			"mqttPort=off", "enableTlsServer=true", "mqttTlsPort=" + s.port, "sslServerCertFile=" + s.cert, "sslServerKeyFile=" + s.key,
		})
		for _, setting := range slices.Concat(common, settings, secure) {
			args = append(args, "--set", setting)
		}
		return args, nil
	}
}

// mosquitto configures mosquitto with two limits raised. By default it queues 1,000 messages for an
// offline client and drops the rest, and it allows only 20 messages in flight, whereas the other
// brokers allow 1,024 or more.
func mosquitto(s site) ([]string, error) {
	conf := "listener " + s.port + " 127.0.0.1\nallow_anonymous true\nuser root\nlog_type error\n" +
		"max_queued_messages 0\nmax_inflight_messages 1024\nset_tcp_nodelay true\n" +
		ifTLS(s, "certfile "+s.cert+"\nkeyfile "+s.key+"\n")
	name := filepath.Join(s.dir, "mosquitto.conf")
	return []string{"mosquitto", "-c", name}, os.WriteFile(name, []byte(conf), 0o600)
}

// FlashMQEnv names the environment variable with the path of a FlashMQ binary.
const FlashMQEnv = "FLASHMQ"

// flashMQ configures FlashMQ with raised limits, because it would drop messages in these scenarios
// with its defaults.
func flashMQ(s site) ([]string, error) {
	conf := fmt.Sprintf(`allow_anonymous true
log_level error
thread_count %d
max_qos_msg_pending_per_client 65535
max_qos_bytes_pending_per_client 67108864
client_max_write_buffer_size 67108864
retained_messages_delivery_limit 1000000
listen {
  protocol mqtt
  inet_protocol ip4
  inet4_bind_address 127.0.0.1
  port %s
  tcp_nodelay true
%s}
`, runtime.NumCPU(), s.port, ifTLS(s, "  fullchain "+s.cert+"\n  privkey "+s.key+"\n"))
	name := filepath.Join(s.dir, "flashmq.conf")
	return []string{os.Getenv(FlashMQEnv), "--config-file", name}, os.WriteFile(name, []byte(conf), 0o600)
}

// Variants show the cost of a sync, so they run in only a few scenarios of each type.
var (
	asyncScenarios = []string{
		"devices", "devices-group", "backend-4k", "backend-128", "qos1-1to1", "qos2-1to1", "store-retained",
		"puback", "rate-qos1", "connect",
	}
	slowDiskScenarios = []string{
		"devices", "devices-group", "devices-tls", "backend-4k", "backend-128", "fanin-qos1", "fanin-window", "puback", "rate-qos1",
	}
	natsSyncScenarios = []string{"backend-128", "puback"}
	floorScenarios    = []string{"light-200", "backend-4k", "backend-128", "puback", "rate-qos1"}
)

func floor(flags ...string) func(site) ([]string, error) {
	return func(s site) ([]string, error) {
		return append([]string{filepath.Join(s.programs, "floor"), "-port", s.port, "-file", filepath.Join(s.dir, "log")},
			flags...), nil
	}
}

// rumqttd configures rumqttd with its defaults, except for a larger in-flight limit and no delay
// between accepted connections.
func rumqttd(s site) ([]string, error) {
	conf := fmt.Sprintf(`id = 0
[router]
id = 0
max_connections = 20000
max_outgoing_packet_count = 200
max_segment_size = 104857600
max_segment_count = 10
[v4.1]
name = "v4"
listen = "127.0.0.1:%s"
next_connection_delay_ms = 0
[v4.1.connections]
connection_timeout_ms = 60000
max_payload_size = 20480
max_inflight_count = 1024
%s`, s.port, ifTLS(s, fmt.Sprintf("[v4.1.tls]\ncertpath = %q\nkeypath = %q\n", s.cert, s.key)))
	name := filepath.Join(s.dir, "rumqttd.toml")
	return []string{"rumqttd", "--config", name, "--quiet"}, os.WriteFile(name, []byte(conf), 0o600)
}

func mochi(s site) ([]string, error) {
	return []string{filepath.Join(s.programs, "mochi"), "-addr", "127.0.0.1:" + s.port, "-cert", s.cert, "-key", s.key}, nil
}

func nats(sync string) func(site) ([]string, error) {
	return func(s site) ([]string, error) {
		return []string{
			filepath.Join(s.programs, "nats"), "-port", s.port, "-dir", s.dir, "-sync", sync, "-cert", s.cert, "-key", s.key,
		}, nil
	}
}
