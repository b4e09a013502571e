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
		"cmd/rocketmqtt": {"internal/admin", "internal/auth", "internal/client", "internal/config", "internal/cores", "internal/mqtt", "internal/operator", "internal/proxy", "internal/systemd", "internal/topic"},
		// The root is the broker for other Go programs.
		".": {"internal/config", "internal/proxy"},

		// proxy builds all of it; nobody but cmd and the root imports it.
		"internal/proxy": {
			"internal/acl", "internal/admin", "internal/api", "internal/auth", "internal/ban", "internal/config", "internal/console", "internal/events", "internal/filewatch", "internal/follow", "internal/hook", "internal/listen", "internal/metrics", "internal/mqtt", "internal/operator", "internal/pulse", "internal/remoting", "internal/router", "internal/server", "internal/session",
			"internal/store", "internal/store/changelog", "internal/store/local", "internal/store/retained", "internal/store/rocketmq", "internal/store/rocketmq/cluster", "internal/store/rocketmq/java", "internal/store/rocketmq/registry", "internal/store/rocketmq/retain", "internal/throttle", "internal/topic", "internal/wire",
		},

		// console shows it to people.
		"internal/console": {"internal/admin", "internal/api", "internal/operator", "internal/throttle"},
		// api serves it over HTTP, and says who may ask.
		"internal/api": {"internal/admin", "internal/listen", "internal/operator", "internal/throttle"},
		// operator is who may use the console, with passwords as clients have them.
		"internal/operator": {"internal/auth"},
		// admin answers questions about the broker and acts for its operator: plain Go, for whoever serves people.
		"internal/admin": {"internal/ban", "internal/follow", "internal/metrics", "internal/mqtt", "internal/router", "internal/session", "internal/store", "internal/topic"},

		"internal/server": {"internal/cores", "internal/listen", "internal/mqtt", "internal/pulse", "internal/session", "internal/throttle"},
		"internal/session": {
			"internal/acl", "internal/auth", "internal/ban", "internal/cores", "internal/cursor", "internal/follow", "internal/inflight", "internal/mqtt", "internal/router", "internal/share", "internal/store", "internal/throttle", "internal/topic",
		},
		// share is shared subscriptions: it knows clients by an interface, so no packets and no logins.
		"internal/share":  {"internal/cursor", "internal/router", "internal/store", "internal/throttle", "internal/topic"},
		"internal/follow": {"internal/store", "internal/topic"},
		// events are messages about clients; sessions know only that somebody is told.
		"internal/events": {"internal/session", "internal/store", "internal/throttle"},
		// router speaks messages and topics, not packets, so it is tested without a connection.
		"internal/router":  {"internal/store", "internal/topic"},
		"internal/metrics": {"internal/listen"},
		// inflight keeps packet ids of packets and positions of records; it knows nothing of either's owner.
		"internal/inflight": {"internal/mqtt", "internal/store"},
		// cursor is how far sessions and shared subscriptions have come in the queues, and reads pages from there.
		"internal/cursor": {"internal/store"},

		"internal/cores": {},
		"internal/store": {},
		// index finds the messages of a topic filter, whoever keeps the log.
		"internal/store/index": {"internal/store"},
		"internal/store/local": {"internal/store", "internal/store/index", "internal/store/view", "internal/throttle", "internal/topic"},
		// view is what a changelog of sessions amounts to, whoever keeps that.
		"internal/store/view":      {"internal/store"},
		"internal/store/changelog": {"internal/store", "internal/store/view", "internal/throttle"},
		// retained is the same for retained messages, which need no owner: a log of many nodes, and what it amounts to.
		"internal/store/retained": {"internal/store", "internal/store/view", "internal/topic"},

		"internal/store/rocketmq": {
			"internal/pulse", "internal/remoting", "internal/remoting/message", "internal/store", "internal/store/changelog",
			"internal/store/rocketmq/cluster", "internal/store/rocketmq/codec", "internal/store/rocketmq/consume", "internal/store/rocketmq/java", "internal/store/rocketmq/nodelog", "internal/store/rocketmq/produce",
			"internal/store/rocketmq/queuelog", "internal/store/rocketmq/registry", "internal/store/rocketmq/retain", "internal/store/rocketmq/sessions", "internal/throttle",
		},
		"internal/store/rocketmq/cluster": {"internal/remoting", "internal/remoting/message", "internal/store", "internal/throttle", "internal/topic"},
		// view: what of a broker is to be written again.
		"internal/store/rocketmq/registry": {
			"internal/remoting", "internal/remoting/message", "internal/store", "internal/store/rocketmq/cluster", "internal/store/rocketmq/codec", "internal/store/view",
		},
		"internal/store/rocketmq/queuelog": {
			"internal/remoting", "internal/remoting/message", "internal/store", "internal/store/rocketmq/cluster", "internal/store/rocketmq/codec",
			"internal/store/rocketmq/registry",
		},
		"internal/store/rocketmq/consume": {
			"internal/remoting", "internal/remoting/message", "internal/store", "internal/store/index", "internal/store/rocketmq/cluster", "internal/store/rocketmq/codec",
			"internal/store/rocketmq/queuelog", "internal/store/rocketmq/registry", "internal/topic",
		},
		"internal/store/rocketmq/java": {
			"internal/remoting", "internal/remoting/message", "internal/store", "internal/store/rocketmq/cluster", "internal/store/rocketmq/codec", "internal/store/rocketmq/consume",
			"internal/store/rocketmq/queuelog", "internal/store/rocketmq/registry", "internal/throttle", "internal/topic",
		},
		// pulse: a process that was stopped sends nothing until it knows what happened meanwhile.
		"internal/store/rocketmq/produce": {
			"internal/pulse", "internal/remoting", "internal/remoting/message", "internal/store", "internal/store/rocketmq/cluster", "internal/store/rocketmq/codec",
			"internal/store/rocketmq/queuelog",
		},
		"internal/store/rocketmq/nodelog": {
			"internal/remoting", "internal/remoting/message", "internal/store", "internal/store/rocketmq/cluster", "internal/store/rocketmq/codec", "internal/store/rocketmq/produce",
			"internal/store/rocketmq/queuelog", "internal/store/rocketmq/registry", "internal/store/view",
		},
		"internal/store/rocketmq/retain": {
			"internal/store", "internal/store/retained", "internal/store/rocketmq/cluster", "internal/store/rocketmq/codec", "internal/store/rocketmq/nodelog", "internal/store/rocketmq/produce",
			"internal/store/rocketmq/queuelog", "internal/store/rocketmq/registry", "internal/throttle",
		},
		"internal/store/rocketmq/sessions": {
			"internal/pulse", "internal/remoting", "internal/store", "internal/store/changelog", "internal/store/rocketmq/cluster", "internal/store/rocketmq/codec", "internal/store/rocketmq/nodelog", "internal/store/rocketmq/produce",
			"internal/store/rocketmq/queuelog", "internal/store/rocketmq/registry", "internal/store/view", "internal/throttle", "internal/topic",
		},
		// mqtt: a publish's properties are bytes of MQTT in store.Message; in RocketMQ its consumers can read them.
		"internal/store/rocketmq/codec": {"internal/mqtt", "internal/remoting/message", "internal/store", "internal/topic"},

		// Test kits: no package above lists them, so no production code imports them.
		"internal/testutil":            {},
		"internal/mqtttest":            {"internal/mqtt", "internal/testutil", "internal/wire"},
		"internal/store/local/crashfs": {},
		"internal/store/rocketmq/testkit": {
			"internal/remoting", "internal/remoting/message", "internal/remoting/remotingtest", "internal/store", "internal/store/changelog", "internal/store/local", "internal/store/rocketmq/codec",
			"internal/testutil",
		},
		"internal/store/rocketmq/storekit":  {"internal/remoting", "internal/store", "internal/store/rocketmq", "internal/store/rocketmq/testkit", "internal/testutil"},
		"internal/store/storetest":          {"internal/store", "internal/testutil", "internal/topic"},
		"internal/admin/admintest":          {"internal/admin", "internal/auth", "internal/ban", "internal/follow", "internal/metrics", "internal/mqtt", "internal/router", "internal/server", "internal/session", "internal/store/local", "internal/mqtttest", "internal/testutil"},
		"internal/remoting/remotingtest":    {},
		"internal/rocketmqtest":             {"internal/porttest"},
		"internal/porttest":                 {}, // independent of the client that it is to test
		"internal/rocketmqtest/withcluster": {"internal/rocketmqtest"},
		"internal/rocketmqtest/fetch":       {"internal/rocketmqtest"},

		// wire is a client that sends single packets.
		"internal/wire": {"internal/mqtt"},
		// client is one for people and for tests of load: acknowledgements and keep-alive over wire.
		"internal/client": {"internal/mqtt", "internal/wire"},

		// The codec of stored messages: bytes in, bytes out.
		"internal/remoting/message": {},

		// What an address of RocketMQ looks like, files of passwords and permissions, and a server of logins.
		"internal/config": {"internal/acl", "internal/auth", "internal/hook", "internal/operator", "internal/remoting"},

		// hook asks HTTP servers, some of them who may log in and do what.
		"internal/hook": {"internal/acl", "internal/auth", "internal/throttle"},

		// A login may say what its client may do.
		"internal/auth":      {"internal/cores", "internal/acl", "internal/throttle"},
		"internal/ban":       {},
		"internal/filewatch": {},
		"internal/acl":       {"internal/topic"},

		// Leaves: nothing of ours.
		"internal/listen":   {},
		"internal/mqtt":     {},
		"internal/pulse":    {},
		"internal/remoting": {},
		"internal/systemd":  {},
		"internal/throttle": {},
		"internal/topic":    {},
	}
}

