package kv

import (
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/base/errno"
)

// maxHeldFiles limits heldFiles. Beyond it, a refused removal fails the view like any other write.
const maxHeldFiles = 1000

// heldFiles lists the obsolete files of a view that could not be removed yet. On Windows, any open
// handle has that effect, such as that of a virus scanner. Pebble would not try again before the
// next Open. It never reuses a name, so a late removal is safe.
type heldFiles struct {
	mu    sync.Mutex
	paths []string
}

// remove removes a file now or later, and retries the earlier ones.
func (h *heldFiles) remove(fsys vfs.FS, path string) error {
	_, _ = h.retry(fsys) // RemoveHeldFiles reports the files that stay
	err := fsys.Remove(path)

	h.mu.Lock()
	defer h.mu.Unlock()
	if !errno.IsHeld(err) || len(h.paths) >= maxHeldFiles {
		return err
	}
	h.paths = append(h.paths, path)
	return nil
}

// retry returns the size of the files that are still held, and the error for one of them.
func (h *heldFiles) retry(fsys vfs.FS) (bytes int64, cause error) {
	h.mu.Lock()
	paths := slices.Clone(h.paths)
	h.mu.Unlock()

	for _, path := range paths {
		if err := fsys.Remove(path); errno.IsHeld(err) {
			cause = err
			if info, err := fsys.Stat(path); err == nil {
				bytes += info.Size()
			}
			continue
		}
		h.mu.Lock() // after any other error, the next Open removes the file
		h.paths = slices.DeleteFunc(h.paths, func(p string) bool { return p == path })
		h.mu.Unlock()
	}
	return bytes, cause
}

// RemoveHeldFiles tries again to remove the obsolete files that were in use. It returns the size of
// those that still are, and the error for one of them.
func (o *OpenOptions) RemoveHeldFiles() (bytes int64, cause error) { return o.held.retry(o.FS) }
