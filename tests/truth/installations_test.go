package truth

import (
	"bytes"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// installation is a working directory in which a test runs the real binary.
type installation struct {
	t         *testing.T
	dir, addr string
	env       []string // reserved ports, which every command uses
	process   *os.Process
}

// installations lists the ways in which an installation can be broken. Each function breaks one,
// and expects the log or a command to name the cause.
func installations() map[string]func(*installation) {
	return map[string]func(*installation){
		"--conf forgotten":                   forgetConf,
		"started from another directory":     startElsewhere,
		"the data directory is deleted":      deleteDataDirectory,
		"a device uses the wrong port":       useWrongProtocol,
		"a topic with a trailing space":      misspell("fleet/7/set ", "fleet/7/set", "trailing space"),
		"a topic with a leading slash":       misspell("/fleet/7/set", "fleet/7/set", "leading slash"),
		"a filter with a trailing space":     misspell("fleet/7/set", "fleet/7/set ", "trailing space"),
		"a filter with a leading slash":      misspell("fleet/7/set", "/fleet/#", "leading slash"),
		"user sections without a login":      omitAuthentication,
		"a password turns the console off":   addPasswordFile,
		"every device has a wrong password":  useWrongPasswords,
		"the ACL file is broken":             breakACL,
		"the configuration is broken":        breakConfiguration,
		"the disk is full":                   fillDisk,
		"the name server's address is wrong": misconfigureNameServer,
	}
}

func TestInstallations(t *testing.T) {
	for name, breakIt := range installations() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			breakIt(newInstallation(t))
		})
	}
}

func newInstallation(t *testing.T) *installation {
	dir, err := os.MkdirTemp("", "truth") // t.TempDir is too long for the path of a socket
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, os.RemoveAll(dir)) })
	in := &installation{t: t, dir: dir, addr: porttest.Addr(t)}
	in.env = []string{
		"ROCKETMQTT_MQTT_PORT=" + port(in.addr), "ROCKETMQTT_MQTT_WS_PORT=off", "ROCKETMQTT_BIND_ADDRESS=127.0.0.1",
		"ROCKETMQTT_EXPORTER_PORT=" + port(porttest.Addr(t)), "ROCKETMQTT_LOCAL_ADDRESS=node-1", "ROCKETMQTT_DISK_RESERVE=1MB",
		"ROCKETMQTT_CONSOLE_PORT=off",
	}
	return in
}

func startElsewhere(in *installation) {
	in.serve()()
	in.dir = filepath.Dir(in.write("elsewhere/empty", ""))
	in.serve()
	in.logs(newStore)
	in.logs(filepath.Join("elsewhere", "data"))
}

const newStore = "creating a new, empty store"

func deleteDataDirectory(in *installation) {
	stop := in.serve()
	testutil.Must(in.t, os.Rename(filepath.Join(in.dir, "data"), filepath.Join(in.dir, "gone")))
	in.logs("put the directory back")
	stop()
	testutil.Must(in.t, os.RemoveAll(filepath.Join(in.dir, "data")))
	in.serve()
	in.logs(newStore)
}

// useWrongProtocol lets a device speak MQTT to the WebSocket port, so it is refused before CONNECT.
func useWrongProtocol(in *installation) {
	web := porttest.Addr(in.t)
	in.serve("--set", "mqttWsPort="+port(web))
	for range 10 {
		if _, _, err := mqtttest.Open(web, mqtttest.Hello("7")); err == nil {
			in.t.Fatal("the connection was accepted")
		}
	}
	in.says("10 connect attempts by a client at 127.0.0.1 were refused", "top")
}

func forgetConf(in *installation) {
	in.write("conf/connect.conf", "maxConn=500\n")
	in.serve()
	const cause = "conf/connect.conf is not used, because --conf was not given"
	in.logs(cause)
	in.says(cause, "doctor")
}

// misspell returns an installation whose QoS 0 publisher and subscriber disagree about a topic.
func misspell(topic, filter, difference string) func(*installation) {
	return func(in *installation) {
		in.serve()
		in.connect("7").Subscribe(filter, 0)
		in.connect("back-end").Publish(topic, "on", 0)
		in.says("the last message arrived", "explain", topic)
		in.says("only one of them has a "+difference, "explain", topic, "--client", "7")
		if !strings.Contains(filter, "#") {
			in.says("only one of them has a "+difference, "explain", filter)
			in.says("only one of them has a "+difference, "explain", "--client", "7")
		}
	}
}

func omitAuthentication(in *installation) {
	acl := []string{"--set", "aclFile=" + in.write("acl", "user alice\ntopic fleet/#\n")}
	in.serve(acl...)
	const cause = "never apply, because no listener that uses the file authenticates"
	in.logs(cause)
	in.says(cause, append([]string{"doctor"}, acl...)...)
	c := in.connect("7", login("open"))
	c.MustSend(c.Message("fleet/7/data", "21.5", 1))
	c.ExpectCode(mqtt.PUBACK, mqtt.NotAuthorized)
	if said := in.says("no user section of the ACL applies", "explain", "fleet/7/data"); strings.Contains(said, "rocketmqtt check") {
		in.t.Errorf("explain defers to a command that may use other settings:\n%s", said)
	}
}

func addPasswordFile(in *installation) {
	in.env = slices.DeleteFunc(in.env, func(v string) bool { return strings.HasPrefix(v, "ROCKETMQTT_CONSOLE_PORT=") })
	set := []string{"--set", "passwordFile=" + in.write("users", passwords(in.t))}
	in.serve(set...)
	in.logs(`msg="the console is off" node=node-1 reason="clients are restricted`)
	in.says("the console is off: clients are restricted", append([]string{"doctor"}, set...)...)
}

