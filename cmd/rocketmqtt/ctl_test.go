package main

import (
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/apiclient"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/ctl"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// proxiedNode is a node behind a TLS proxy with a private CA. The proxy records the requests.
type proxiedNode struct {
	t                        *testing.T
	data, mqtt, console, url string
	caFile                   string
	// the keys are like "GET /client" for an operation, and "GET /client?id" for a parameter
	used sync.Map
}

func startProxiedNode(t *testing.T) *proxiedNode {
	t.Helper()
	port := porttest.Port(t)
	n := &proxiedNode{t: t, data: t.TempDir(), console: "127.0.0.1:" + port, caFile: filepath.Join(t.TempDir(), "ca.pem")}
	to := startBrokerIn(t, n.data, map[string]string{
		"consoleAddress": "127.0.0.1", "consolePort": port, "consolePassword": "p@ss/word", "delayedPublish": "true",
		"login": "users,anonymous",
	})
	n.mqtt = net.JoinHostPort(to[1], to[3])
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: n.console})
	proxy := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		operation := r.Method + " " + strings.TrimPrefix(r.URL.Path, "/api/v1")
		n.used.Store(operation, true)
		for name := range r.URL.Query() {
			n.used.Store(operation+"?"+name, true)
		}
		_ = http.NewResponseController(w).EnableFullDuplex() // an import responds while it reads
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(proxy.Close)
	n.url = proxy.URL
	testutil.Must(t, os.WriteFile(n.caFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: proxy.Certificate().Raw}), 0o600))
	t.Setenv(apiclient.PasswordVariable, "p@ss/word")
	return n
}

// expect repeats a command until it exits with the given status and prints want, ignoring the width
// of spaces.
func (n *proxiedNode) expect(line string, code int, want string) (output string) {
	n.t.Helper()
	testutil.Eventually(n.t, fmt.Sprintf("%s exits with status %d and prints %q", line, code, want), func() bool {
		got, out, stderr := run(n.t, append(strings.Fields(line), "--console", n.url, "--cafile", n.caFile)...)
		output = out + stderr
		return got == code && strings.Contains(strings.Join(strings.Fields(output), " "), want)
	}, func() string { return output })
	return output
}

// firstID returns the id of the first entry that a list command prints.
func (n *proxiedNode) firstID(line string) string {
	n.t.Helper()
	var list []struct{ ID string }
	testutil.Must(n.t, json.Unmarshal([]byte(n.expect(line+" --json", 0, `"id"`)), &list))
	return list[0].ID
}

