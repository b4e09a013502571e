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
			t.Errorf("%+v is accepted", o)
			_ = c.Close()
		}
	}
}

// What a kill has left of a file that was being made does not keep a broker from starting; what has something in it stays.
func TestEmptyFilesOfQueues(t *testing.T) {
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
		t.Errorf("%v are left", left)
	}
}
