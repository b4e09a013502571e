//go:build long

package rocketmqtest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Servers that start after Archive use what it made.
func TestArchive(t *testing.T) {
	Need(t, quick)
	java, err := Java()
	testutil.Must(t, err)
	if err := exec.CommandContext(t.Context(), java, "-XX:ArchiveClassesAtExit="+filepath.Join(t.TempDir(), "a.jsa"), "-version").Run(); err != nil {
		t.Log("this JDK makes no archives:", err)
		return
	}
	testutil.Must(t, Archive(t.Context(), quick))
	c := Start(t, Options{Version: quick})
	for _, s := range []*Server{c.NameServer(), c.Broker(0).Server} {
		maps, err := os.ReadFile(fmt.Sprintf("/proc/%d/maps", s.PID()))
		testutil.Must(t, err)
		if !strings.Contains(string(maps), s.archiveName()) {
			t.Errorf("%s does not use its archive", s.Name)
		}
	}
}