// Every operation in the OpenAPI document, and each of its parameters, is used by some command.
func TestCommandsCoverTheAPI(t *testing.T) {
	n := startProxiedNode(t)
	asleep := mqtttest.Connect(t, n.mqtt, mqtttest.Hello("asleep", mqtttest.Persistent))
	asleep.Subscribe("fleet/+/set", 1)
	asleep.Disconnect()
	dev := mqtttest.Connect(t, n.mqtt, mqtttest.Hello("dev-1"))
	dev.TrySubscribe(1, "other/#", "$share/workers/jobs")
	n.expect("trace start --client dev-1 --topic fleet/# --for 5m", 0, `tracing client "dev-1" and topic "fleet/#" until`)
	dev.PublishRetained("fleet/7/set", "on", 1)
	for _, delay := range []string{"600", "700"} {
		dev.Publish("$delayed/"+delay+"/fleet/8/set", "later", 1)
	}
	files := t.TempDir()
	for _, c := range [][2]string{
		{"topics top --sort bytes", "fleet/7/set"}, // first, while the message is still recent
		{"status", "Health healthy"},
		{"status", "Console http, port " + strings.TrimPrefix(n.console, "127.0.0.1:") + " on 127.0.0.1"},
		{"stats --span day clients --json", `"values":{"clients":`},
		{"nodes", "NODE SELF LAST-SEEN"},
		{"log-level debug --for 1m", "the log level is debug until"},
		{"events", "debug for 1m0s"},
		{"log-level reset", "the log level is error"},
		{"storage", "Store embedded"},
		{"storage queues fleet", "A standalone node has none"},
		{"settings DELAYEDpublish --changed", "delayedPublish"},
		{"bridges --json", "[]"},
		{"bridges --json --node all", "[]"},
		{"groups", "$share/workers/jobs 1 1 0 0 dev-1"},
		{"top --once", "1 node 1 clients"},
		{"explain --client dev-1", "client online"},
		{"clients", "asleep offline"},
		{"clients list dev --state online --address 127.0.0.0/8 --listener tcp --subscription other/x --sort lag", "dev-1 online"},
		{"clients --user nobody", "No clients were found"},
		{"clients show dev-1", "Subscription other/# (QoS 1)"},
		{"sessions", "asleep offline"},
		{"sessions backlog asleep", "1 message pending, 2 B"},
		{"rewind session asleep now -y", `session "asleep" continues from`},
		{"sessions backlog asleep", "0 messages pending"},
		{"rewind session asleep 1h -y", "continues from"},
		{"sessions backlog asleep", "1 message pending, 2 B"},
		{"topics fleet set", "fleet/7/set 1"},
		{"topics tree fleet", "fleet/7/ 1 1 1"},
		{"topics show fleet/7/set", "Payload on"},
		{"retained", "1 2 B dev-1 - on"},
		{"retained get fleet/7/set --json", `"payload":"on"`},
		{"messages recent fleet/+/set", "fleet/7/set 1 yes 2 B dev-1 - on"},
		{"messages get fleet/7/set " + n.firstID("messages list fleet/#"), "on"},
		{"trace", "dev-1 fleet/#"},
		{"trace show", "fleet/7/set stored"},
		{"trace stop --client dev-1 --topic fleet/#", "stopped tracing"},
		{"delayed show " + n.firstID("delayed list fleet/# --client dev-1"), "Payload later"},
		{"delayed cancel -y " + n.firstID("delayed"), "canceled 1 delayed message"},
		{"delayed count", "1"},
		{"delayed clear fleet/# --client dev-1 -y", "canceled 1 delayed message"},
		{"backup " + filepath.Join(files, "backup.tar"), "backed up"},
		{"export " + filepath.Join(files, "export.jsonl"), "session"},
		{"retained clear fleet/+/set --yes", "cleared 1 retained message"},
		{"sessions delete asleep --yes", `deleted the session of client "asleep"`},
		{"import --any-user --again " + filepath.Join(files, "export.jsonl"), "session"},
		{"sessions delete sleep --offline --user nobody --subscription fleet/7/set", "no sessions match"},
		{"sessions delete --offline --yes", "deleted 1 session"},
		{"messages publish news hello -r --property a=b;c --content-type text/plain --expiry 1d", `published 5 B to "news"`},
		{"retained list news --json", `{"name":"a","value":"b;c"}`},
		{"clients disconnect dev-1 -y", `disconnected client "dev-1"`},
		{"events --client dev-1 --address 127. --what disconnected --fold --since 1h", "closed by the server"},
		{"bans add address 10.0.0.0/8 --for 7d --reason scan -y", `banned address "10.0.0.0/8" until`},
		{"bans", "admin scan"},
		{"bans add client dev-1 --purge -y", "discarded its wills, cleared 1 retained message"},
		{"bans delete address 10.0.0.0/8 -y", "lifted"},
		{"users add pump-1", "1 created"},
		{"users end-old pump-1 -y", "0 users"},
		{"clients --old-password", "No clients"},
		{"users set pump-2", "1 created"},
		{"users set pump-3 --keep-old 1h", "1 created"},
		{"users list mp-2", "pump-2"},
		{"users import ../../tests/migrate/testdata/users/mosquitto.txt", "2 created, 1 replaced"},
		{"users show pump-1", "User pump-1"},
		{"users delete pump-1 -y", `deleted user "pump-1"`},
		{"users delete pump-2 pump-3 -y", "deleted 2 users"},
	} {
		n.expect(c[0], 0, c[1])
	}
	n.expect("messages request nobody hello --wait 1s --json", 1, `"mayHaveArrived":false`)
	n.expect("messages receipt nobody log-0-0", 1, "unknown: the log has no such message")
	n.expect("explain silent/topic", 1, "CAUSE nothing was published")
	n.expect("explain --user nobody", 1, `CAUSE no client of user "nobody"`)
	n.expect("retire broker-b --to broker-c", 2, "rolled back to version 0.4")
	n.expect("retire broker-b --to broker-c -y", 1, "does not run on RocketMQ")
	n.expect("bridges discard cloud fleet/# -y", 1, `this node has no bridge "cloud"`)
	var nodes []struct{ Name string }
	testutil.Must(t, json.Unmarshal([]byte(n.expect("nodes --json", 0, "name")), &nodes))
	n.expect("clients --node "+nodes[0].Name, 0, "No clients were found")
	for _, line := range []string{
		"storage show", "storage queues", "stats", "topics top", "log-level info", "log-level reset",
		"trace start --client x", "trace stop --client x",
	} {
		n.expect(line+" --node typo", 1, "node not found")
		n.expect(line+" --node "+nodes[0].Name, 0, "")
	}
	n.expect("nodes drain mqtt-1", 1, "cannot be drained")
	n.expect("nodes drain mqtt-1 --cancel", 1, "cannot be drained")
	n.declineReplacing()
	n.checkCoverage()
}

