//go:build long

package rocketmq

import (
	"context"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// superUserSecret is in the brokers' settings, which nodes read.
const superUserSecret = "super-user-secret"

// With access control and TLS enabled on RocketMQ, a node needs only the right credentials and CA
// certificate. If either is wrong, the node logs which setting to change and serves no clients.
func TestAccess(t *testing.T) {
	acl := &rocketmqtest.ACL{AccessKey: "rocketmqtt", SecretKey: superUserSecret}
	for _, o := range []rocketmqtest.Options{
		{Version: rocketmqtest.Default, ACL: acl, TLS: rocketmqtest.TLSEnforcing},
		{Version: rocketmqtest.V497, ACL: acl},
	} {
		t.Run(o.Version, func(t *testing.T) { access(t, o) })
	}
}

func access(t *testing.T, o rocketmqtest.Options) {
	c := rocketmqtest.Start(t, o)
	as := func(account, secret string) []string {
		set := []string{"rocketmqAccessKey=" + account, "rocketmqSecretKey=" + secret}
		if o.TLS != rocketmqtest.TLSOff {
			set = append(set, "rocketmqTls=true", "rocketmqCaCertFile="+c.CA())
		}
		return set
	}
	with := func(secret string) []string { return as(o.ACL.AccessKey, secret) }
	if o.Version != rocketmqtest.V497 {
		checkPermissions(t, c, as)
	}
	right := with(o.ACL.SecretKey)
	a, b := node(t, c, right...), node(t, c, right...)
	broker.AwaitSettled(t, a, b)
	var box mqtttest.Inbox
	testutil.Must(t, mqtttest.ConnectAsync(t, b.TCP, "access", &box).Subscribe(2, "access/#", "+/any"))
	publisher := mqtttest.ConnectAsync(t, a.TCP, "access-publisher", &mqtttest.Inbox{})
	testutil.Must(t, publisher.Publish("access/x", "signed", 2))
	testutil.Must(t, publisher.Publish("found/any", "registered", 1))
	for _, want := range []string{"signed", "registered"} {
		_, err := box.Await(want)
		testutil.Must(t, err)
	}

	path, err := broker.Binary()
	testutil.Must(t, err)
	expectNotReady(t, path, nodeOptions(c, with("wrong-key")...).Settings(), "rocketmqAccessKey")
	if o.TLS != rocketmqtest.TLSOff {
		expectNotReady(t, path, nodeOptions(c, "rocketmqTls=true").Settings(), "certificate")
	}
}

// checkPermissions starts nodes whose accounts have all or only some of the permissions that
// docs/rocketmq/setup.md requires. A node's log names any missing permission. With all
// permissions, every feature works and RocketMQ refuses no request.
func checkPermissions(t *testing.T, c *rocketmqtest.Cluster, as func(account, secret string) []string) {
	t.Helper()
	const secret = "12345678"
	path, err := broker.Binary()
	testutil.Must(t, err)
	// account creates the manual's account, without one permission on one resource.
	account := func(name, resource, without string) []string {
		t.Helper()
		rights := documentedRights(t)
		rights[resource] = slices.DeleteFunc(rights[resource], func(action string) bool { return action == without })
		maps.DeleteFunc(rights, func(_ string, actions []string) bool { return len(actions) == 0 })
		testutil.Must(t, c.CreateAccount(rocketmqtest.ACL{AccessKey: name, SecretKey: secret}, rights))
		return append(as(name, secret), "enableMetaModule=true")
	}
	noCreate := nodeOptions(c, account("no-create", "Topic:*", "Create")...).Settings()
	expectNotReady(t, path, noCreate, "right=Create")
	args := []string{"check", "--summary"}
	for _, s := range noCreate {
		args = append(args, "--set", s)
	}
	testutil.Eventually(t, "check warns", func() bool { // Its timeout is short.
		out, _ := exec.CommandContext(t.Context(), path, args...).CombinedOutput()
		return strings.Contains(string(out), "no first-level topic is listed")
	})
	expectNotReady(t, path, nodeOptions(c, account("no-get", "Topic:*", "Get")...).Settings(), "right=Get")

	const grant = "-r 'Cluster:*' -a Get"
	noCluster := node(t, c, account("no-cluster", "Cluster:*", "Get")...)
	awaitLog(t, noCluster, grant)
	noCluster.Stop()
	if said := noCluster.Diagnose("doctor"); !strings.Contains(said, grant) {
		t.Errorf("doctor does not name the missing permission:\n%s", said)
	}

	// Make it look as if Java proxies once ran here, so that the node also queries the brokers
	// about them.
	testutil.Must(t, c.PutKV(t.Context(), "LMQ", "ALL_FIRST_TOPICS", "TBW102"))
	n := node(t, c, account("documented", "", "")...)
	var box mqtttest.Inbox
	client := mqtttest.ConnectAsync(t, n.TCP, "rights", &box, mqtttest.Persistent)
	testutil.Must(t, client.Subscribe(2, "rights/#", "+/any"))
	testutil.Must(t, client.Publish("rights/x", "own", 2))
	testutil.Must(t, client.Publish("TBW102/any", "default", 1))
	kept := <-client.Send(&mqtt.Publish{QoS: 1, Retain: true, Topic: []byte("rights/kept"), Payload: []byte("kept")})
	testutil.Must(t, kept.Check())
	for _, want := range []string{"own", "default", "kept"} {
		_, err := box.Await(want)
		testutil.Must(t, err)
	}
	if code, body := readyz(t, n); code != http.StatusOK || body != "ok\n" {
		t.Errorf("/readyz returned %d %s", code, body)
	}
	said := n.Diagnose("doctor") + n.Diagnose("check") + n.Log()
	if !strings.Contains(said, "has flushDiskType=ASYNC_FLUSH") || strings.Contains(said, superUserSecret) {
		t.Errorf("want the broker's flush mode, but not its super user's password:\n%s", said)
	}
}

// documentedRights returns the actions that the manual's commands allow, by resource.
func documentedRights(t *testing.T) map[string][]string {
	t.Helper()
	page, err := os.ReadFile("../../docs/rocketmq/setup.md")
	testutil.Must(t, err)
	rights := map[string][]string{}
	for _, m := range regexp.MustCompile(`mqadmin createAcl .* -r '(.+)' -a (\S+) -d Allow`).FindAllStringSubmatch(string(page), -1) {
		rights[m[1]] = strings.Split(m[2], ",")
	}
	return rights
}

// readyz returns a node's response to /readyz.
func readyz(t testing.TB, n *broker.Broker) (code int, body string) {
	t.Helper()
	client := http.Client{Timeout: testutil.Timeout, Transport: &http.Transport{DisableKeepAlives: true}}
	r, err := client.Get("http://" + n.Exporter + "/readyz")
	testutil.Must(t, err)
	defer func() { _ = r.Body.Close() }()
	all, err := io.ReadAll(r.Body)
	testutil.Must(t, err)
	return r.StatusCode, string(all)
}

// expectNotReady starts a node that cannot serve, and waits until its log names the setting to
// change.
func expectNotReady(t *testing.T, path string, set []string, want string) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	args := []string{
		"serve", "--data-dir", t.TempDir(), "--set", "mqttPort=0", "--set", "mqttWsPort=0", "--set", "exporterPort=off",
		"--set", "consolePort=off",
	}
	for _, s := range set {
		args = append(args, "--set", s)
	}
	var log testutil.LogBuffer
	cmd := exec.CommandContext(ctx, path, args...)
	cmd.Stdout, cmd.Stderr = &log, &log
	testutil.Must(t, cmd.Start())
	defer func() {
		cancel()
		_ = cmd.Wait() // it was killed
	}()
	testutil.Eventually(t, "the log mentions "+want, func() bool { return strings.Contains(log.String(), want) }, log.String)
	if strings.Contains(log.String(), "msg=ready") {
		t.Errorf("a node that cannot serve reported that it is ready:\n%s", log.String())
	}
}
