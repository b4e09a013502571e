//go:build long

package rocketmq

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// The examples in examples/README.md work in both languages. The application receives messages from
// a device, sends messages to it, and responds to its requests.
func TestExamples(t *testing.T) {
	t.Parallel()
	c := rocketmqtest.Shared(t)
	n := node(t, c)
	t.Run("go", func(t *testing.T) {
		t.Parallel()
		examples(t, c, n, "gofleet", goExamples(t))
	})
	t.Run("java", func(t *testing.T) {
		t.Parallel()
		examples(t, c, n, "javafleet", javaExamples(t))
	})
}

// command returns the command that runs an example: receive, send or answer.
type command func(name string, args ...string) *exec.Cmd

func goExamples(t *testing.T) command {
	t.Helper()
	bin := t.TempDir()
	build := exec.CommandContext(t.Context(), "go", "build", "-o", bin, "./...")
	build.Dir = example(t, "go")
	mustRun(t, build)
	return func(name string, args ...string) *exec.Cmd {
		return exec.CommandContext(t.Context(), filepath.Join(bin, name), args...)
	}
}

// javaExamples runs the Java examples with the jars that were downloaded for the RocketMQ servers.
// The version of those jars must match pom.xml.
func javaExamples(t *testing.T) command {
	t.Helper()
	dir := example(t, "java")
	pom, err := os.ReadFile(filepath.Join(dir, "pom.xml"))
	testutil.Must(t, err)
	if !strings.Contains(string(pom), "<version>"+rocketmqtest.Default+"</version>") {
		t.Error("pom.xml names a different RocketMQ version than the test uses")
	}
	return func(name string, args ...string) *exec.Cmd {
		return java(t, filepath.Join(dir, "src", "main", "java", strings.ToUpper(name[:1])+name[1:]+".java"), args...)
	}
}

func java(t *testing.T, source string, args ...string) *exec.Cmd {
	t.Helper()
	cmd, err := rocketmqtest.Program(t.Context(), rocketmqtest.Default, source, t.TempDir(), args...)
	testutil.Must(t, err)
	return cmd
}

// Every kind of RocketMQ consumer receives a device's message, and the message can be looked up by
// its UNIQ_KEY.
func TestConsumers(t *testing.T) {
	// A broker without its timer wheel refuses POP requests.
	c := rocketmqtest.Start(t, rocketmqtest.Options{TimerWheel: true})
	const topic = "consumed"
	testutil.Must(t, mqtttest.ConnectAsync(t, node(t, c).TCP, topic, &mqtttest.Inbox{}).Publish(topic+"/7/temp", "21.5", 1))
	out := mustRun(t, java(t, "testdata/Consumers.java", c.Namesrv(), c.Broker(0).Addr, topic, "21.5"))
	for _, line := range []string{"pulled " + topic + "/7/temp\n", "popped " + topic + "/7/temp true\n", "found 21.5\n"} {
		if !strings.Contains(out, line) {
			t.Errorf("%q does not contain %q", out, line)
		}
	}
}

func example(t *testing.T, language string) string {
	t.Helper()
	root, err := broker.Root()
	testutil.Must(t, err)
	return filepath.Join(root, "examples", language)
}

