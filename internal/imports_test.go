//go:build !race

// Package internal_test checks the rules that span packages: imports, style, and the log catalog.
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

// layers returns the groups of packages from the bottom up. A group is a directory with everything
// below it. A package may import its own group and the groups of lower layers.
func layers() [][]string {
	return [][]string{
		{"internal/base", "conf", "docs"},
		{"internal/protocol"},
		{"internal/store", "internal/access"},
		{"internal/session"},
		{"internal/server"},
		{"internal/consumer"},
		{"internal/bridge"},
		{"internal/ops", "internal/config"},
		{"internal/node"},
		{"internal/doctor", "internal/setup", "internal/tools"},
		{"cmd", "."},
	}
}

// within reports whether pkg is one of the directories, or is below one.
func within(pkg string, dirs ...string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return pkg == dir || strings.HasPrefix(pkg, dir+"/") })
}

// groupOf returns the group of a package and its layer. The group is empty if there is none.
func groupOf(pkg string) (group string, layer int) {
	for layer, groups := range layers() {
		for _, group := range groups {
			if within(pkg, group) {
				return group, layer
			}
		}
	}
	return "", 0
}

func isTestHelper(pkg string) bool {
	return within(pkg, "internal/testsupport", "internal/store/local/crashfs") ||
		strings.HasSuffix(pkg, "test") || strings.HasSuffix(pkg, "kit")
}

// brokenRule returns the rule that forbids an import within this module, or an empty string.
func brokenRule(pkg, imported string) string {
	from, fromLayer := groupOf(pkg)
	to, toLayer := groupOf(imported)
	switch {
	case isTestHelper(pkg):
	case isTestHelper(imported):
		return "only tests may import test helpers"
	case from == "" || to == "":
		return "every package must belong to a group in layers"
	case from == to:
	case toLayer >= fromLayer:
		return "a group may import only lower layers"
	case from == "internal/tools" && !within(to, "internal/base", "internal/protocol"):
		return "the MQTT clients must work with any broker"
	case to == "internal/store" && imported != to && imported != "internal/store/carrier" &&
		!within(pkg, "internal/node", "internal/doctor", "internal/ops/metrics", "cmd"):
		return "the code above the store must work with both stores"
	}
	return ""
}

// importersOf returns the directories whose packages may import each third-party module. A module
// that is not listed may not be imported, so every new dependency needs a reason and a place.
func importersOf() map[string][]string {
	return map[string][]string{
		"github.com/alecthomas/kong":       {"cmd/rocketmqtt", "internal/base/manual"},
		"github.com/magiconair/properties": {"internal/config"},
		"github.com/coder/websocket":       {"internal/protocol/client", "internal/ops/console"},
		"github.com/quic-go/quic-go":       {"internal/protocol/quic"},
		"github.com/gobwas/ws":             {"internal/server"},
		"github.com/pires/go-proxyproto":   {"internal/protocol/listen", "internal/server"},
		"github.com/cockroachdb/pebble/v2": {"internal/store", "internal/node", "internal/ops/admin/admintest"},
		"github.com/cespare/xxhash/v2": {
			"internal/store", "internal/session", "internal/consumer", "internal/bridge", "internal/ops/transfer",
		},
		"golang.org/x/sys/unix": {
			"internal/base/filewatch", "internal/base/memory", "internal/bridge", "internal/server",
		},
		"golang.org/x/sys/windows":   {"internal/base/errno"},
		"golang.org/x/sync/errgroup": {"internal/access/users", "internal/ops/admin", "internal/ops/transfer"},
		"golang.org/x/sync/semaphore": {
			"internal/access/users", "internal/ops/admin", "internal/ops/api", "internal/ops/transfer", "internal/store/local",
		},
		// huma validates requests and generates the OpenAPI document, and has no dependencies.
		"github.com/danielgtaylor/huma/v2": {"internal/ops/api"},
		// gomponents renders and escapes HTML without reflection, and has no dependencies.
		"maragu.dev/gomponents": {"internal/ops/console"},
		// goldmark renders the manual as GitHub does, and has no dependencies.
		"github.com/yuin/goldmark": {"internal/ops/console"},
		// net/http validates headers only when it sends them, which is too late for a setting.
		"golang.org/x/net/http/httpguts": {"internal/consumer"},
		// A certificate lists international host names in Punycode.
		"golang.org/x/net/idna": {"internal/base/certs"},
		// Argon2id is not in the standard library.
		"golang.org/x/crypto": {"internal/access/auth"},
		// SCRAM messages are easy to parse incorrectly.
		"github.com/xdg-go/scram": {"internal/access/auth"},
		// These parse client tokens and the key sets of identity providers.
		"github.com/golang-jwt/jwt/v5": {"internal/access/auth"},
		"github.com/MicahParks/jwkset": {"internal/access/auth"},
		// These give pub and sub SOCKS5, and encrypted keys, which the standard library cannot
		// read.
		"golang.org/x/net/proxy":   {"internal/tools"},
		"github.com/youmark/pkcs8": {"internal/base/certs"},
		// text knows how many columns a character takes in a terminal, and decodes UTF-16 streams.
		"golang.org/x/text": {"internal/base/termtext", "internal/ops/transfer/userfile"},
		// term reads a password without echoing it.
		"golang.org/x/term": {"cmd/rocketmqtt"},
		// RocketMQ producers may compress bodies with zstd.
		"github.com/klauspost/compress/zstd": {"internal/protocol/remoting/message"},
		// Every node reads what the nodes send each other, so it is compressed and limited.
		"github.com/klauspost/compress/snappy": {"internal/ops/peers"},
		"golang.org/x/time/rate":               {"internal/ops/peers", "internal/session/renewal", "internal/store/rocketmq/registry"},
		// Each package keeps its own counters, so only the exporter needs the library.
		"github.com/prometheus/client_golang": {"internal/ops/metrics"},
	}
}

