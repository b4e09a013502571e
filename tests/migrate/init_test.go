//go:build long

package migrate_test

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// rollbackScript takes the flags of init, and the conf directory that they select.
const rollbackScript = `
conf=$PWD/$2
"$NEW" init $1
"$NEW" import "$EXPORT" --conf "$conf"
mkdir elsewhere
cd elsewhere

for command in serve check "import $EXPORT" "backup copy.tar"; do
	status=0
	timeout 30 "$OLD" $command --conf "$conf" || status=$?
	[ $status = 2 ]
	[ -z "$(ls -A)" ]
done
`

// Version 0.6 refuses the files of init, instead of starting with an empty store.
func TestRollbackAfterInit(t *testing.T) {
	old := broker.Released(t, "5fe25d37")
	current, err := broker.Binary()
	testutil.Must(t, err)
	export, err := filepath.Abs(samples06 + "export.jsonl")
	testutil.Must(t, err)

	for flags, conf := range map[string]string{"": "conf", "--conf mqtt": "mqtt"} {
		sh := exec.CommandContext(t.Context(), "sh", "-exc", rollbackScript, "sh", flags, conf)
		sh.Dir = t.TempDir()
		sh.Env = append(sh.Environ(), "OLD="+old, "NEW="+current, "EXPORT="+export, "SYSTEMD_UNIT_PATH="+sh.Dir,
			"ROCKETMQTT_BIND_ADDRESS=127.0.0.1", "ROCKETMQTT_CONSOLE_PORT=off")
		out, err := sh.CombinedOutput()
		if err != nil {
			t.Errorf("init %s: %v\n%s", flags, err, out)
		}
	}
}