func examples(t *testing.T, c *rocketmqtest.Cluster, n *broker.Broker, topic string, example command) {
	t.Helper()
	box := mqtttest.Inbox{}
	device := mqtttest.ConnectAsync(t, n.TCP, topic+"-device", &box)
	testutil.Must(t, device.Subscribe(1, topic+"/7/set", topic+"/7/answers"))
	testutil.Must(t, device.Publish(topic+"/7/temp", "21.5", 1)) // also creates the RocketMQ topic
	var older mqtttest.Inbox
	testutil.Must(t, mqtttest.ConnectAsync(t, n.TCP, topic+"-older", &older, mqtttest.V311).Subscribe(1, topic+"/7/set"))

	received := startProcess(t, example("receive", c.Namesrv(), topic))
	awaitOutput(t, received, topic+"/7/temp QoS 1: 21.5\n")
	// started only now, because two JVMs starting at once slow each other down
	startProcess(t, example("answer", c.Namesrv(), topic))

	mustRun(t, example("send", c.Namesrv(), topic+"/7/set", "on"))
	checkSent(t, &box, topic+"/7/set", "on")
	_, err := older.Await("on") // the payload would not match if the packet had MQTT 5 properties
	testutil.Must(t, err)

	checkAnswered(t, device, &box, topic, "text?", []byte("17"))
	checkAnswered(t, device, &box, topic, "bytes?", []byte{0, 1, 2, 0xFF})
	testutil.Must(t, device.Publish(topic+"/7/nothing", "", 1))
	awaitOutput(t, received, topic+"/7/ask QoS 1: text?\n")
	awaitOutput(t, received, topic+"/7/nothing QoS 1: \n")
}

func awaitOutput(t *testing.T, process *testutil.LogBuffer, what string) {
	t.Helper()
	testutil.Eventually(t, "the process prints "+what, func() bool { return strings.Contains(process.String(), what) }, process.String)
}

// checkSent checks that the device receives the message as send.go and Send.java document it.
func checkSent(t *testing.T, box *mqtttest.Inbox, topic, payload string) {
	t.Helper()
	p, err := box.AwaitPacket(payload)
	testutil.Must(t, err)
	if string(p.Topic) != topic || p.QoS != 1 || string(p.ContentType) != "text/plain" || !p.HasMessageExpiry ||
		p.MessageExpiry == 0 || p.MessageExpiry > 3600 {
		t.Errorf("%s arrived as %+v", payload, p)
	}
	if len(p.User) != 1 || string(p.User[0].Key) != "sender" || string(p.User[0].Value) != "application" {
		t.Errorf("%s arrived with user properties %q", payload, p.User)
	}
}

// checkAnswered makes the device send a request, and checks the response.
func checkAnswered(t *testing.T, device *mqtttest.Async, box *mqtttest.Inbox, topic, question string, correlation []byte) {
	t.Helper()
	testutil.Must(t, mqtttest.Wait(device.Send(&mqtt.Publish{
		QoS: 1, Topic: []byte(topic + "/7/ask"), Payload: []byte(question), ResponseTopic: []byte(topic + "/7/answers"),
		CorrelationData: correlation,
	}), "ask "+question))
	p, err := box.AwaitPacket("answer to " + question)
	testutil.Must(t, err)
	if string(p.Topic) != topic+"/7/answers" || !bytes.Equal(p.CorrelationData, correlation) || len(p.User) > 0 {
		t.Errorf("the response to %s arrived as %+v", question, p)
	}
}

// mustRun runs a process to completion and returns its output. It fails the test if the process
// fails.
func mustRun(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	cmd.SysProcAttr = broker.DieWithTest()
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %v\n%s", cmd.Args, err, out)
	}
	return string(out)
}

// startProcess starts a process that runs until the test ends.
func startProcess(t *testing.T, cmd *exec.Cmd) *testutil.LogBuffer {
	t.Helper()
	var out testutil.LogBuffer
	cmd.Stdout, cmd.Stderr = &out, t.Output()
	cmd.SysProcAttr = broker.DieWithTest()
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = testutil.Timeout
	testutil.Must(t, cmd.Start())
	t.Cleanup(func() { // the test's context is canceled by now
		awaitExit(t, cmd)
	})
	return &out
}

// awaitExit waits for a process that was sent SIGTERM. A Go example exits with status 0, and a JVM
// with 143.
func awaitExit(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	err := cmd.Wait()
	if code := cmd.ProcessState.ExitCode(); code != 0 && code != 128+int(syscall.SIGTERM) {
		t.Errorf("%v: %v", cmd.Args, err)
	}
}
