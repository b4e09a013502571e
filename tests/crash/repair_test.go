//go:build slow || long

package crash

import (
	"bytes"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// sleepers maps the clients of startGateway to their filters.
var sleepers = map[string]string{"sleeper": "alarm", "member": "$share/g/alarm"}

// startGateway starts a broker with two bans, a retained message, and three pending messages.
func startGateway(t *testing.T) (b *broker.Broker, console string) {
	t.Helper()
	console = porttest.Addr(t)
	b = broker.Start(t, broker.Options{
		Dir: shortDir(t), AllowErrors: true, Set: []string{broker.ConsoleAt(console), "segmentSize=2MB", "diskReserve=8MB"},
	})
	for id, filter := range sleepers {
		c := mqtttest.Connect(t, b.TCP, mqtttest.Hello(id, mqtttest.Persistent))
		c.Subscribe(filter, 1)
		c.Disconnect()
	}
	c := mqtttest.Connect(t, b.TCP, mqtttest.Hello("hub"))
	for _, payload := range []string{"before", "victim", "after"} {
		c.Publish("alarm", payload, 1)
	}
	c.PublishRetained("lamp", "on", 1)
	for _, id := range []string{"eve", "mallory"} {
		broker.MustCall(t, console, http.MethodPost, "/bans", fmt.Sprintf(`{"kind":"client","value":%q}`, id))
	}
	return b, console
}

func editFile(t *testing.T, path string, edit func([]byte) []byte) {
	t.Helper()
	content, err := os.ReadFile(path)
	testutil.Must(t, err)
	content = edit(content)
	if content == nil {
		testutil.Must(t, os.Remove(path))
		return
	}
	testutil.Must(t, os.WriteFile(path, content, 0o600))
}

func zeroText(text string) func([]byte) []byte {
	return func(b []byte) []byte { return bytes.Replace(b, []byte(text), make([]byte, len(text)), 1) }
}

func expectAlarms(t *testing.T, addr string, payloads ...string) {
	t.Helper()
	for id := range sleepers {
		c := mqtttest.Connect(t, addr, mqtttest.Hello(id, mqtttest.Persistent))
		for _, payload := range payloads {
			c.ReceiveMessage("alarm", payload, 1)
		}
		c.Disconnect()
	}
	expectRetained(t, addr, "lamp", "on")
}

func expectDamageProblem(t *testing.T, console string) {
	t.Helper()
	if text := broker.MustCall(t, console, http.MethodGet, "/overview", ""); !strings.Contains(text, "DataDamaged") ||
		!strings.Contains(text, "sleeper") || !strings.Contains(text, "$share/g/alarm") {
		t.Errorf("the overview is %s", text)
	}
}

const firstSegment = "log/00000000000000000000.log"

func TestRepair(t *testing.T) {
	for _, remedy := range []broker.Options{{Flags: []string{"--repair"}}, {Set: []string{"autoRepair=true"}}} {
		b, console := startGateway(t)
		b.Kill()
		editFile(t, filepath.Join(b.Dir(), firstSegment), zeroText("victim"))
		editFile(t, filepath.Join(b.Dir(), "bans.jsonl"), zeroText("}\n"))
		if log := broker.ExpectRefusal(t, broker.Options{Dir: b.Dir()}); !strings.Contains(log, append(remedy.Flags, remedy.Set...)[0]) {
			t.Errorf("the refusal does not name the remedy:\n%s", log)
		}
		for _, command := range []string{"export", "backup"} {
			expectTool(t, 1, "serve --repair", nil, command, "-", "--data-dir", b.Dir())
		}
		remedy.Dir, remedy.AllowErrors = b.Dir(), true
		broker.Start(t, remedy).Kill()
		if out := expectTool(t, 0, "", nil, "export", "-", "--data-dir", b.Dir()); bytes.Count(out, []byte(`{"pending"`)) != 4 ||
			!bytes.Contains(out, []byte("damaged")) {
			t.Errorf("the export is:\n%s", out)
		}
		archive := expectTool(t, 0, "backed up", nil, "backup", "-", "--data-dir", b.Dir())
		expectTool(t, 0, "restored", archive, "restore", "-", "--data-dir", t.TempDir())
		b.Start()
		expectDamageProblem(t, console)
		expectAlarms(t, b.TCP, "before", "after")
		if bans := broker.MustCall(t, console, http.MethodGet, "/bans", ""); !strings.Contains(bans, "mallory") {
			t.Errorf("the bans are %s", bans)
		}
	}
}

func TestReadersGetPastDamage(t *testing.T) {
	b, console := startGateway(t)
	c := mqtttest.Connect(t, b.TCP, mqtttest.Hello("camera"))
	for range 140 { // startup does not read the older segment
		c.Publish("picture", strings.Repeat("x", 20_000), 1)
	}
	b.Stop()
	editFile(t, filepath.Join(b.Dir(), firstSegment), zeroText("victim"))
	b.Start()
	expectAlarms(t, b.TCP, "before", "after")
	expectDamageProblem(t, console)
}

// TestDamageToEachFile in store/local covers the log and the view. Damage to whatever else a broker
// keeps in its directory costs no message.
func TestDamageToOtherFiles(t *testing.T) {
	for name, damage := range map[string]func([]byte) []byte{
		"zeroed":    func(b []byte) []byte { clear(b[:len(b)/2]); return b },
		"flipped":   func(b []byte) []byte { b = append(b, 0); b[0] ^= 4; return b[:len(b)-1] },
		"truncated": func(b []byte) []byte { return b[:len(b)/2] },
		"deleted":   func([]byte) []byte { return nil },
	} {
		t.Run(name, func(t *testing.T) {
			b, _ := startGateway(t)
			b.Kill()
			editFile(t, filepath.Join(b.Dir(), firstSegment), zeroText("victim"))
			repair := broker.Options{Dir: b.Dir(), AllowErrors: true, Flags: []string{"--repair"}}
			broker.Start(t, repair).Stop() // adds the report
			testutil.Must(t, filepath.WalkDir(b.Dir(), func(path string, e fs.DirEntry, err error) error {
				if err == nil && (e.Name() == "log" || e.Name() == "view") {
					return fs.SkipDir
				}
				if err == nil && e.Type().IsRegular() {
					editFile(t, path, damage)
				}
				return err
			}))
			if name != "deleted" { // the witness of the bans is deleted too
				if log := broker.ExpectRefusal(t, broker.Options{Dir: b.Dir()}); !strings.Contains(log, "serve --repair") {
					t.Fatal(log)
				}
				broker.Start(t, repair).Stop()
			}
			b.Start()
			expectAlarms(t, b.TCP, "before", "after")
		})
	}
}
