// Package internal_test holds the rules that no single package can hold.
package internal_test

import (
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const module = "github.com/rocketmqtt/rocketmqtt/"

// allowed says which packages of ours a package may import: server -> session -> router -> store, and the rest hangs
// off that line. The table is closed: a new package is added here, with a reason where it is not plain.
func allowed() map[string][]string {
	return map[string][]string{
		// auth and operator: it writes password files.
		"cmd/rocketmqtt": {
			"internal/access/auth", "internal/access/operator", "internal/base/cores", "internal/config", "internal/node",
			"internal/ops/admin", "internal/ops/systemd", "internal/protocol/client", "internal/protocol/mqtt",
			"internal/protocol/topic",
		},
		// The root is the broker for other Go programs.
		".": {"internal/config", "internal/node"},

		// proxy builds all of it; nobody but cmd and the root imports it.
		"internal/node": {
			"internal/access/acl", "internal/access/auth", "internal/access/ban", "internal/access/hook",
			"internal/access/operator", "internal/base/filewatch", "internal/base/pulse", "internal/base/throttle",
			"internal/config", "internal/ops/admin", "internal/ops/api", "internal/ops/console", "internal/ops/metrics",
			"internal/ops/trace", "internal/protocol/listen", "internal/protocol/mqtt", "internal/protocol/remoting",
			"internal/protocol/server", "internal/protocol/topic", "internal/protocol/wire", "internal/session",
			"internal/session/events", "internal/session/limit", "internal/session/router", "internal/store",
			"internal/store/changelog", "internal/store/local", "internal/store/retained", "internal/store/rocketmq",
			"internal/store/rocketmq/cluster", "internal/store/rocketmq/java", "internal/store/rocketmq/registry",
			"internal/store/rocketmq/retain",
		},

		// console shows it to people.
		"internal/ops/console": {
			"internal/access/operator", "internal/base/throttle", "internal/ops/admin", "internal/ops/api",
		},
		// api serves it over HTTP, and says who may ask.
		"internal/ops/api": {
			"internal/access/operator", "internal/base/throttle", "internal/ops/admin", "internal/protocol/listen",
		},
		// operator is who may use the console, with passwords as clients have them.
		"internal/access/operator": {"internal/access/auth"},
		// admin answers questions about the broker and acts for its operator: plain Go, for whoever serves people.
		"internal/ops/admin": {
			"internal/access/ban", "internal/ops/metrics", "internal/ops/trace", "internal/protocol/mqtt",
			"internal/protocol/topic", "internal/session", "internal/session/router", "internal/store",
		},

		"internal/protocol/server": {
			"internal/base/cores", "internal/base/pulse", "internal/base/throttle", "internal/protocol/listen",
			"internal/protocol/mqtt", "internal/session",
		},
		"internal/session": {
			"internal/access/acl", "internal/access/auth", "internal/access/ban", "internal/base/throttle",
			"internal/ops/trace", "internal/protocol/mqtt", "internal/protocol/topic", "internal/session/cursor",
			"internal/session/inflight", "internal/session/limit", "internal/session/pool", "internal/session/router",
			"internal/session/share", "internal/session/sys", "internal/session/will", "internal/store",
		},
		// share is shared subscriptions: it knows clients by an interface, so no packets and no logins.
		"internal/session/share": {
			"internal/base/throttle", "internal/protocol/topic", "internal/session/cursor", "internal/session/router",
			"internal/store",
		},
		"internal/ops/trace": {"internal/protocol/topic", "internal/store"},
		// events are messages about clients; sessions know only that somebody is told.
		"internal/session/events": {"internal/base/throttle", "internal/session", "internal/store"},
		// router speaks messages and topics, not packets, so it is tested without a connection.
		"internal/session/router": {"internal/protocol/topic", "internal/store"},
		"internal/ops/metrics":    {"internal/protocol/listen"},
		// inflight keeps packet ids of packets and positions of records; it knows nothing of either's owner.
		"internal/session/inflight": {"internal/protocol/mqtt", "internal/store"},
		// cursor is how far sessions and shared subscriptions have come in the queues, and reads pages from there.
		"internal/session/cursor": {"internal/store"},
		"internal/session/limit":  {"internal/protocol/mqtt"},
		"internal/session/pool":   {"internal/base/cores"},
		"internal/session/sys":    {"internal/store"},
		"internal/session/will":   {"internal/base/throttle", "internal/protocol/mqtt", "internal/store"},

		"internal/base/cores":     {},
		"internal/base/redact":    {},
		"internal/store/kv":       {"internal/store"},
		"internal/store/retaindb": {"internal/store", "internal/store/kv"},
		"internal/store":          {},
		// index finds the messages of a topic filter, whoever keeps the log.
		"internal/store/index": {"internal/store"},
		"internal/store/local": {
			"internal/base/throttle", "internal/protocol/topic", "internal/store", "internal/store/index", "internal/store/kv",
			"internal/store/retaindb", "internal/store/view",
		},
		// view is what a changelog of sessions amounts to, whoever keeps that.
		"internal/store/view": {"internal/store", "internal/store/kv"},
		"internal/store/changelog": {
			"internal/base/throttle", "internal/store", "internal/store/kv", "internal/store/view",
		},
		// retained is the same for retained messages, which need no owner: a log of many nodes, and what it amounts to.
		"internal/store/retained": {
			"internal/protocol/topic", "internal/store", "internal/store/kv", "internal/store/retaindb", "internal/store/view",
		},

		"internal/store/rocketmq": {
			"internal/base/pulse", "internal/base/throttle", "internal/protocol/remoting", "internal/protocol/remoting/message",
			"internal/store", "internal/store/changelog", "internal/store/rocketmq/cluster", "internal/store/rocketmq/codec",
			"internal/store/rocketmq/consume", "internal/store/rocketmq/java", "internal/store/rocketmq/nodelog",
			"internal/store/rocketmq/produce", "internal/store/rocketmq/queuelog", "internal/store/rocketmq/registry",
			"internal/store/rocketmq/retain", "internal/store/rocketmq/sessions",
		},
		"internal/store/rocketmq/cluster": {
			"internal/base/throttle", "internal/protocol/remoting", "internal/protocol/remoting/message",
			"internal/protocol/topic", "internal/store",
		},
		// view: what of a broker is to be written again.
		"internal/store/rocketmq/registry": {
			"internal/protocol/remoting", "internal/protocol/remoting/message", "internal/store",
			"internal/store/rocketmq/cluster", "internal/store/rocketmq/codec", "internal/store/view",
		},
		"internal/store/rocketmq/queuelog": {
			"internal/protocol/remoting", "internal/protocol/remoting/message", "internal/store",
			"internal/store/rocketmq/cluster", "internal/store/rocketmq/codec", "internal/store/rocketmq/registry",
		},
		"internal/store/rocketmq/consume": {
			"internal/protocol/remoting", "internal/protocol/remoting/message", "internal/protocol/topic", "internal/store",
			"internal/store/index", "internal/store/rocketmq/cluster", "internal/store/rocketmq/codec",
			"internal/store/rocketmq/queuelog", "internal/store/rocketmq/registry",
		},
		"internal/store/rocketmq/java": {
			"internal/base/throttle", "internal/protocol/remoting", "internal/protocol/remoting/message",
			"internal/protocol/topic", "internal/store", "internal/store/rocketmq/cluster", "internal/store/rocketmq/codec",
			"internal/store/rocketmq/consume", "internal/store/rocketmq/queuelog", "internal/store/rocketmq/registry",
		},
		// pulse: a process that was stopped sends nothing until it knows what happened meanwhile.
		"internal/store/rocketmq/produce": {
			"internal/base/pulse", "internal/protocol/remoting", "internal/protocol/remoting/message", "internal/store",
			"internal/store/rocketmq/cluster", "internal/store/rocketmq/codec", "internal/store/rocketmq/queuelog",
		},
		"internal/store/rocketmq/nodelog": {
			"internal/protocol/remoting", "internal/protocol/remoting/message", "internal/store",
			"internal/store/rocketmq/cluster", "internal/store/rocketmq/codec", "internal/store/rocketmq/produce",
			"internal/store/rocketmq/queuelog", "internal/store/rocketmq/registry", "internal/store/view",
		},
		"internal/store/rocketmq/retain": {
			"internal/base/throttle", "internal/store", "internal/store/retained", "internal/store/rocketmq/cluster",
			"internal/store/rocketmq/codec", "internal/store/rocketmq/nodelog", "internal/store/rocketmq/produce",
			"internal/store/rocketmq/queuelog", "internal/store/rocketmq/registry",
		},
		"internal/store/rocketmq/sessions": {
			"internal/base/pulse", "internal/base/throttle", "internal/protocol/remoting", "internal/protocol/topic",
			"internal/store", "internal/store/changelog", "internal/store/kv", "internal/store/rocketmq/cluster",
			"internal/store/rocketmq/codec", "internal/store/rocketmq/nodelog", "internal/store/rocketmq/produce",
			"internal/store/rocketmq/queuelog", "internal/store/rocketmq/registry", "internal/store/view",
		},
		// mqtt: a publish's properties are bytes of MQTT in store.Message; in RocketMQ its consumers can read them.
		"internal/store/rocketmq/codec": {
			"internal/protocol/mqtt", "internal/protocol/remoting/message", "internal/protocol/topic", "internal/store",
		},

		// Test kits: no package above lists them, so no production code imports them.
		"internal/testsupport/testutil": {},
		"internal/testsupport/mqtttest": {
			"internal/protocol/mqtt", "internal/protocol/wire", "internal/testsupport/testutil",
		},
		"internal/store/local/crashfs": {},
		"internal/store/rocketmq/testkit": {
			"internal/protocol/remoting", "internal/protocol/remoting/message", "internal/protocol/remoting/remotingtest",
			"internal/store", "internal/store/changelog", "internal/store/rocketmq/codec", "internal/store/view",
			"internal/testsupport/testutil",
		},
		"internal/store/rocketmq/storekit": {
			"internal/protocol/remoting", "internal/store", "internal/store/rocketmq", "internal/store/rocketmq/testkit",
			"internal/testsupport/testutil",
		},
		"internal/store/storetest": {
			"internal/protocol/topic", "internal/store", "internal/testsupport/testutil",
		},
		"internal/ops/admin/admintest": {
			"internal/access/auth", "internal/access/ban", "internal/ops/admin", "internal/ops/metrics", "internal/ops/trace",
			"internal/protocol/mqtt", "internal/protocol/server", "internal/session", "internal/session/router",
			"internal/store/local", "internal/testsupport/mqtttest", "internal/testsupport/testutil",
		},
		"internal/protocol/remoting/remotingtest":       {},
		"internal/testsupport/rocketmqtest":             {"internal/testsupport/porttest"},
		"internal/testsupport/porttest":                 {}, // independent of the client that it is to test
		"internal/testsupport/rocketmqtest/withcluster": {"internal/testsupport/rocketmqtest"},
		"internal/testsupport/rocketmqtest/fetch":       {"internal/testsupport/rocketmqtest"},

		// wire is a client that sends single packets.
		"internal/protocol/wire": {"internal/protocol/mqtt"},
		// client is one for people and for tests of load: acknowledgements and keep-alive over wire.
		"internal/protocol/client": {"internal/protocol/mqtt", "internal/protocol/wire"},

		// The codec of stored messages: bytes in, bytes out.
		"internal/protocol/remoting/message": {},

		// What an address of RocketMQ looks like, files of passwords and permissions, and a server of logins.
		"internal/config": {
			"internal/access/auth", "internal/access/hook", "internal/base/redact", "internal/protocol/remoting",
		},

		// hook asks HTTP servers, some of them who may log in and do what.
		"internal/access/hook": {
			"internal/access/acl", "internal/access/auth", "internal/base/redact", "internal/base/throttle",
		},

		// A login may say what its client may do.
		"internal/access/auth":    {"internal/access/acl", "internal/base/cores", "internal/base/throttle"},
		"internal/access/ban":     {},
		"internal/base/filewatch": {},
		"internal/access/acl":     {"internal/protocol/topic"},

		// Leaves: nothing of ours.
		"internal/protocol/listen":   {},
		"internal/protocol/mqtt":     {},
		"internal/base/pulse":        {},
		"internal/protocol/remoting": {},
		"internal/ops/systemd":       {},
		"internal/base/throttle":     {},
		"internal/protocol/topic":    {},
	}
}

// doors says which package a third party may be imported by. A module that is not named here may be imported nowhere:
// a new dependency needs an argument, and a place.
func doors() map[string][]string {
	return map[string][]string{
		"github.com/alecthomas/kong":       {"cmd/rocketmqtt"},
		"github.com/magiconair/properties": {"internal/config"},
		"github.com/coder/websocket":       {"internal/protocol/client", "internal/ops/console"},
		"github.com/gobwas/ws":             {"internal/protocol/server"},
		"github.com/pires/go-proxyproto":   {"internal/protocol/listen", "internal/protocol/server"},
		"github.com/cockroachdb/pebble/v2": {"internal/store/changelog", "internal/ops/admin/admintest", "internal/store/index", "internal/store/local", "internal/store/local/crashfs", "internal/store/retained", "internal/store/rocketmq/consume", "internal/store/rocketmq/sessions", "internal/store/view", "internal/store/kv", "internal/store/retaindb"},
		"github.com/cespare/xxhash/v2":     {"internal/ops/trace", "internal/session", "internal/store/changelog", "internal/store/index", "internal/store/retained", "internal/store/rocketmq/cluster", "internal/store/rocketmq/codec", "internal/store/rocketmq/java", "internal/store/rocketmq/nodelog", "internal/store/rocketmq/registry", "internal/store/rocketmq/sessions"},
		"golang.org/x/sys/unix":            {"internal/base/filewatch", "internal/protocol/server"},
		"golang.org/x/sync/singleflight":   {"internal/store/local"},
		"golang.org/x/sync/semaphore":      {"internal/ops/api"},
		// It checks requests and describes them (OpenAPI), and needs no other module.
		"github.com/danielgtaylor/huma/v2": {"internal/ops/api"},
		// Argon2id is not in the standard library.
		"golang.org/x/crypto": {"internal/access/auth"},
		// SCRAM, whose messages are easy to read wrongly.
		"github.com/xdg-go/scram": {"internal/access/auth"},
		// Tokens of clients, and public keys as identity providers write them.
		"github.com/golang-jwt/jwt/v5": {"internal/access/auth"},
		"github.com/MicahParks/jwkset": {"internal/access/auth"},
		// A password is typed without being seen.
		"golang.org/x/term": {"cmd/rocketmqtt"},
		// RocketMQ producers may compress bodies with zstd.
		"github.com/klauspost/compress/zstd": {"internal/protocol/remoting/message"},
		// Counters are each package's own; only who shows them needs the library.
		"github.com/prometheus/client_golang": {"internal/ops/metrics"},
	}
}

// forbidden says what of the standard library a package must not import. "" stands for all packages.
func forbidden() map[string][]string {
	return map[string][]string{
		// net/http/pprof opens /debug/pprof on the default mux of whoever imports it; flag and expvar are global too.
		"":                          {"net/http/pprof", "expvar", "log", "flag", "math/rand", "io/ioutil"},
		"internal/protocol/mqtt":    {"net", "os", "time"},
		"internal/protocol/topic":   {"net", "os", "time"},
		"internal/access/acl":       {"net", "os", "time"},
		"internal/session/inflight": {"net", "os", "time"},
		"internal/session/router":   {"net", "os"},
		"internal/session":          {"net", "os"}, // driven by packets in and packets out
		"internal/session/share":    {"net", "os"},
		"internal/session/cursor":   {"net", "os"},
		"internal/session/limit":    {},
		"internal/session/pool":     {},
		"internal/session/sys":      {},
		"internal/session/will":     {},
		"internal/store":            {"net", "os"},
		"internal/access/auth":      {"internal/base/cores", "net", "os"},
		// A codec: addresses are net/netip's.
		"internal/protocol/remoting/message": {"net", "os"},
		"internal/store/rocketmq/codec":      {"net", "os"},
	}
}

// file is one Go file that is not a test.
type file struct {
	name    string
	pkg     string // directory from the root
	imports []string
}

// sources reads the imports of every Go file in the root, and below internal and cmd, that is not a test.
func sources(t *testing.T) []file {
	t.Helper()
	root, err := filepath.Abs("..")
	if err != nil {
		t.Fatal(err)
	}
	tree := os.DirFS(root)
	var out []file
	tops, err := fs.Glob(tree, "*.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, top := range append(tops, "internal", "cmd") {
		err := fs.WalkDir(tree, top, func(name string, d fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return err
			case d.IsDir() && d.Name() == "testdata":
				return fs.SkipDir
			case d.IsDir() || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go"):
				return nil
			}
			f, err := parser.ParseFile(token.NewFileSet(), filepath.Join(root, name), nil, parser.ImportsOnly)
			if err != nil {
				return err
			}
			one := file{name: name, pkg: path.Dir(name)}
			for _, i := range f.Imports {
				p, err := strconv.Unquote(i.Path.Value)
				if err != nil {
					return err
				}
				one.imports = append(one.imports, p)
			}
			out = append(out, one)
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if len(out) < len(allowed()) {
		t.Fatalf("only %d files found below %s", len(out), root)
	}
	return out
}

// Dependencies run in one direction.
func TestImportsOfOurs(t *testing.T) {
	rules := allowed()
	for _, f := range sources(t) {
		ours, known := rules[f.pkg]
		if !known {
			t.Errorf("%s: package %s is not in the table of internal/imports_test.go; add it, with what it may import", f.name, f.pkg)
			continue
		}
		for _, i := range f.imports {
			if p, ok := strings.CutPrefix(i, module); ok && !slices.Contains(ours, p) {
				t.Errorf("%s: %s must not import %s; it may import %v", f.name, f.pkg, p, ours)
			}
		}
	}
}

// Each third party has one door, so that it can be replaced there. What only tests use is not asked about.
func TestImportsOfOthers(t *testing.T) {
	rules := doors()
	for _, f := range sources(t) {
		for _, i := range f.imports {
			host, _, _ := strings.Cut(i, "/")
			if strings.HasPrefix(i, module) || !strings.Contains(host, ".") {
				continue
			}
			var places []string
			for m, p := range rules {
				if i == m || strings.HasPrefix(i, m+"/") {
					places = p
				}
			}
			if !slices.Contains(places, f.pkg) {
				t.Errorf("%s: %s must not import %s; its places are %v", f.name, f.pkg, i, places)
			}
		}
	}
}

func TestImportsOfTheStandardLibrary(t *testing.T) {
	rules := forbidden()
	for _, f := range sources(t) {
		for _, i := range f.imports {
			if slices.Contains(rules[""], i) || slices.Contains(rules[f.pkg], i) {
				t.Errorf("%s: %s must not import %s", f.name, f.pkg, i)
			}
		}
	}
}

// Whatever a package may import has rules of its own.
func TestTableIsClosed(t *testing.T) {
	rules := allowed()
	for p, ours := range rules {
		for _, o := range ours {
			if _, ok := rules[o]; !ok {
				t.Errorf("%s may import %s, which is not in the table", p, o)
			}
		}
	}
}
