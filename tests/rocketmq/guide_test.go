//go:build rocketmq || long

package rocketmq

import (
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base64"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// firstScreenLines is how much of a page a reader sees without scrolling.
const firstScreenLines = 30

// The credentials in the Java proxy's sample configuration.
const javaUsername, javaSecretKey = "rocketmq", "12345678"

// With the Java proxy's files and no meta service, retained messages and wills work across nodes.
func TestMigrationGuideDropsTheMetaProcess(t *testing.T) {
	t.Parallel()
	c := rocketmqtest.Shared(t)
	a, b := startAsGuideSays(t, c, javaConfDir(t, c), false)
	const topic = "guidemetaon"
	var live, later mqtttest.Inbox
	checkMessageCrossesNodes(t, a, b, topic, &live)

	device := mqtttest.ConnectAsync(t, a.TCP, "device", &mqtttest.Inbox{}, withSignature, withWillTo(topic+"/will"))
	device.MustRetain(t, topic+"/state", "retained", 1)
	device.Close()
	for _, payload := range []string{"retained", "will"} {
		_, err := live.Await(payload)
		testutil.Must(t, err)
	}

	testutil.Must(t, mqtttest.ConnectAsync(t, b.TCP, "later", &later, withSignature).Subscribe(1, topic+"/state"))
	p, err := later.AwaitPacket("retained")
	testutil.Must(t, err)
	if !p.Retain {
		t.Errorf("a new subscriber on the other node received %+v, want RETAIN", p)
	}
}

// With the guide's line in the guide's file, the nodes still form a cluster, and each of them
// refuses and logs retained messages and wills.
func TestMigrationGuideTurnsTheModuleOff(t *testing.T) {
	t.Parallel()
	c := rocketmqtest.Shared(t)
	dir := javaConfDir(t, c)
	step := findOnFirstScreen(t, "## Turning the meta module off\n[^#]*?`(\\w+\\.conf)`[^#]*?```properties\n([^`]+)```")
	file, line := filepath.Join(dir, step[0]), step[1]
	editFile(t, file, func(text string) string { return text + line })
	a, b := startAsGuideSays(t, c, dir, true)
	const topic = "guidemetaoff"

	for _, n := range []*broker.Broker{a, b} {
		willing := mqtttest.Dial(t, n.TCP, mqtt.V5)
		willing.MustSend(mqtttest.Hello("willing", withSignature, withWillTo(topic+"/will")))
		if ack := mqtttest.Expect[mqtt.Connack](willing); ack.Code != mqtt.ImplementationSpecific {
			t.Errorf("CONNECT with a will returned %+v", ack)
		}
		awaitRefusalInLog(t, n, "client=willing", topic+"/will")

		retaining := mqtttest.ConnectAsync(t, n.TCP, "retaining", &mqtttest.Inbox{}, withSignature)
		retaining.Retain(topic+"/state", "retained", 1)
		testutil.Receive(t, retaining.Ended)
		if retaining.DisconnectCode != mqtt.RetainNotSupported {
			t.Errorf("RETAIN closed the connection with %v %s", retaining.DisconnectCode, retaining.DisconnectReason)
		}
		awaitRefusalInLog(t, n, "client=retaining", topic+"/state")
	}
	checkMessageCrossesNodes(t, a, b, topic, &mqtttest.Inbox{})
}

// findOnFirstScreen returns the submatches of pattern in the first screen of the migration guide.
func findOnFirstScreen(t *testing.T, pattern string) []string {
	t.Helper()
	guide, err := os.ReadFile("../../docs/migrate/java.md")
	testutil.Must(t, err)
	screen := strings.Join(slices.Collect(strings.Lines(string(guide)))[:firstScreenLines], "")
	match := regexp.MustCompile(pattern).FindStringSubmatch(screen)
	if match == nil {
		t.Fatalf("the first screen of the guide does not match %q:\n%s", pattern, screen)
	}
	return match[1:]
}

// javaConfDir returns a Java proxy's configuration directory for the RocketMQ cluster c. The test
// fails if a node connects to the meta service's address in it.
func javaConfDir(t *testing.T, c *rocketmqtest.Cluster) string {
	t.Helper()
	meta, err := net.Listen("tcp", "127.0.0.1:0")
	testutil.Must(t, err)
	var accepting sync.WaitGroup
	accepting.Go(func() {
		if conn, err := meta.Accept(); err == nil {
			t.Error("a node connected to the meta service's address")
			_ = conn.Close()
		}
	})
	t.Cleanup(func() {
		_ = meta.Close()
		accepting.Wait()
	})

	dir := t.TempDir()
	testutil.Must(t, os.CopyFS(dir, os.DirFS("../../cmd/rocketmqtt/testdata/java-conf")))
	namesrvLine := regexp.MustCompile(`(?m)^NAMESRV_ADDR=.*`)
	metaLines := regexp.MustCompile(`(?m)^(metaAddr|selfAddress|membersAddress)=.*`)
	for _, name := range []string{"service.conf", "meta.conf"} {
		editFile(t, filepath.Join(dir, name), func(text string) string {
			text = namesrvLine.ReplaceAllString(text, "NAMESRV_ADDR="+c.Namesrv())
			return metaLines.ReplaceAllString(text, "${1}="+meta.Addr().String())
		})
	}
	return dir
}

func editFile(t *testing.T, path string, edit func(string) string) {
	t.Helper()
	text, err := os.ReadFile(path)
	testutil.Must(t, err)
	testutil.Must(t, os.WriteFile(path, []byte(edit(string(text))), 0o600))
}

// startAsGuideSays starts two nodes with the guide's command. It adds only what separates them
// from other tests, and leaves out Options.Cluster, which would set enableMetaModule itself.
func startAsGuideSays(t *testing.T, c *rocketmqtest.Cluster, dir string, allowErrors bool) (a, b *broker.Broker) {
	t.Helper()
	flags := strings.Fields(findOnFirstScreen(t, "## Dropping the meta process\n[^#]*?`rocketmqtt serve ([^`]*)`")[0])
	for i, flag := range flags {
		flags[i] = strings.ReplaceAll(flag, "DIR", dir)
	}
	o := broker.Options{
		Kind: broker.Rocketmqtt, Flags: flags, AllowErrors: allowErrors,
		Set: append(broker.NoFailover(), "bindAddress=127.0.0.1", "systemTopicPrefix="+c.SystemTopicPrefix()),
	}
	return broker.Start(t, o), broker.Start(t, o)
}

// checkMessageCrossesNodes subscribes to a first-level topic on one node, and publishes to it on
// the other. The subscription keeps delivering to inbox afterwards.
func checkMessageCrossesNodes(t *testing.T, from, to *broker.Broker, topic string, inbox *mqtttest.Inbox) {
	t.Helper()
	testutil.Must(t, mqtttest.ConnectAsync(t, to.TCP, "subscriber", inbox, withSignature).Subscribe(1, topic+"/#"))
	publisher := mqtttest.ConnectAsync(t, from.TCP, "publisher", &mqtttest.Inbox{}, withSignature, mqtttest.V311)
	testutil.Must(t, publisher.Publish(topic+"/plain", "plain", 1))
	_, err := inbox.Await("plain")
	testutil.Must(t, err)
}

// awaitRefusalInLog waits for an error that names the client, the topic and the key.
func awaitRefusalInLog(t *testing.T, n *broker.Broker, client, topic string) {
	t.Helper()
	testutil.Eventually(t, "the refusal of "+topic+" is logged", func() bool {
		for line := range strings.Lines(n.Log()) {
			isMissing := func(part string) bool { return !strings.Contains(line, part) }
			if !slices.ContainsFunc([]string{"level=ERROR", client, topic, "enableMetaModule"}, isMissing) {
				return true
			}
		}
		return false
	}, n.Log)
}

// withSignature logs in as a device of the Java proxy does.
func withSignature(p *mqtt.Connect) {
	mac := hmac.New(sha1.New, []byte(javaSecretKey))
	mac.Write(p.ClientID)
	p.HasUsername, p.Username = true, []byte(javaUsername)
	p.HasPassword, p.Password = true, base64.StdEncoding.AppendEncode(nil, mac.Sum(nil))
}

func withWillTo(topic string) mqtttest.Option {
	return func(p *mqtt.Connect) {
		p.HasWill, p.Will = true, mqtt.Will{Topic: []byte(topic), Payload: []byte("will"), QoS: 1}
	}
}
