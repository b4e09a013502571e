package migrate_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

func TestExportAndImportApplyPermissions(t *testing.T) {
	startWith := func(rules string) (broker.Options, string) {
		file := filepath.Join(t.TempDir(), "acl")
		testutil.Must(t, os.WriteFile(file, []byte("topic write #\n"+rules), 0o600))
		o := standalone(t, "aclFile="+file)
		return o, broker.Start(t, o).TCP
	}
	from, addr := startWith("topic read t/a\ntopic read t/b\n")
	subscribeAndLeave(t, addr, "device", "t/#")
	pub := publisher(t, addr)
	for _, name := range []string{"t/a", "t/b", "t/c"} {
		pub.Publish(name, "old", 1)
	}
	to, addr := startWith("topic read t/b\ntopic read t/c\n")
	if r := importAll(t, to, export(t, from)); r.Pending != 2 {
		t.Errorf("%d messages were exported, want 2", r.Pending)
	}
	device := resume(t, addr, "device")
	device.ReceiveMessage("t/b", "old", 1)
	finish(device, publisher(t, addr), "t/b")
}
