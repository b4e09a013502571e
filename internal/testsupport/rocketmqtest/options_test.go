package rocketmqtest

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestOptions(t *testing.T) {
	for _, o := range []Options{
		{Version: "4.9.8"},
		{Brokers: maxBrokers + 1},
		{Brokers: -1},
		{BrokerConf: map[string]string{"listenPort": "10911"}},
	} {
		if c, err := Launch(o); err == nil {
			t.Errorf("invalid options %+v were accepted", o)
			_ = c.Close()
		}
	}
}

// removeEmpty deletes the empty files that a kill can leave behind, which would prevent a broker
// from starting, and keeps the other files.
func TestRemoveEmpty(t *testing.T) {
	dir := t.TempDir()
	testutil.Must(t, removeEmpty(filepath.Join(dir, "not there")))
	for name, size := range map[string]int{"empty": 0, "full": 1} {
		testutil.Must(t, os.MkdirAll(filepath.Join(dir, "topic", "0"), 0o700))
		testutil.Must(t, os.WriteFile(filepath.Join(dir, "topic", "0", name), make([]byte, size), 0o600))
	}
	testutil.Must(t, removeEmpty(dir))
	left, err := filepath.Glob(filepath.Join(dir, "*", "*", "*"))
	testutil.Must(t, err)
	if len(left) != 1 || filepath.Base(left[0]) != "full" {
		t.Errorf("remaining files are %v, want only the non-empty file", left)
	}
}
