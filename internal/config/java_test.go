package config

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// javaKey is a key that the Java proxy reads.
type javaKey struct {
	file, name  string
	javaDefault string // empty if there is no default or it depends on the machine
	// empty if it equals the Java proxy's default; isIgnored if the key has no effect
	ourDefault string
}

const isIgnored, isDerived = "ignored", "derived" // special values of javaKey.ourDefault

// javaTable returns every key that the Java proxy reads. The keys of its main branch come first
// (from cs.config.ConnectConf, common.config, ds.config.ServiceConf and meta.config.MetaConf in
// org.apache.rocketmq.mqtt), followed by those of the develop and develop_mqtt5.0 branches.
func javaTable() []javaKey {
	return []javaKey{
		{ConnectConf, "nettySelectorThreadNum", "1", isIgnored},
		{ConnectConf, "nettyWorkerThreadNum", "", isIgnored},
		{ConnectConf, "mqttPort", "1883", ""},
		{ConnectConf, "mqttTlsPort", "8883", ""},
		{ConnectConf, "mqttWsPort", "8888", ""},
		{ConnectConf, "enableTlsSever", "false", ""},
		{ConnectConf, "needClientAuth", "false", ""},
		// 65536 is too small for a 64 KiB payload, and a higher limit breaks no client
		{ConnectConf, "maxPacketSizeInByte", "65536", isDerived},
		{ConnectConf, "highWater", "262144", ""},
		{ConnectConf, "lowWater", "16384", ""},
		{ConnectConf, "maxConn", "100000", ""},
		{ConnectConf, "order", "false", isIgnored},
		{ConnectConf, "maxRetryTime", "15", isIgnored},
		{ConnectConf, "sizeOfNotRollWhenAckSlow", "32", isIgnored},
		{ConnectConf, "queueCacheSize", "128", isIgnored},
		{ConnectConf, "pullBatchSize", "32", isIgnored},
		{ConnectConf, "rpcListenPort", "7001", isIgnored},
		{ConnectConf, "retryIntervalSeconds", "3", isIgnored},
		{ConnectConf, "exporterPort", "9090", ""},
		// matches the conf files that the Java proxy ships with
		{ConnectConf, "enablePrometheus", "false", "true"},
		{ConnectConf, "exportJvmInfo", "true", isIgnored},

		{ServiceConf, "NAMESRV_ADDR", "", ""},
		{ServiceConf, "username", "", ""},
		{ServiceConf, "secretKey", "", ""},
		{ServiceConf, "eventNotifyRetryTopic", "", isIgnored},
		{ServiceConf, "clientRetryTopic", "", "off"}, // the Java proxy does not start without it
		{ServiceConf, "metaAddr", "", isIgnored},
		{ServiceConf, "clientP2pTopic", "", isIgnored},
		{ServiceConf, "authThreadNum", "32", isIgnored},
		{ServiceConf, "csRpcPort", "7001", isIgnored},
		{ServiceConf, "eventNotifyRetryMaxTime", "3", isIgnored},
		// the specification does not let retained messages expire by default
		{ServiceConf, "retainMsgExpire", "259200000", "never"},
		{ServiceConf, "threadNum", "", isIgnored},
		{ServiceConf, "pullBatch", "64", isIgnored},

		{MetaConf, "selfAddress", "", isIgnored},
		{MetaConf, "membersAddress", "", isIgnored},
		{MetaConf, "raftNodePort", "8081", isIgnored},
		{MetaConf, "maxRetainedTopicNum", "10000", "1000000"},
		{MetaConf, "electionTimeoutMs", "1000", isIgnored},
		{MetaConf, "snapshotIntervalSecs", "60000", isIgnored},
		{MetaConf, "scanNum", "10000", isIgnored},
		{MetaConf, "raftServiceName", "", isIgnored},
		{MetaConf, "allNodeAddress", "", isIgnored},
		{MetaConf, "metaPort", "25000", isIgnored},

		// The develop branch.
		{ConnectConf, "quicPort", "14567", "14567"},
		{ConnectConf, "enableQuic", "false", "false"},
		{ConnectConf, "sslCaCertFile", "", ""},
		// the main branch loads this file from its class path
		{ConnectConf, "sslServerCertFile", "", "mqtt.crt"},
		{ConnectConf, "sslServerKeyFile", "", "mqtt.key"},
		{ConnectConf, "sslServerKeyPassword", "", ""},
		{ConnectConf, "maxTransferCountOnMessageInDisk", "8", isIgnored},
		{ConnectConf, "enableCoapConnect", "", isIgnored},
		{ConnectConf, "coapPort", "", isIgnored},
		{ConnectConf, "coapSessionTimeout", "", isIgnored},

		// The develop_mqtt5.0 branch.
		{ConnectConf, "enableSharedSubscription", "false", isIgnored},
		{ConnectConf, "enableRetain", "false", isIgnored},
		{ConnectConf, "enableSubscriptionIdentifier", "false", isIgnored},
		{ConnectConf, "topicAliasMaximum", "10", "32"},
		{ConnectConf, "serverReceiveMaximum", "32767", ""},

		// The releases 1.0.0 and 1.0.1, and earlier commits of the branches.
		{ConnectConf, "nettySelectThreadNum", "1", isIgnored},
		{MetaConf, "clusterName", "", isIgnored},
		{MetaConf, "dbPath", "", isIgnored},
		{MetaConf, "raftDataPath", "", isIgnored},
		{MetaConf, "raftGroupNum", "", isIgnored},
		{MetaConf, "maxRetainedMessageNum", "", isIgnored},
		{MetaConf, "limitRetainedMessageCount", "", isIgnored},
	}
}

