//go:build rocketmq || long

package rocketmq

import (
	"os"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/registry"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A node whose data directory is deleted fails with an error that names the cause.
func TestDataDirectoryDeleted(t *testing.T) {
	t.Parallel()
	c, dir := rocketmqtest.Shared(t), t.TempDir()+"/data"
	s, err := rocketmq.Open(rocketmq.Options{
		Client: admin(t, c), Dir: dir, Logger: testkit.Logger(), Prefix: registry.Prefix(c.SystemTopicPrefix()), MaxFirstTopics: 1,
	})
	testutil.Must(t, err)
	defer func() { _ = s.Close() }() // the store has failed, so Close returns an error
	testutil.Must(t, os.Rename(dir, dir+".removed"))
	testutil.Eventually(t, "the store fails", func() bool { return s.Err() != nil })
	if !strings.Contains(s.Err().Error(), "was deleted, moved or replaced") {
		t.Errorf("unexpected error: %v", s.Err())
	}
}
