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

// Servers started after Archive use the archives that it created.
func TestArchive(t *testing.T) {
	Need(t, fastestVersion)
	java, err := Java()
	testutil.Must(t, err)
	if err := exec.CommandContext(t.Context(), java, "-XX:ArchiveClassesAtExit="+filepath.Join(t.TempDir(), "a.jsa"),
		"-version").Run(); err != nil {
		t.Fatal("this JDK cannot create class archives; install JDK 13 or later:", err)
	}
	testutil.Must(t, Archive(t.Context(), fastestVersion))
	c := Start(t, Options{Version: fastestVersion})
	for _, s := range []*Server{c.NameServer(), c.Broker(0).Server} {
		maps, err := os.ReadFile(fmt.Sprintf("/proc/%d/maps", s.PID()))
		testutil.Must(t, err)
		if !strings.Contains(string(maps), s.archiveName()) {
			t.Errorf("%s does not use its archive", s.Name)
		}
	}
}