func useWrongPasswords(in *installation) {
	in.serve("--set", "passwordFile="+in.write("users", passwords(in.t)))
	ids := strings.Fields("a b c d e")
	for _, id := range ids {
		if _, _, err := mqtttest.Open(in.addr, mqtttest.Hello(id, login("wrong"))); err == nil {
			in.t.Fatal("the wrong password was accepted")
		}
	}
	in.says("5 connect attempts by 5 clients were refused", "top")
	in.says("the client was refused", "explain", "--client", "a")
	for _, id := range ids {
		in.connect(id, login("open"))
	}
	in.says(`"health":"well"`, "top", "--json")
}

func breakACL(in *installation) {
	in.serve("--set", "aclFile="+in.write("acl", "topic fleet/#\n"))
	in.write("acl", "topic fleet/#\nnot a rule\n")
	in.says("still in effect: acl:2", "top")
	in.says("[FileNotReloaded]", "doctor")
	in.write("acl", "topic fleet/#\n")
	in.says(`"health":"well"`, "top", "--json")
}

func breakConfiguration(in *installation) {
	in.write("etc/connect.conf", "maxConn=500\n")
	in.serve("--conf", "etc")
	for _, step := range [][2]string{
		{"maxConn=many", `"name":"ConfigurationNotReloaded"`},
		{"maxConn=600", `"name":"RestartRequired"`},
		{"maxConn=500", `"health":"well"`},
	} {
		in.write("etc/connect.conf", step[0]+"\n")
		testutil.Must(in.t, in.process.Signal(syscall.SIGHUP))
		in.says(step[1], "top", "--json")
	}
}

func fillDisk(in *installation) {
	in.serve("--set", "diskReserve=1048576GB")
	in.says("FAIL  the local broker is not ready: the disk is full", "doctor")
	in.says("the disk is full", "explain", "fleet/7/set")
}

func misconfigureNameServer(in *installation) {
	nobody := porttest.Addr(in.t)
	in.says("FAIL  name server "+nobody+" does not answer", "doctor", "--set", "NAMESRV_ADDR="+nobody)
}

func (in *installation) write(name, text string) string {
	return writeFile(in.t, filepath.Join(in.dir, name), text)
}

func (in *installation) command(args ...string) *exec.Cmd {
	binary, err := broker.Binary()
	testutil.Must(in.t, err)
	cmd := exec.CommandContext(in.t.Context(), binary, args...)
	cmd.Dir, cmd.Env, cmd.SysProcAttr = in.dir, in.env, broker.DieWithTest()
	return cmd
}

// serve starts a broker, and waits until it is ready. It returns a function that stops the broker.
func (in *installation) serve(args ...string) (stop func()) {
	log, err := os.Create(filepath.Join(in.dir, "log"))
	testutil.Must(in.t, err)
	defer log.Close()
	cmd := in.command(append([]string{"serve"}, args...)...)
	cmd.Stdout, cmd.Stderr = log, log
	testutil.Must(in.t, cmd.Start())
	in.process = cmd.Process
	stop = func() {
		_ = cmd.Process.Kill() // it may have exited already
		_ = cmd.Wait()
	}
	in.t.Cleanup(stop)
	in.logs("msg=ready")
	return stop
}

func (in *installation) connect(id string, options ...mqtttest.Option) *mqtttest.Client {
	return mqtttest.Connect(in.t, in.addr, mqtttest.Hello(id, options...))
}

// logs waits until the broker's log contains a text.
func (in *installation) logs(text string) {
	in.t.Helper()
	var log []byte
	testutil.Eventually(in.t, "the log says "+text, func() bool {
		log, _ = os.ReadFile(filepath.Join(in.dir, "log"))
		return bytes.Contains(log, []byte(text))
	}, func() string { return string(log) })
}

// says repeats a command until its output contains a text, and returns the output.
func (in *installation) says(text string, args ...string) string {
	in.t.Helper()
	var out []byte
	testutil.Eventually(in.t, strings.Join(args, " ")+" says "+text, func() bool {
		var err error
		out, err = in.command(args...).CombinedOutput()
		if err != nil && !errors.As(err, new(*exec.ExitError)) {
			in.t.Fatal(err)
		}
		return bytes.Contains(out, []byte(text))
	}, func() string { return string(out) })
	return string(out)
}

// Every log line has the fields of the logger, so a message must not use their names for its own.
func TestNoLogFieldAppearsTwice(t *testing.T) {
	root, err := broker.Root()
	testutil.Must(t, err)
	reused := regexp.MustCompile(`\.(?:Debug|Info|Warn|Error)\("[^"]*",(?:[^\n]|,\n)*?\s"(?:node|time|level|msg)",`)
	testutil.Must(t, filepath.WalkDir(filepath.Join(root, "internal"), func(path string, _ os.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		source, err := os.ReadFile(path)
		if call := reused.Find(source); call != nil {
			t.Errorf("%s: %s", path, call)
		}
		return err
	}))
}

func port(addr string) string { _, p, _ := net.SplitHostPort(addr); return p }

func login(password string) mqtttest.Option {
	return func(p *mqtt.Connect) {
		p.HasUsername, p.Username, p.HasPassword, p.Password = true, []byte("alice"), true, []byte(password)
	}
}

// passwords returns the text of a password file for the user alice, whose password is "open".
func passwords(t *testing.T) string {
	t.Helper()
	hash, err := auth.HashPassword("open", 1)
	testutil.Must(t, err)
	return "alice:" + hash + "\n"
}

func writeFile(t *testing.T, path, text string) string {
	t.Helper()
	testutil.Must(t, os.MkdirAll(filepath.Dir(path), 0o700))
	testutil.Must(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}
