//go:build long

package crash

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// A delayed message outlives the segment that it was written to. It is in a backup and in an
// export, and a broker keeps it even if the setting is off.
func TestDelayedMessagesAreKept(t *testing.T) {
	b := broker.Start(t, broker.Options{Dir: shortDir(t), Set: []string{"segmentSize=2MB", "retentionBytes=8MB", "delayedPublish=true"}})
	c := mqtttest.Connect(t, b.TCP, mqtttest.Hello("publisher"))
	for i := range 3 {
		c.Publish("$delayed/86400/t", fmt.Sprint("message ", i), 1)
	}
	testutil.Eventually(t, "the first segment is deleted", func() bool {
		c.Publish("filler", strings.Repeat("x", 100<<10), 1)
		return oldestSegment(t, b.Dir()) > 0
	})
	files, restored, imported := t.TempDir(), shortDir(t), shortDir(t)
	archive, export := filepath.Join(files, "backup.tar"), filepath.Join(files, "export.jsonl")
	expectTool(t, 0, "backed up", nil, "backup", archive, "--data-dir", b.Dir())
	expectTool(t, 0, "restored", nil, "restore", archive, "--data-dir", restored)
	expectTool(t, 0, "", nil, "export", export, "--data-dir", restored)
	for range 2 { // the second import adds nothing
		expectTool(t, 0, "", nil, "import", export, "--data-dir", imported)
	}
	console := porttest.Addr(t)
	broker.Start(t, broker.Options{Dir: imported, Set: []string{broker.ConsoleAt(console)}})
	page := broker.MustCall(t, console, "GET", "/delayed?client=publisher", "")
	first, last := strings.Index(page, "message 0"), strings.Index(page, "message 2")
	if !strings.Contains(page, `"pending":3,`) || first < 0 || last < first {
		t.Errorf("the pending messages are %s", page)
	}
}