// Every Java proxy key is declared in the right file and with the expected default, and no other
// key is marked as a Java proxy key.
func TestJavaKeys(t *testing.T) {
	ours := map[string]Key{}
	for _, k := range Keys() {
		switch {
		case k.Java:
			ours[k.Name] = k
		case k.JavaDefault != "" || k.JavaDifference != "":
			t.Errorf("%s is not a Java proxy key, so it cannot differ from the Java proxy", k.Name)
		}
	}
	for _, j := range javaTable() {
		k, ok := ours[j.name]
		delete(ours, j.name)
		switch {
		case !ok:
			t.Errorf("%s is not declared as a key of the Java proxy", j.name)
		case k.File != j.file:
			t.Errorf("%s belongs in %s, want %s", j.name, k.File, j.file)
		case (k.IgnoredReason != "") != (j.ourDefault == isIgnored):
			t.Errorf("%s: reason for ignoring is %q, want %q", j.name, k.IgnoredReason, j.ourDefault)
		case j.ourDefault == "" && k.Default != j.javaDefault,
			j.ourDefault != "" && j.ourDefault != isIgnored && cmp.Or(k.Default, isDerived) != j.ourDefault:
			t.Errorf("%s: default %q, want %q or %q", j.name, k.Default, j.javaDefault, j.ourDefault)
		case k.JavaDefault != "" && k.JavaDefault != j.javaDefault:
			t.Errorf("%s: the declared Java proxy default is %q, want %q", j.name, k.JavaDefault, j.javaDefault)
		}
	}
	for name := range ours {
		t.Errorf("%s is marked as a Java proxy key, but is not one", name)
	}
}

// Conf files that set every Java proxy key to the Java proxy's default are accepted. No key is
// unknown, misplaced or rejected, and each one either takes effect or is reported as ignored.
func TestJavaFilesAreAccepted(t *testing.T) {
	files := map[string]*strings.Builder{ConnectConf: {}, ServiceConf: {}, MetaConf: {}}
	for _, j := range javaTable() {
		value := j.javaDefault
		switch j.name {
		case "NAMESRV_ADDR", "selfAddress":
			value = "10.0.0.1:9876"
		case "username", "secretKey":
			value = "fleet"
		}
		if value == "" {
			value = "8"
		}
		fmt.Fprintf(files[j.file], "%s=%s\n", j.name, value)
	}
	conf := confDir(t, ConnectConf, files[ConnectConf].String(), ServiceConf, files[ServiceConf].String(),
		MetaConf, files[MetaConf].String())
	c, r := mustLoad(t, Options{ConfDir: conf, Set: []string{"enableMetaModule=false"}})
	for _, w := range r.Warnings {
		if !strings.Contains(w, "enableTlsServer is false") {
			t.Errorf("warning: %s", w)
		}
	}
	if c.Connections.MaxPacket != 65536 || c.Metrics.Enabled || c.Meta.RetainFor.Hours() != 72 ||
		c.Listeners.BindAddress[0] != allInterfaces {
		t.Errorf("%+v", c)
	}
	for _, j := range javaTable() {
		named := slices.ContainsFunc(r.Ignored, func(s string) bool {
			return strings.HasPrefix(s, j.name+" ("+filepath.Join(conf, j.file))
		})
		if named != (j.ourDefault == isIgnored) {
			t.Errorf("%s is reported as ignored: %v", j.name, named)
		}
	}
}

// Differences are reported only for conf files written for the Java proxy, and a key's difference
// is reported only if those files set the key.
func TestJavaDifferences(t *testing.T) {
	reports := func(r *Report, text string) bool {
		return slices.ContainsFunc(r.JavaDifferences, func(s string) bool { return strings.Contains(s, text) })
	}
	_, r := mustLoad(t, Options{ConfDir: confDir(t, ConnectConf, "mqttPort=1\nhighWater=300000\nmaxConn=5\n"), Set: []string{"metaAddr=x"}})
	if len(r.JavaDifferences) != 0 {
		t.Errorf("got differences for files that were not written for the Java proxy: %q", r.JavaDifferences)
	}
	conf := confDir(t, ConnectConf, "highWater=300000\n", ServiceConf, "metaAddr=x\n")
	_, r = mustLoad(t, Options{ConfDir: conf, Set: []string{"exporterPort=1", "memoryLimit=200MB"}})
	for text, want := range map[string]bool{
		"highWater (" + filepath.Join(conf, ConnectConf) + ":1) delays QoS 1 and 2": true,
		"exporterPort (": false, // set with --set, not in the files
		"maxPacketSizeInByte is not set: the default is 6553600": true,
		"bindAddress (default)=localhost":                        true,
		"exporterAddress (default)=localhost":                    true,
		"does not import those of a Java meta service":           true,
		"startup waits until RocketMQ":                           false,
		"rejected":                                               false,
		"port 7001":                                              true,
	} {
		if reports(r, text) != want {
			t.Errorf("report contains %q: %v, want %v; full report: %q", text, !want, want, r.JavaDifferences)
		}
	}
	login := []string{"username=u", "secretKey=s", "exporterAddress=*", "enableMetaModule=false", "NAMESRV_ADDR=h:1"}
	_, r = mustLoad(t, Options{ConfDir: conf, Set: login})
	for text, want := range map[string]bool{
		"bindAddress": false, "exporterAddress": false, "enableMetaModule (--set) is false: retained messages and wills are rejected": true,
		"startup waits until RocketMQ": true,
	} {
		if reports(r, text) != want {
			t.Errorf("report contains %q: %v, want %v; full report: %q", text, !want, want, r.JavaDifferences)
		}
	}
}
