package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// subject is one section of docs/reference/configuration.md.
type subject struct {
	title string
	intro string
	// keys lists the section's keys, the most important first. A trailing * matches any suffix.
	keys string
}

var subjects = []subject{
	{
		"Ports and addresses", "For more ports, declare [named listeners](#named-listeners).",
		"mqttPort mqttWsPort bindAddress allowedOrigins proxyProtocol* forwardedForTrustedIPs",
	},
	{
		"TLS", "See [TLS](../guides/tls.md) for a recipe.",
		"enableTlsSever ssl* mqttTlsPort mqttWssPort needClientAuth tlsRsaKeyExchange enableQuic quicPort",
	},
	{
		"Authentication", "See [Authentication](../guides/authentication.md) and [Tokens](../guides/tokens.md).",
		"passwordFile allowAnonymous login certificateUser jwt* username password secretKey previousSecretKey " +
			"bindClientId requiredClientIdPrefix",
	},
	{"Permissions", "See [Permissions](../guides/permissions.md).", "aclFile denied* showPublishersTo"},
	{"HTTP hooks", "See [HTTP hooks](../guides/hooks.md).", "http*"},
	{
		"Sessions and delivery", "See [Devices that reconnect and sleep](../guides/devices.md).",
		"maxSessionExpiry maxMessageExpiry maxQueuedMessages queueQos0 maxKeepAlive maxInflight* serverReceiveMaximum topicAliasMaximum",
	},
	{
		"Retained messages and wills", "See [how to disable them](../rocketmq/cluster.md#without-the-meta-module).",
		"enableMetaModule retain* maxRetained* willGrace",
	},
	{
		"Special topics", "See [Delayed messages](../guides/delayed.md) and [Client events](../reference/client-events.md).",
		"delayedPublish maxDelayed* orderedGroups queuePrefix clientEventTopic p2p sysInterval allowControlCharacters",
	},
	{
		"Limits", "See [Rate and connection limits](../guides/limits.md#rate-and-connection-limits).",
		"maxPacketSizeInByte maxPayloadSize maxConn* maxPendingConnects connectTimeout webSocketPing maxSessions maxSubscriptions " +
			"isolateUsers maxPublish* maxFailedLogins flapping*",
	},
	{
		"Storage", "See [Disk space](../operate/disks.md#disk-space).",
		"dataDir store persistence retention* diskReserve autoRepair flushDiskType commitDelay segmentSize maxIndexBytes",
	},
	{
		"Memory", "See [Memory and open files](../operate/memory.md).",
		"memoryLimit maxTopicTreeBytes maxCatchUpBytes maxMemoryStoreBytes maxPendingBytes maxRecentBytes highWater lowWater",
	},
	{
		"RocketMQ", "See [Running on RocketMQ](../rocketmq/setup.md).",
		"NAMESRV_ADDR rocketmq* staticFirstTopics defaultTopic maxFirstTopics percentFirstTopics topicQueueNums " +
			"tagRules apsaraProperties requireSendOk queueFailover replacedBrokers",
	},
	{
		"Clusters", "See [Running a cluster](../rocketmq/cluster.md#running-a-cluster).",
		"localAddress systemTopicPrefix node* sessionHandoffTimeout finalizeUpgrade",
	},
	{"Java proxies", "See [Java proxies](../migrate/java.md#java-proxies).", "lmqDispatch clientRetryTopic maxLmqQueues"},
	{
		"Console and metrics", "See [The console](../operate/console.md) and [Metrics](../reference/metrics.md).",
		"console* exporter* enablePrometheus otlpEndpoint",
	},
	{
		"Logging", "See [Log messages](../reference/log-messages.md).",
		"logLevel logFormat logFile logDestinations logFacility logTimestamp logConnections logSubscriptions",
	},
	{
		"Startup and shutdown", "See [Running the broker](../operate/running.md).",
		"pidFile runAsUser stopTimeout drainTime serverReference",
	},
	{"Named listeners", "See [Listeners](../guides/listeners.md).", "listener.*"},
	{"Bridges", "See [Bridges](../guides/bridges.md).", "bridge.*"},
	{"Webhooks", "See [Webhooks](../guides/webhooks.md).", "webhook.*"},
	{
		"Overrides for the predefined ports",
		"A key applies to the port with its prefix, such as `mqttWsPort`. In a new configuration, prefer\n" +
			"[named listeners](#named-listeners).",
		"mqttLogin mqttBind* mqttProxy* mqttWsLogin mqttWsBind* mqttWsProxy* " +
			"mqttTlsLogin mqttTlsBind* mqttTlsProxy* mqttWssLogin mqttWssBind* mqttWssProxy*",
	},
}

// commonKeys are listed before all others, each with the reason to set it.
var commonKeys = []struct{ name, purpose string }{
	{"mqttPort", "Change or close the plaintext port"},
	{"bindAddress", "Listen only on certain addresses"},
	{"passwordFile", "Require passwords, and accept clients from other machines"},
	{"aclFile", "Restrict each user to certain topics"},
	{"enableTlsSever", "Accept TLS on port 8883"},
	{"sslServerCertFile", "Name the certificate chain for TLS"},
	{"sslServerKeyFile", "Name the private key for TLS"},
	{"consolePassword", "Use the console once clients need a password"},
	{"dataDir", "Choose where data is stored"},
	{"NAMESRV_ADDR", "Run on RocketMQ"},
}

