package node

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fsutil"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// dataDirConfigs returns a standalone and a RocketMQ configuration for dir, and the warnings about
// the latter.
func dataDirConfigs(t *testing.T, dir string) (standalone, clustered *config.Config, warnings string) {
	t.Helper()
	standalone, _, err := LoadConfig(config.Options{DataDir: dir})
	testutil.Must(t, err)
	clustered, report, err := LoadConfig(config.Options{DataDir: dir, Set: []string{"NAMESRV_ADDR=127.0.0.1:9876"}})
	testutil.Must(t, err)
	return standalone, clustered, strings.Join(report.Warnings, "\n")
}

// A node on RocketMQ leaves a standalone store alone, even if a power loss has zeroed the file that
// names the store.
func TestStandaloneThenRocketMQ(t *testing.T) {
	t.Chdir(t.TempDir())
	standalone, clustered, _ := dataDirConfigs(t, "data")
	var text strings.Builder
	log := slog.New(slog.NewTextHandler(&text, nil))
	_, err := openDataDir(standalone, log)
	testutil.Must(t, err)
	s, err := local.Open(local.Options{Dir: "data", DiskReserve: -1})
	testutil.Must(t, err)
	if _, err := openDataDir(clustered, log); !errors.Is(err, local.ErrInUse) {
		t.Errorf("a second node on the directory got %v", err)
	}
	testutil.Must(t, s.Close())
	for range 2 {
		d, err := openDataDir(clustered, log)
		testutil.Must(t, errors.Join(err, d.close()))
		if d.views != filepath.Join("data", "rocketmq") {
			t.Errorf("the views are in %s", d.views)
		}
		_, err = openDataDir(standalone, log)
		testutil.Must(t, errors.Join(err, os.WriteFile(filepath.Join("data", storeTypeFile), make([]byte, 9), 0o600)))
	}
	if got := text.String(); strings.Count(got, "creating a new, empty store") != 1 || !strings.Contains(got, fsutil.Abs("data")) {
		t.Errorf("the log does not name the new store once:\n%s", got)
	}
	testutil.Must(t, os.WriteFile(filepath.Join("data", "mosquitto.db"), nil, 0o600))
	_, _, warnings := dataDirConfigs(t, "data")
	for _, want := range []string{"holds a standalone store", "rocketmqtt import " + fsutil.Abs("data/mosquitto.db")} {
		if !strings.Contains(warnings, want) {
			t.Errorf("the warnings lack %q:\n%s", want, warnings)
		}
	}
}

func TestRocketMQThenStandalone(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	standalone, clustered, _ := dataDirConfigs(t, dir)
	log := slog.New(slog.DiscardHandler)
	d, err := openDataDir(clustered, log)
	testutil.Must(t, errors.Join(err, d.close()))
	if d.views != dir {
		t.Errorf("the views are in %s", d.views)
	}
	_, err = openDataDir(standalone, log)
	if checked := CheckDataDir(standalone); err == nil || checked == nil || err.Error() != checked.Error() ||
		!strings.Contains(err.Error(), dir) || !strings.Contains(err.Error(), "NAMESRV_ADDR") {
		t.Errorf("serve says %v, and check says %v", err, checked)
	}
}
