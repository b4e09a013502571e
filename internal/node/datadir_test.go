package node

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

// A data directory can only be used by the store that created it.
func TestDataDirBelongsToOneStore(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	for range 2 {
		if err := claimDataDir(dir, config.StoreEmbedded); err != nil {
			t.Fatal(err)
		}
	}
	err := claimDataDir(dir, config.StoreRocketMQ)
	if err == nil || !strings.Contains(err.Error(), dir) || !strings.Contains(err.Error(), "store=embedded") {
		t.Errorf("claiming it for the other store returned %v", err)
	}
	if err := os.WriteFile(filepath.Join(dir, storeTypeFile), make([]byte, 9), 0o600); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := claimDataDir(dir, config.StoreEmbedded); err != nil {
			t.Errorf("after a power loss: %v", err)
		}
	}
}
