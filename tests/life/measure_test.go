//go:build linux && long

package life

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"

	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// measure takes the sample at the end of a lifetime.
func (w *world) measure() sample {
	s := sample{}
	s.measureHeap()
	s.add(goroutines, "all nodes", int64(runtime.NumGoroutine()))
	files, err := os.ReadDir("/proc/self/fd")
	testutil.Must(w.t, err)
	s.add(openFiles, "all nodes", int64(len(files)))
	w.expire(s)
	for _, site := range w.sites {
		site.measureCopy(s)
	}
	w.sites[1].measureStartup(s, "new node", w.t.TempDir())
	return s
}

var fileNumber = regexp.MustCompile(`[0-9a-f]*[0-9][0-9a-f]*`)

// measureCopy examines a copy of a data directory, which looks like the directory after kill -9.
// The node itself is never restarted, because that would hide its leaks.
func (s *site) measureCopy(into sample) {
	t, dir := s.w.t, s.w.t.TempDir()
	var sizes map[string]int64
	testutil.Eventually(t, "no file changes during the copy", func() bool {
		testutil.Must(t, os.RemoveAll(dir))
		sizes = fileSizes(s.nodes[0].dir)
		for name := range sizes {
			testutil.Must(t, os.MkdirAll(filepath.Dir(dir+name), 0o700))
			if vfs.Copy(vfs.Default, s.nodes[0].dir+name, dir+name) != nil {
				return false
			}
		}
		return maps.Equal(sizes, fileSizes(s.nodes[0].dir))
	})
	for name, size := range sizes {
		into.add(diskBytes, s.name+fileNumber.ReplaceAllString(name, "N"), size)
		if view, _, found := strings.Cut(name, "/marker.format-version"); found {
			testutil.Must(t, into.countKeys(s.name+view, dir+view))
		}
	}
	s.measureStartup(into, s.name, dir)
}

// fileSizes returns the sizes of the regular files, by the part of their path that follows dir.
func fileSizes(dir string) map[string]int64 {
	sizes := map[string]int64{}
	_ = filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err == nil && info.Mode().IsRegular() { // otherwise it was just deleted
			sizes[path[len(dir):]] = info.Size()
		}
		return nil
	})
	return sizes
}

// countKeys records the number and the size of a view's entries, by the first byte of their keys.
func (s sample) countKeys(name, dir string) error {
	return kv.Inspect(vfs.Default, dir, func(db pebble.Reader) error {
		it, err := db.NewIter(nil)
		if err != nil {
			return err
		}
		for it.First(); it.Valid(); it.Next() {
			prefix := fmt.Sprintf("%s %q", name, it.Key()[0])
			s.add(viewKeys, prefix, 1)
			s.add(viewBytes, prefix, int64(len(it.Key())+len(it.Value())))
		}
		return it.Close()
	})
}

// measureStartup starts and stops another node of the site in dir, and then deletes dir.
func (s *site) measureStartup(into sample, name, dir string) {
	p := &process{w: s.w, dir: dir, settings: s.nodes[0].settings, mqttPort: "0", fleetPort: "0", apiPort: "0"}
	// The profile would make startup many times slower.
	defer func(rate int) { runtime.MemProfileRate = rate }(runtime.MemProfileRate)
	runtime.MemProfileRate = 0
	read, began := s.w.bytesRead(), s.w.realTime()
	p.start()
	into.add(startupMillis, name, (s.w.realTime() - began).Milliseconds())
	into.add(startupBytes, name, s.w.bytesRead()-read+p.received.Load())
	p.stop()
	testutil.Must(s.w.t, os.RemoveAll(dir))
}

// bytesRead returns how much the test process has read from files and sockets.
func (w *world) bytesRead() (n int64) {
	text, err := os.ReadFile("/proc/self/io")
	testutil.Must(w.t, err)
	_, err = fmt.Sscanf(string(text), "rchar: %d", &n)
	testutil.Must(w.t, err)
	return n
}

// realTime bypasses the fake clock.
func (w *world) realTime() time.Duration {
	var now unix.Timespec
	testutil.Must(w.t, unix.ClockGettime(unix.CLOCK_MONOTONIC, &now))
	return time.Duration(now.Nano())
}