// documentedKeys returns all keys that have an effect.
func documentedKeys() []Key {
	return slices.DeleteFunc(append(Keys(), SectionKeys()...), func(k Key) bool { return k.IgnoredReason != "" })
}

func (s subject) selectKeys(t *testing.T) (selected []Key) {
	t.Helper()
	all := documentedKeys()
	for pattern := range strings.FieldsSeq(s.keys) {
		before := len(selected)
		prefix, wildcard := strings.CutSuffix(pattern, "*")
		for _, k := range all {
			if k.Name == pattern || (wildcard && strings.HasPrefix(k.Name, prefix)) {
				selected = append(selected, k)
			}
		}
		if len(selected) == before {
			t.Errorf("%s: no key matches %s", s.title, pattern)
		}
	}
	return selected
}

func (s subject) link() string {
	return fmt.Sprintf("[%s](#%s)", s.title, strings.ReplaceAll(strings.ToLower(s.title), " ", "-"))
}

// keyCells renders a key's name, marks and default. The manual teaches the correct spelling of the
// key that the Java proxy misspells.
func keyCells(k Key) string {
	cells := "| `" + strings.Replace(k.Name, "enableTlsSever", "enableTlsServer", 1) + "`"
	if k.Reloadable {
		cells += " (R)"
	}
	if k.MustAgree {
		cells += " (=)"
	}
	if k.Java {
		cells += " (J)"
	}
	if k.Default == "" {
		return cells + " | |"
	}
	return cells + " | `" + k.Default + "` |"
}

// omitCommonSyntax removes the rules that the page states once, under "Values". The conf files and
// the error messages keep them, because they describe each key in isolation.
func omitCommonSyntax(text string) string {
	return strings.NewReplacer(
		" A relative path is resolved against the conf directory.", "",
		", with unit ms, s, m, h or d", "",
		", as a number or with KB, MB or GB (1KB = 1024)", "",
		" from 1 to 65535, 0 for any free one", "",
		"comma-separated IP addresses or host names, or * for all interfaces (0.0.0.0 is IPv4 only)", "bind addresses",
		"http://host/path or https://host/path, without credentials", "a URL",
	).Replace(text)
}

// citedPage matches the path of a page of the manual, with an optional anchor.
var citedPage = regexp.MustCompile(`docs/([\w/-]+\.md)(#[\w-]+)?`)

// renderDescription turns the paths in a key's description into links. It omits a reference that
// the introduction of the subject already has.
func (s subject) renderDescription(k Key) string {
	text := omitCommonSyntax(k.Doc)
	for _, path := range citedPage.FindAllString(text, -1) {
		if strings.Contains(s.intro, strings.TrimPrefix(path, "docs")+")") {
			text = strings.NewReplacer(" See "+path+".", "", "; see "+path, "").Replace(text)
		}
	}
	return cell(citedPage.ReplaceAllString(text, "[$1](../$1$2)"))
}

// firstAlike returns the first of keys that is described like k, apart from the port it applies to.
func firstAlike(keys []Key, k Key) Key {
	anyPort := strings.NewReplacer("mqttWss", "mqtt", "mqttWs", "mqtt", "mqttTls", "mqtt").Replace
	return keys[slices.IndexFunc(keys, func(o Key) bool { return anyPort(o.Doc) == anyPort(k.Doc) && o.Allowed == k.Allowed })]
}

// keyTables renders the table of common keys, and the sections for all subjects. It fails unless
// every key has exactly one subject.
func keyTables(t *testing.T) (common, sections string) {
	t.Helper()
	var contents, tables, first strings.Builder
	links := map[string][]string{}
	for _, s := range subjects {
		fmt.Fprintf(&contents, "- %s\n", s.link())
		fmt.Fprintf(&tables, "\n### %s\n\n%s\n\n", s.title, s.intro)
		tables.WriteString("| Key | Default | Description | Allowed values |\n| --- | --- | --- | --- |\n")
		keys := s.selectKeys(t)
		for _, k := range keys {
			description, allowed := s.renderDescription(k), cell(omitCommonSyntax(k.Allowed))
			if first := firstAlike(keys, k); first.Name != k.Name {
				description, allowed = "Like `"+first.Name+"`.", "the same"
			}
			fmt.Fprintf(&tables, "%s %s | %s |\n", keyCells(k), description, allowed)
			links[k.Name] = append(links[k.Name], s.link())
		}
	}
	byName := map[string]Key{}
	for _, k := range documentedKeys() {
		if len(links[k.Name]) != 1 {
			t.Fatalf("%s has the subjects %v, want exactly one; see subjects_test.go", k.Name, links[k.Name])
		}
		byName[k.Name] = k
	}
	first.WriteString("| Key | Default | Set it to | Details |\n| --- | --- | --- | --- |\n")
	for _, c := range commonKeys {
		k, ok := byName[c.name]
		if !ok {
			t.Fatalf("the common key %s does not exist", c.name)
		}
		fmt.Fprintf(&first, "%s %s | %s |\n", keyCells(k), c.purpose, links[c.name][0])
	}
	return first.String(), contents.String() + tables.String()
}

// The mark (R) comes from Key.Reloadable. Changed also skips whole sections, so their keys need
// that field too.
func TestKeysOfReloadableSectionsAreMarked(t *testing.T) {
	for _, s := range sections() {
		for _, k := range s.keys(anyName) {
			if s.reloadable && !k.Reloadable {
				t.Errorf("a reload applies %s, but the key lacks the option reloadable", k.Name)
			}
		}
	}
}
