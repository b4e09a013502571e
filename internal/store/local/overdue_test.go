package local_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/crashfs"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func lastSegmentIsEmpty(t *testing.T, disk *crashfs.FS, s *local.Store) bool {
	names, err := disk.Mem().List("data/log")
	testutil.Must(t, err)
	var base int64
	_, err = fmt.Sscanf(slices.Max(names), "%d.log", &base)
	return err == nil && base == s.Next(0)
}

// A store whose files have disappeared stops acknowledging messages and reports why.
func TestDataDirectoryDisappears(t *testing.T) {
	remove := func(dir string) error { // rename first; Pebble may be adding files
		return errors.Join(os.Rename(dir, dir+".removed"), os.RemoveAll(dir+".removed"))
	}
	for name, damage := range map[string]func(dir string) error{
		"deleted":      remove,
		"log deleted":  func(dir string) error { return remove(filepath.Join(dir, "log")) },
		"view deleted": func(dir string) error { return remove(filepath.Join(dir, "view")) },
		"replaced by a copy": func(dir string) error {
			return errors.Join(os.Rename(dir, dir+".old"), os.CopyFS(dir, os.DirFS(dir+".old")))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := filepath.Join(t.TempDir(), "data")
			s, err := local.Open(local.Options{Dir: dir, DiskReserve: -1})
			testutil.Must(t, err)
			defer s.Close()
			testutil.Must(t, damage(dir))
			testutil.Eventually(t, "a publish is refused", func() bool {
				_, err = publish(s, &store.Message{Topic: "t", QoS: 1})
				return err != nil
			})
			if !errors.Is(err, store.ErrFailed) || !strings.Contains(err.Error(), "was deleted, moved or replaced") {
				t.Errorf("unexpected error: %v", err)
			}
		})
	}
}