// forbidden returns the standard packages that each package must not import. The empty key applies
// to all packages.
func forbidden() map[string][]string {
	return map[string][]string{
		// net/http/pprof registers /debug/pprof on the default mux as a side effect of being
		// imported. flag and expvar have global state too.
		"":                          {"net/http/pprof", "expvar", "log", "flag", "math/rand", "io/ioutil"},
		"internal/protocol/mqtt":    {"net", "os", "time"},
		"internal/protocol/topic":   {"net", "os", "time"},
		"internal/access/acl":       {"net", "os", "time"},
		"internal/session/inflight": {"net", "os", "time"},
		"internal/session/router":   {"net", "os"},
		"internal/session":          {"net", "os"}, // sessions see only packets
		"internal/session/share":    {"net", "os"},
		"internal/session/cursor":   {"net", "os"},
		"internal/store":            {"net", "os"},
		"internal/access/auth":      {"net", "os"},
		// These codecs use net/netip for addresses.
		"internal/protocol/remoting/message": {"net", "os"},
		"internal/store/rocketmq/codec":      {"net", "os"},
	}
}

// file is one Go file that is not a test.
type file struct {
	name    string
	pkg     string // directory relative to the repository root
	imports []string
}

// sources reads the imports of all non-test Go files in the root, internal and cmd.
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
	if len(out) == 0 {
		t.Fatalf("no files found below %s", root)
	}
	return out
}

// Dependencies run in one direction.
func TestImportsBetweenGroups(t *testing.T) {
	for _, f := range sources(t) {
		for _, i := range f.imports {
			if p, ok := strings.CutPrefix(i+"/", module); ok {
				if rule := brokenRule(f.pkg, path.Clean(p)); rule != "" {
					t.Errorf("%s must not import %s: %s", f.name, i, rule)
				}
			}
		}
	}
}

func TestImportRulesFindViolations(t *testing.T) {
	for _, c := range [][3]string{
		{"protocol/listen", "session", "lower layers"},
		{"session", "ops/metrics", "lower layers"},
		{"store/local", "access/auth", "lower layers"},
		{"node", "store/storetest", "only tests"},
		{"node", "storefront", "belong to a group"},
		{"tools", "session", "any broker"},
		{"session/share", "store/local", "both stores"},
	} {
		if got := brokenRule("internal/"+c[0], "internal/"+c[1]); !strings.Contains(got, c[2]) {
			t.Errorf("%s imports %s: got %q, want %q", c[0], c[1], got, c[2])
		}
	}
}

// Each third-party module is confined to a few packages, so that it can be replaced. Imports of
// tests are not checked.
func TestImportsOfOthers(t *testing.T) {
	rules := importersOf()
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
			if !within(f.pkg, places...) {
				t.Errorf("%s: %s must not import %s; only %v may", f.name, f.pkg, i, places)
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

// A rule about a package that has been moved or renamed could never fail.
func TestForbiddenNamesPackagesThatExist(t *testing.T) {
	files := sources(t)
	for pkg := range forbidden() {
		if pkg != "" && !slices.ContainsFunc(files, func(f file) bool { return f.pkg == pkg }) {
			t.Errorf("there is no package %s", pkg)
		}
	}
}
