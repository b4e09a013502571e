package bridge

import (
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/certtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestCAPathMayBeEmptyBesideCAFile(t *testing.T) {
	file, _ := certtest.Root(t, "CA").Files()
	empty := t.TempDir()
	_, err := (&TLS{CAFile: file, CAPath: empty}).Load("host")
	testutil.Must(t, err)
	if _, err := (&TLS{CAPath: empty}).Load("host"); err == nil {
		t.Error("a bridge without any CA is accepted")
	}
}
