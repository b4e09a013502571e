// Package peer builds the brokers that are compared, runs them as processes, and reads what they cost.
package peer

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
)

// Kind is a broker with one setting of durability.
type Kind struct {
	Name       string
	Program    string // rocketmqtt, mosquitto, flashmq, rumqttd, mochi, nats or floor
	Durability string // what a PUBACK promises

	// Variant: differs from another kind in durability only, so that what is QoS 0 needs no run of it.
	Variant bool

	// Only lists the scenarios that it can run; nil for all.
	Only []string

	args    func(programs, dir string, port int) ([]string, error)
	metrics bool
}

const noExporter = "exporterPort=off"

// Node is this broker with these settings and its metrics port.
func Node(settings ...string) Kind {
	return Kind{Name: Ours, Program: "rocketmqtt", args: set(settings...), metrics: true}
}

// Ours is the name of the kind that the others are compared with.
const Ours = "rocketmqtt"

// Kinds are all there are, ours first.
func Kinds() []Kind {
	return []Kind{
		{
			Name: Ours, Program: "rocketmqtt", args: rocketmqtt("SYNC_FLUSH"),
			Durability: "written and fsync'ed before PUBACK (flushDiskType=SYNC_FLUSH, the default)",
		},
		{
			Name: Ours + " async", Program: "rocketmqtt", Variant: true, args: rocketmqtt("ASYNC_FLUSH"),
			Durability: "written before PUBACK, not synced: survives a crash of the process, not a power loss (flushDiskType=ASYNC_FLUSH)",
		},
		{
			Name: "mosquitto", Program: "mosquitto", args: mosquitto,
			Durability: "none: in memory (persistence would save all of it every 30 minutes, and never before PUBACK)",
		},
		{
			Name: "FlashMQ", Program: "flashmq", args: flashMQ,
			Durability: "none: in memory",
		},
		{
			Name: "rumqttd", Program: "rumqttd", args: rumqttd,
			Durability: "none: in memory",
		},
		{
			Name: "mochi", Program: "mochi", args: mochi,
			Durability: "none: in memory",
		},
		{
			Name: "NATS", Program: "nats", args: nats("default"),
			Durability: "JetStream file store, written before PUBACK, synced every 2 minutes (sync_interval, the default)",
		},
		{
			Name: "NATS sync", Program: "nats", Variant: true, args: nats("always"),
			Durability: "JetStream file store, fsync'ed before PUBACK (sync_interval: always)",
		},
		{
			Name: "floor", Program: "floor", Variant: true, Only: floorScenarios, args: floor("-sync"),
			Durability: "written and fsync'ed before PUBACK; not a broker, but [a bare event loop](peers/floor/main.go)",
		},
		{
			Name: "floor async", Program: "floor", Variant: true, Only: floorScenarios, args: floor(),
			Durability: "the same, written and never synced",
		},
	}
}

// Proxy is this broker in front of a RocketMQ whose name server is at this address, with the meta module off and these settings.
func Proxy(namesrv string, settings ...string) Kind {
	return Kind{Name: Ours, Program: "rocketmqtt", args: set(append(settings, "NAMESRV_ADDR="+namesrv, "enableMetaModule=false")...)}
}

// Retaining is Proxy with retained messages, so many below a first level.
func Retaining(namesrv string, most int) Kind {
	return Kind{Name: Ours, Program: "rocketmqtt", args: set("NAMESRV_ADDR="+namesrv, "enableMetaModule=true", retainedLimit(most))}
}

// Embedded is this broker with its own store and as many retained messages.
func Embedded(most int) Kind {
	return Kind{Name: Ours, Program: "rocketmqtt", args: set("flushDiskType=SYNC_FLUSH", retainedLimit(most))}
}

func retainedLimit(most int) string { return "maxRetainedTopicNum=" + strconv.Itoa(most) }

func rocketmqtt(flush string) func(string, string, int) ([]string, error) {
	return set("flushDiskType=" + flush)
}

// set is this broker with these settings.
func set(settings ...string) func(string, string, int) ([]string, error) {
	return func(programs, dir string, port int) ([]string, error) {
		args := []string{filepath.Join(programs, "rocketmqtt"), "serve", "--data-dir", dir}
		common := []string{"mqttPort=" + strconv.Itoa(port), "mqttWsPort=off", noExporter, "consolePort=off", "logLevel=warn", "maxInflightQoS2=1024", "maxPublishRate=0"}
		for _, s := range slices.Concat(settings, common) {
			args = append(args, "--set", s)
		}
		return args, nil
	}
}

// mosquitto as it comes, but for two limits: without them it queues 1,000 messages for a client that is away and drops the rest,
// and has 20 under way where the others have 1,024 and more.
func mosquitto(_, dir string, port int) ([]string, error) {
	conf := "listener " + strconv.Itoa(port) + " 127.0.0.1\nallow_anonymous true\nuser root\nlog_type error\n" +
		"max_queued_messages 0\nmax_inflight_messages 1024\nset_tcp_nodelay true\n"
	name := filepath.Join(dir, "mosquitto.conf")
	return []string{"mosquitto", "-c", name}, os.WriteFile(name, []byte(conf), 0o600)
}

// FlashMQEnv names the environment variable with the path of a FlashMQ binary.
const FlashMQEnv = "FLASHMQ"

// flashMQ has the limits raised at which it would drop messages of a client here.
func flashMQ(_, dir string, port int) ([]string, error) {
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
  port %d
  tcp_nodelay true
}
`, runtime.NumCPU(), port)
	name := filepath.Join(dir, "flashmq.conf")
	return []string{os.Getenv(FlashMQEnv), "--config-file", name}, os.WriteFile(name, []byte(conf), 0o600)
}

var floorScenarios = []string{"qos1-1to1", "qos1-4to4", "puback", "rate-qos1"}

func floor(flags ...string) func(string, string, int) ([]string, error) {
	return func(programs, dir string, port int) ([]string, error) {
		return append([]string{filepath.Join(programs, "floor"), "-port", strconv.Itoa(port), "-file", filepath.Join(dir, "log")}, flags...), nil
	}
}

// rumqttd as it comes, but for the messages that it has under way to a client, and for the pause between two connections.
func rumqttd(_, dir string, port int) ([]string, error) {
	conf := fmt.Sprintf(`id = 0
[router]
id = 0
max_connections = 20000
max_outgoing_packet_count = 200
max_segment_size = 104857600
max_segment_count = 10
[v4.1]
name = "v4"
listen = "127.0.0.1:%d"
next_connection_delay_ms = 0
[v4.1.connections]
connection_timeout_ms = 60000
max_payload_size = 20480
max_inflight_count = 1024
`, port)
	name := filepath.Join(dir, "rumqttd.toml")
	return []string{"rumqttd", "--config", name, "--quiet"}, os.WriteFile(name, []byte(conf), 0o600)
}

func mochi(programs, _ string, port int) ([]string, error) {
	return []string{filepath.Join(programs, "mochi"), "-addr", "127.0.0.1:" + strconv.Itoa(port)}, nil
}

func nats(sync string) func(string, string, int) ([]string, error) {
	return func(programs, dir string, port int) ([]string, error) {
		return []string{filepath.Join(programs, "nats"), "-port", strconv.Itoa(port), "-dir", dir, "-sync", sync}, nil
	}
}
