package node

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// storeTypeFile is the name of the file that records which store a data directory belongs to. The
// embedded store keeps messages and sessions in the directory. The RocketMQ store keeps only
// sessions there, and their positions refer to RocketMQ queues. Neither store can use the other's
// data.
const storeTypeFile = "store"

// claimDataDir records which store uses dir. It fails if dir already belongs to the other store.
func claimDataDir(dir, use string) error {
	path := filepath.Join(dir, storeTypeFile)
	text, err := os.ReadFile(path) //nolint:gosec // the operator chose the path
	switch was := strings.Trim(string(text), "\x00 \r\n"); {
	case was == use:
		return nil
	// An empty value means that the file is missing, or that a power loss truncated or zeroed it.
	case was != "":
		return fmt.Errorf("dataDir %s was created with store=%s and cannot be used with store=%s; use a separate directory for each store",
			dir, was, use)
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("dataDir: %w", err)
	}
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return fmt.Errorf("dataDir: %w", err)
	}
	if err := os.WriteFile(path, []byte(use+"\n"), 0o600); err != nil {
		return fmt.Errorf("dataDir: %w", err)
	}
	return nil
}
