//go:build slow || long

package rocketmqtt_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/base/version"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// The example builds and runs in a separate module that has only this module's dependencies.
func TestFromAnotherModule(t *testing.T) {
	here, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for _, name := range []string{"go.mod", "go.sum", "example_test.go"} {
		b, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		if name == "go.mod" {
			const ours = "github.com/rocketmqtt/rocketmqtt"
			b = []byte(strings.Replace(string(b), "module "+ours, "module example.com/test",
				1) + "\nrequire " + ours + " v0.0.0\nreplace " + ours + " => " + here + "\n")
		}
		if err := os.WriteFile(filepath.Join(dir, name), b, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	testutil.Must(t, os.WriteFile(filepath.Join(dir, "version_test.go"), []byte(printVersion), 0o600))

	cmd := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-timeout=2m", "-v", ".")
	cmd.Dir = dir
	// Without cgo, the build shares the cache of "make test", even under the race detector.
	cmd.Env = append(os.Environ(), "GOWORK=off", "GOPROXY=off", "CGO_ENABLED=0")
	out, err := cmd.CombinedOutput()
	if err != nil || strings.Count(string(out), "--- PASS: Example") != 5 {
		t.Errorf("%v\n%s", err, out)
	}
	if want := "rocketmqtt version " + version.Source + "\n"; !strings.Contains(string(out), want) {
		t.Errorf("the embedded broker does not report %q:\n%s", want, out)
	}
}

// printVersion is a test for another module, which prints the version of its embedded broker.
const printVersion = `package rocketmqtt_test

import (
	"testing"

	mqtt "github.com/eclipse/paho.mqtt.golang"

	"github.com/rocketmqtt/rocketmqtt"
)

func TestVersion(t *testing.T) {
	broker, err := rocketmqtt.Start(t.Context(), rocketmqtt.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer broker.Close()
	client := mqtt.NewClient(mqtt.NewClientOptions().AddBroker("tcp://" + broker.Addr()))
	client.Connect().Wait()
	defer client.Disconnect(0)
	received := make(chan []byte, 1)
	client.Subscribe("$SYS/broker/version", 0, func(_ mqtt.Client, m mqtt.Message) { received <- m.Payload() })
	t.Logf("%s", <-received)
}
`
