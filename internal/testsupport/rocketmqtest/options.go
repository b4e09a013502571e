package rocketmqtest

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

const maxBrokers = 8

// Options configures a cluster. The zero value means one broker of version Default.
type Options struct {
	Version string
	// Brokers is the number of brokers, where 0 means one. They are named broker-a, broker-b and so
	// on, and are all masters in one cluster unless Group says otherwise.
	Brokers int
	Group   Group

	// OtherCluster puts the last broker in a separate RocketMQ cluster named "OtherCluster". The
	// other brokers are in "DefaultCluster".
	OtherCluster bool

	// BrokerConf holds additional settings for every broker.conf, such as enableLmq and
	// enableMultiDispatch. Names, ports and paths are set by this package and cannot be overridden.
	BrokerConf map[string]string
	// TimerWheel keeps the timer wheel and its topic. RocketMQ 5 needs it to delete a topic, and
	// for POP consumers.
	TimerWheel bool

	// SyncFlush makes brokers acknowledge a send only after the message is on disk
	// (flushDiskType=SYNC_FLUSH).
	SyncFlush bool

	// ACL makes brokers require signed requests. If it is nil, they accept all requests.
	ACL *ACL

	TLS TLS

	// IPv6 makes all servers listen on ::1. Brokers register that address without brackets, which
	// is how brokerIP1 is usually written.
	IPv6 bool

	// BrokerIP is the address that brokers register (brokerIP1). It defaults to the address they
	// listen on.
	BrokerIP string

	// Benchmark configures the servers for performance measurements: both JIT compilers, the G1
	// collector, a 2 GB heap, and the default commit log file size of 1 GB. Startup takes longer.
	Benchmark bool

	// Dir is the parent of the cluster's directory. It defaults to the system's temporary
	// directory.
	Dir string
}

// reservedConfKeys returns the keys that Options.BrokerConf must not set.
func reservedConfKeys() []string {
	return []string{
		"listenPort", "fastListenPort", "haListenPort", "bindAddress", "brokerIP1", "brokerIP2", "brokerName",
		"brokerId", "brokerClusterName",
		"namesrvAddr", "storePathRootDir", "storePathCommitLog", "flushDiskType",
	}
}

func (o *Options) validate() error {
	if o.Version == "" {
		o.Version = Default
	}
	if o.Brokers == 0 {
		o.Brokers = 1
	}
	if !slices.Contains(Versions(), o.Version) {
		return fmt.Errorf("Options.Version: %q is not one of %v", o.Version, Versions())
	}
	if o.Brokers < 0 || o.Brokers > maxBrokers {
		return fmt.Errorf("Options.Brokers: %d is not between 1 and %d", o.Brokers, maxBrokers)
	}
	for key := range o.BrokerConf {
		if slices.Contains(reservedConfKeys(), key) {
			return fmt.Errorf("Options.BrokerConf: %s is set by rocketmqtest", key)
		}
	}
	return nil
}

// properties formats conf as key=value lines, sorted by key.
func properties(conf map[string]string) []byte {
	var b strings.Builder
	for _, key := range slices.Sorted(maps.Keys(conf)) {
		b.WriteString(key + "=" + conf[key] + "\n")
	}
	return []byte(b.String())
}

// host returns the IP address that the servers listen on.
func (o *Options) host() string {
	if o.IPv6 {
		return "::1"
	}
	return "127.0.0.1"
}