// doors says which package a third party may be imported by. A module that is not named here may be imported nowhere:
// a new dependency needs an argument, and a place.
func doors() map[string][]string {
	return map[string][]string{
		"github.com/alecthomas/kong":       {"cmd/rocketmqtt"},
		"github.com/magiconair/properties": {"internal/config"},
		"github.com/coder/websocket":       {"internal/client", "internal/console"},
		"github.com/gobwas/ws":             {"internal/server"},
		"github.com/pires/go-proxyproto":   {"internal/listen", "internal/server"},
		"github.com/cockroachdb/pebble/v2": {"internal/store/changelog", "internal/admin/admintest", "internal/store/index", "internal/store/local", "internal/store/local/crashfs", "internal/store/retained", "internal/store/rocketmq/consume", "internal/store/rocketmq/sessions", "internal/store/view"},
		"github.com/cespare/xxhash/v2":     {"internal/follow", "internal/session", "internal/store/changelog", "internal/store/index", "internal/store/retained", "internal/store/rocketmq/cluster", "internal/store/rocketmq/codec", "internal/store/rocketmq/java", "internal/store/rocketmq/nodelog", "internal/store/rocketmq/registry", "internal/store/rocketmq/sessions"},
		"golang.org/x/sys/unix":            {"internal/filewatch", "internal/server"},
		"golang.org/x/sync/singleflight":   {"internal/store/local"},
		"golang.org/x/sync/semaphore":      {"internal/api"},
		// It checks requests and describes them (OpenAPI), and needs no other module.
		"github.com/danielgtaylor/huma/v2": {"internal/api"},
		// Argon2id is not in the standard library.
		"golang.org/x/crypto": {"internal/auth"},
		// SCRAM, whose messages are easy to read wrongly.
		"github.com/xdg-go/scram": {"internal/auth"},
		// Tokens of clients, and public keys as identity providers write them.
		"github.com/golang-jwt/jwt/v5": {"internal/auth"},
		"github.com/MicahParks/jwkset": {"internal/auth"},
		// A password is typed without being seen.
		"golang.org/x/term": {"cmd/rocketmqtt"},
		// RocketMQ producers may compress bodies with zstd.
		"github.com/klauspost/compress/zstd": {"internal/remoting/message"},
		// Counters are each package's own; only who shows them needs the library.
		"github.com/prometheus/client_golang": {"internal/metrics"},
	}
}

// forbidden says what of the standard library a package must not import. "" stands for all packages.
func forbidden() map[string][]string {
	return map[string][]string{
		// net/http/pprof opens /debug/pprof on the default mux of whoever imports it; flag and expvar are global too.
		"":                  {"net/http/pprof", "expvar", "log", "flag", "math/rand", "io/ioutil"},
		"internal/mqtt":     {"net", "os", "time"},
		"internal/topic":    {"net", "os", "time"},
		"internal/acl":      {"net", "os", "time"},
		"internal/inflight": {"net", "os", "time"},
		"internal/router":   {"net", "os"},
		"internal/session":  {"net", "os"}, // driven by packets in and packets out
		"internal/share":    {"net", "os"},
		"internal/cursor":   {"net", "os"},
		"internal/store":    {"net", "os"},
		"internal/auth":     {"internal/cores", "net", "os"},
		// A codec: addresses are net/netip's.
		"internal/remoting/message":     {"net", "os"},
		"internal/store/rocketmq/codec": {"net", "os"},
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
