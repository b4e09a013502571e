//go:build mosquitto || long

package mosquittoconf

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// advice is a message about a mosquitto.conf, and what its reader does. Afterwards, the file must
// load without any warning. All texts may have the variables of the package's documentation.
type advice struct {
	conf    string // the lines, separated by |
	args    []string
	prepare func(*run) // runs before the first check
	says    string     // part of the message, up to the end of its advice

	edit   []string                    // pairs of old and new text of conf
	follow func(r *run, output string) // does the rest, such as running a printed command
	then   func(*run)                  // checks the promise on the running broker

	remains []string // warnings about a risk of what the reader has asked for
}

func TestAdviceWorks(t *testing.T) {
	certs := newCertificates(t)
	for _, a := range allAdvice() {
		t.Run(a.says, func(t *testing.T) {
			t.Parallel()
			r, conf, output := a.provoke(t, certs)
			for i := 0; i < len(a.edit); i += 2 {
				old := r.expand(a.edit[i])
				if !strings.Contains(conf, old) {
					t.Fatalf("%q is not in %q", old, conf)
				}
				conf = strings.Replace(conf, old, r.expand(a.edit[i+1]), 1)
			}
			r.writeConf(conf)
			if a.follow != nil {
				a.follow(r, output)
			}
			r.checkWarnings(a.remains)
			if a.then != nil {
				inUse := conf + strings.Join(r.command, " ")
				maps.DeleteFunc(r.ports, func(_, port string) bool { return !strings.Contains(inUse, port) })
				r.start()
				defer r.stop()
				a.then(r)
			}
		})
	}
}

// provoke writes the file, and returns its text and what check says about it.
func (a advice) provoke(t *testing.T, certs *certificates) (r *run, conf, output string) {
	t.Helper()
	program, err := broker.Binary()
	testutil.Must(t, err)
	r = newRun(t, certs)
	r.installShared()
	testutil.Must(t, os.Symlink(program, filepath.Join(r.dir, "rocketmqtt")))
	r.command = []string{program, "-c", "mosquitto.conf"}
	for _, arg := range a.args {
		r.command = append(r.command, r.expand(arg))
	}
	conf = r.expand(a.conf)
	r.writeConf(conf)
	if a.prepare != nil {
		a.prepare(r)
	}

	cmd := exec.CommandContext(t.Context(), program, append([]string{"check"}, r.command[1:]...)...)
	cmd.Dir, cmd.Env = r.dir, []string{}
	out, _ := cmd.CombinedOutput() // the message may be an error
	if !strings.Contains(string(out), r.expand(a.says)) {
		t.Fatalf("check does not say %q:\n%s", a.says, out)
	}
	return r, conf, string(out)
}

// Every sentence in the translation's source must be printed for some row of allAdvice, so that a
// new piece of advice cannot go untested.
func TestEveryMessageHasAdviceRow(t *testing.T) {
	exempt := []string{
		"has no effect; remove the line", // no known file causes this
		"set remote_clientid, because the host name is unknown",
		"too many problems; is this a mosquitto.conf?",
		"Configuration file is OK.",
		"needs a configuration: add -c FILE",          // TestAdviceWorks runs that command
		"name the directory that contains this file,", // TestCheckMosquittoConf
	}
	certs, printed := newCertificates(t), ""
	for _, a := range allAdvice() {
		_, _, output := a.provoke(t, certs)
		printed += output
	}
	files, err := filepath.Glob("../../internal/config/mosquitto/*.go")
	testutil.Must(t, err)
	for _, file := range append(files, "../../internal/config/exclusion.go", "../../cmd/rocketmqtt/mosquitto.go") {
		for _, phrase := range phrasesIn(t, file) {
			isExempt := slices.ContainsFunc(exempt, func(s string) bool { return strings.Contains(phrase, s) })
			if !isExempt && !strings.Contains(printed, phrase) {
				t.Errorf("%s: no row prints %q", file, phrase)
			}
		}
	}
}