// declineReplacing answers the question that users set asks only on a terminal.
func (n *proxiedNode) declineReplacing() {
	a, err := apiclient.Remote(n.url, n.caFile, os.Getenv(apiclient.PasswordVariable))
	testutil.Must(n.t, err)
	defer a.Close()
	var users ctl.Users
	var out strings.Builder
	users.Set.File = "-"
	n.expect("users add pump-8", 0, "1 created")
	n.expect("users add pump-9", 0, "1 created")
	e := &ctl.Env{API: a, Stdin: strings.NewReader("pump-8\npump-9\n"), Stdout: &out, Stderr: &out, Interactive: true, Terminal: true}
	if err := ctl.Run(n.t.Context(), &users.Set, e); err == nil || !strings.Contains(out.String(), "2 existing users") {
		n.t.Errorf("%v: %s", err, &out)
	}
}

func (n *proxiedNode) checkCoverage() {
	a := apiclient.Local(filepath.Join(n.data, "api.sock"))
	defer a.Close()
	var doc struct {
		Paths map[string]map[string]struct{ Parameters []struct{ Name string } }
	}
	testutil.Must(n.t, a.Get(n.t.Context(), "/openapi.json", nil, &doc))
	if len(doc.Paths) == 0 {
		n.t.Fatal("the document has no paths")
	}
	for path, operations := range doc.Paths {
		for method, op := range operations {
			keys := []string{strings.ToUpper(method) + " " + path}
			for _, p := range op.Parameters {
				// Package ctl tests the paging, and package node the cursors of a cluster.
				if p.Name != "after" && p.Name != "before" && p.Name != "older" && p.Name != "newer" {
					keys = append(keys, keys[0]+"?"+p.Name)
				}
			}
			for _, key := range keys {
				if _, ok := n.used.Load(key); !ok {
					n.t.Errorf("no command uses %s", key)
				}
			}
		}
	}
}

func TestErrorsSayWhatToDo(t *testing.T) {
	n := startProxiedNode(t)
	local := " --data-dir " + n.data
	for _, c := range []struct {
		line string
		code int
		want string
	}{
		{"status --console " + n.url, 1, "pass the certificate of your CA with --cafile"},
		{"status --console http://admin:hunter2@" + n.console, 1, apiclient.PasswordVariable},
		{"status --console https://" + n.console, 1, "use http:// in --console"},
		{"status --console admin:hunter2@" + n.console, 2, "want http://host:port"},
		{"status --cafile " + n.caFile + " --console http://" + n.console, 2, "https://"},
		{"status --data-dir " + t.TempDir(), 1, "run this command as the broker's user"},
		{"clients show nobody" + local, 1, `"nobody" is not connected and has no session`},
		{"clients --address x" + local, 1, "address"},
		{"bans delete user eve -y" + local, 1, "rocketmqtt bans list"},
		{"bans add user eve --for 0s -y" + local, 2, "want a duration such as"},
		{"retained list a/#/b" + local, 1, "not a topic filter"},
		{"topics top -n 5000" + local, 1, "-n must be between 1 and 1,000"},
		{"topics show a" + local, 1, "rocketmqtt topics list"},
		{"users set a --password-stdin=hunter2" + local, 2, "users set --help"},
		{"trace start" + local, 2, "specify --client, --topic or both"},
		{"log-level debug --for 2d" + local, 1, "--for must be at most 1d"},
		{"trace stop --client x" + local, 1, "rocketmqtt trace list"},
		{"messages publish a" + local, 2, "either a payload or --file"},
	} {
		code, _, stderr := run(t, strings.Fields(c.line)...)
		if code != c.code || !strings.Contains(stderr, c.want) || strings.Contains(stderr, "hunter2") {
			t.Errorf("%s: exit status %d, want %d and %q:\n%s", c.line, code, c.code, c.want, stderr)
		}
	}
}

// A payload and a file name keep bytes that are not UTF-8. Other arguments must be text.
func TestArgumentsKeepTheirBytes(t *testing.T) {
	const binary = "\xff\xfe\x01"
	data, file := t.TempDir(), filepath.Join(t.TempDir(), binary)
	startBrokerIn(t, data, nil)
	testutil.Must(t, os.WriteFile(file, []byte("from a file"), 0o600))
	for want, args := range map[string][]string{binary: {binary}, "from a file": {"--file=" + file}} {
		const topic = "\uFFFD/\\ufffd" // both are valid
		_, _, stderr := run(t, append([]string{"messages", "publish", "--data-dir", data, "-r", topic}, args...)...)
		if _, got, _ := run(t, "retained", "get", topic, "--data-dir", data); got != want {
			t.Errorf("%q published %q: %s", args, got, stderr)
		}
	}
	for _, args := range [][]string{
		{"messages", "publish", binary, "x"},
		{"messages", "publish", "t", "x", "--property", "k=" + binary},
		{"bans", "add", "-y", "user", binary},
	} {
		if code, _, stderr := run(t, append(args, "--data-dir", data)...); code == 0 || !strings.Contains(stderr, "not valid UTF-8") {
			t.Errorf("%q exited with status %d: %s", args, code, stderr)
		}
	}
}
