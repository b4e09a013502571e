//go:build long

package migrate_test

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// A standalone upgrade is one-way. Version 0.8 must refuse the directory without harming it, and
// must read an export of it.
func TestVersion08RefusesUpgradedDirectory(t *testing.T) {
	t.Parallel()
	current := standalone(t)
	old := current
	old.Program, old.NoRace = broker.Released(t, "4e0bdac2"), true
	b := broker.Start(t, old)
	widenAndLeave(t, b.TCP, "t")
	b.Stop()
	broker.Start(t, current).Stop()

	if out := broker.ExpectRefusal(t, old); !strings.Contains(out, "version") {
		t.Errorf("the refusal does not name its cause:\n%s", out)
	}

	old.Dir = t.TempDir()
	cmd := exec.CommandContext(t.Context(), old.Program, "import", export(t, current), "--data-dir", old.Dir)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, o := range []broker.Options{current, old} {
		c := resume(t, broker.Start(t, o).TCP, "site")
		for i := range 3 {
			c.ReceiveMessage("t/1", number(i), 1)
		}
	}
}
