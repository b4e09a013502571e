//go:build long

package rocketmqtest

import (
	"os"
	"path/filepath"
	"sync"
	"testing"
)

// Concurrent calls to Fetch return the same, complete jar directory.
func TestFetch(t *testing.T) {
	Need(t, fastestVersion)
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	var wg sync.WaitGroup
	var libs [3]string
	for i := range libs {
		wg.Go(func() {
			lib, err := Fetch(t.Context(), fastestVersion)
			if err != nil {
				t.Error(err)
			}
			libs[i] = lib
		})
	}
	wg.Wait()
	for _, lib := range libs {
		if lib != libs[0] {
			t.Errorf("Fetch returned both %q and %q", libs[0], lib)
		}
	}
	for _, name := range []string{"broker", "namesrv", "tools"} {
		if _, err := os.Stat(filepath.Join(libs[0], "rocketmq-"+name+"-"+fastestVersion+".jar")); err != nil {
			t.Error(err)
		}
	}
	if partial, err := filepath.Glob(filepath.Join(filepath.Dir(filepath.Dir(libs[0])), partialPrefix+"*")); err != nil ||
		len(partial) > 0 {
		t.Errorf("partial downloads were left behind: %v %v", partial, err)
	}
	if _, err := Fetch(t.Context(), "4.9.8"); err == nil {
		t.Error("Fetch accepted an unknown version")
	}
}
