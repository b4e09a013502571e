//go:build long

package e2e

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/certtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

const clientsPage = "docs/start/clients.md"

// Each program in docs/start/clients.md connects to the broker that init sets up, receives a
// message that was published while it was offline, and reconnects after a restart of the broker.
// The test changes only the address and the port.
func TestClientsOfTheManual(t *testing.T) {
	printed := findIn(t, clientsPage, "it prints `([^`]+)`")[0] + "\n"
	for language, prepare := range map[string]func(t *testing.T, code string) func() *exec.Cmd{
		"python": preparePython, "js": prepareJavaScript, "java": prepareJava, "go": prepareGo,
	} {
		t.Run(language, func(t *testing.T) {
			b := startInitializedBroker(t)
			newCommand := prepare(t, b.extractCode(t, "(?s)```"+language+"\n(.*?)```"))
			sendCommand := b.extractCode(t, codeBlock("command"))

			// The program reports its state after it has subscribed.
			b.subscribeToState(t, "-E")
			_, kill := b.startDevice(t, newCommand())
			if state := b.subscribeToState(t, "-C 1"); state != "ready\n" {
				t.Fatalf("the program published %q, want ready", state)
			}
			kill()
			testutil.Eventually(t, "an offline session", func() bool {
				return strings.Contains(b.runScript(t, "rocketmqtt clients list --conf conf --state offline"), "pump-7")
			})

			b.runScript(t, sendCommand)
			out, _ := b.startDevice(t, newCommand())
			testutil.Eventually(t, "the missed message", func() bool { return strings.Contains(out.String(), printed) }, out.String)

			// This payload differs, so that a redelivery of the first message cannot pass for it.
			b.Stop()
			b.Start()
			b.runScript(t, sendCommand+"-again")
			testutil.Eventually(t, "the second message", func() bool { return strings.Contains(out.String(), "-again\n") }, out.String)
		})
	}
}

func preparePython(t *testing.T, code string) func() *exec.Cmd {
	script := certtest.Write(t, t.TempDir(), "device.py", code)
	return func() *exec.Cmd { return python(t, script) }
}

func prepareJavaScript(t *testing.T, code string) func() *exec.Cmd {
	// An import statement ignores NODE_PATH, so the modules must be beside the script.
	dir, modules := t.TempDir(), filepath.Join(installed(t, "node", "package-lock.json"), "node_modules")
	testutil.Must(t, os.Symlink(modules, filepath.Join(dir, "node_modules")))
	script := certtest.Write(t, dir, "device.mjs", code)
	return func() *exec.Cmd { return node(t, script) }
}

func prepareJava(t *testing.T, code string) func() *exec.Cmd {
	artifactAndVersion := findIn(t, clientsPage, "`org.eclipse.paho:([^:]+):([^`]+)`")
	jar := filepath.Join(installed(t, "java", "jars.sha256"), strings.Join(artifactAndVersion, "-")+".jar")
	source := certtest.Write(t, t.TempDir(), "Device.java", code)
	return func() *exec.Cmd {
		return exec.CommandContext(t.Context(), program(t, "java"), "-XX:TieredStopAtLevel=1", "-cp", jar, source)
	}
}

// prepareGo builds the program with the version of Paho in this repository's go.mod.
func prepareGo(t *testing.T, code string) func() *exec.Cmd {
	dir := t.TempDir()
	binary := filepath.Join(dir, "device")
	build := exec.CommandContext(t.Context(), "go", "build", "-o", binary, certtest.Write(t, dir, "main.go", code))
	build.Stderr = t.Output()
	testutil.Must(t, build.Run())
	return func() *exec.Cmd { return exec.CommandContext(t.Context(), binary) }
}

// initializedBroker is a broker on loopback with the files of init and the enrolled device pump-7.
type initializedBroker struct {
	*broker.Broker
	workDir, tlsPort            string
	appPassword, devicePassword string
}

func startInitializedBroker(t *testing.T) *initializedBroker {
	t.Helper()
	b := &initializedBroker{workDir: t.TempDir(), tlsPort: porttest.Port(t)}
	var result struct{ Conf, DataDir, Password string }
	testutil.Must(t, json.Unmarshal([]byte(b.runScript(t, "rocketmqtt init --conf conf --data-dir data --json")), &result))
	b.appPassword = result.Password
	b.runScript(t, "cp conf/ca.crt .")

	b.Broker = broker.Start(t, broker.Options{
		Kind: broker.Rocketmqtt, Dir: result.DataDir, Flags: []string{"--conf", result.Conf},
		Set: []string{"bindAddress=127.0.0.1", "mqttTlsPort=" + b.tlsPort, "mqttWssPort=off", "mqttPort=off", "mqttWsPort=off"},
	})
	enrolled := b.runScript(t, "rocketmqtt users add pump-7 --conf conf")
	_, b.devicePassword, _ = strings.Cut(strings.TrimSpace(enrolled), "\t")
	return b
}

// extractCode returns the pattern's first submatch on the page, with the address of this broker.
func (b *initializedBroker) extractCode(t *testing.T, pattern string) string {
	t.Helper()
	code := findIn(t, clientsPage, pattern)[0]
	for onPage, actual := range map[string]string{"192.168.1.20": "127.0.0.1", "8883": b.tlsPort} {
		if !strings.Contains(code, onPage) {
			t.Fatalf("the example lacks %s, so it would connect elsewhere:\n%s", onPage, code)
		}
		code = strings.ReplaceAll(code, onPage, actual)
	}
	return code
}

// runScript runs a shell script that can use rocketmqtt and $PASSWORD, and returns its output.
func (b *initializedBroker) runScript(t *testing.T, script string) string {
	t.Helper()
	binary, err := broker.Binary()
	testutil.Must(t, err)
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", `rocketmqtt() { "$0" "$@"; }; `+script, binary)
	cmd.Dir, cmd.Stderr = b.workDir, t.Output()
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "PASSWORD=" + b.appPassword}
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

// subscribeToState returns the payloads that a persistent session of app receives from the device.
// The flag says when the subscriber exits.
func (b *initializedBroker) subscribeToState(t *testing.T, exitFlag string) string {
	t.Helper()
	return b.runScript(t, `rocketmqtt sub -h 127.0.0.1 -p `+b.tlsPort+` --cafile ca.crt -u app -P "$PASSWORD" `+
		`-i observer -c -t devices/pump-7/state -q 1 -W `+testutil.Timeout.String()+" "+exitFlag)
}

// startDevice runs a program as pump-7 until kill is called or the test ends.
func (b *initializedBroker) startDevice(t *testing.T, cmd *exec.Cmd) (out *testutil.LogBuffer, kill func()) {
	t.Helper()
	out = &testutil.LogBuffer{}
	cmd.Dir, cmd.Stdout, cmd.Stderr = b.workDir, out, t.Output()
	cmd.Env = append(cmd.Environ(), "MQTT_PASSWORD="+b.devicePassword)
	cmd.SysProcAttr = broker.DieWithTest()
	testutil.Must(t, cmd.Start())
	kill = sync.OnceFunc(func() {
		_ = cmd.Process.Kill() // it may have exited
		_ = cmd.Wait()         // it was killed
	})
	t.Cleanup(kill)
	return out, kill
}