// phrasesIn returns the parts of a file's string literals that have at least three words.
func phrasesIn(t *testing.T, path string) (phrases []string) {
	t.Helper()
	if strings.HasSuffix(path, "_test.go") {
		return nil
	}
	file, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
	testutil.Must(t, err)
	verb := regexp.MustCompile(`%[a-z]`)
	var visit func(ast.Node) bool
	visit = func(node ast.Node) bool {
		switch n := node.(type) {
		case *ast.Field: // its tag is help for a flag
			return false
		case *ast.CallExpr:
			switch name, _ := n.Fun.(*ast.Ident); {
			case name == nil:
			case name.Name == "ignore" || name.Name == "reject":
				ast.Inspect(n.Args[2], visit)
				return false
			case name.Name == "direct" || name.Name == "combined" || name.Name == "structural":
				return false // their notes are for the manual
			}
		case *ast.BasicLit:
			text, _ := strconv.Unquote(n.Value) // a number has no phrases
			for _, part := range verb.Split(text, -1) {
				if len(strings.Fields(part)) >= 3 {
					phrases = append(phrases, strings.TrimSpace(part))
				}
			}
		}
		return true
	}
	ast.Inspect(file, visit)
	return phrases
}

func (r *run) writeConf(conf string) {
	r.write("mosquitto.conf", []byte(strings.ReplaceAll(conf, "|", "\n")+"\nuser root\n"))
}

// shell runs a command as a user would, and returns its output.
func (r *run) shell(command string) string {
	r.t.Helper()
	cmd := exec.CommandContext(r.t.Context(), "/bin/sh", "-c", command)
	cmd.Dir, cmd.Env = r.dir, []string{"PATH=" + r.dir, "TMPDIR=" + r.dir}
	out, err := cmd.CombinedOutput()
	if err != nil {
		r.t.Fatalf("%s: %v\n%s", command, err, out)
	}
	return string(out)
}

// find returns the first group of a pattern in a message.
func (r *run) find(pattern, output string) string {
	r.t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(output)
	if match == nil {
		r.t.Fatalf("%s does not match:\n%s", pattern, output)
	}
	return match[1]
}

// addFlags adds flags to the broker's command line, as a shell would split them.
func (r *run) addFlags(flags string) {
	r.command = append(r.command, strings.Fields(r.shell(`printf '%s\n' `+flags))...)
}

// expectMessages checks the first messages that a client receives.
func (c *client) expectMessages(want ...string) {
	c.r.t.Helper()
	c.await(len(want))
	if !slices.Equal(c.messages, want) {
		c.r.t.Errorf("%s got %q, want %q", c.name, c.messages, want)
	}
}

// expectAdmitted checks that exactly the named personas may connect to a listener.
func (r *run) expectAdmitted(listener string, names ...string) {
	r.t.Helper()
	var got []string
	for _, p := range personas(listener) {
		if c := r.connect(listener, p, clientID(listener, p)); c != nil {
			got = append(got, p.name)
			c.leave()
		}
	}
	if !slices.Equal(got, names) {
		r.t.Errorf("%s admits %q, want %q", listener, got, names)
	}
}

// expectPublish checks whether a client may publish to a topic.
func (r *run) expectPublish(listener string, p persona, topic string, want bool) {
	r.t.Helper()
	c := r.connect(listener, p, "publisher-"+p.user)
	if c == nil {
		r.t.Fatalf("%s does not admit %q", listener, p.user)
	}
	defer c.leave()
	ack := c.call(&mqtt.Publish{Topic: []byte(topic), QoS: 1, PacketID: 1}).(*mqtt.Ack)
	if allowed := ack.Code < 0x80; allowed != want {
		r.t.Errorf("on %s, %q publishes to %s with the result %v", listener, p.user, topic, ack.Code)
	}
}
