package filewatch

import (
	"bytes"
	"encoding/binary"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// notifier sets file.writer from inotify events. If inotify is not available, for example because
// the user has too many inotify instances, the writer state stays unknown.
type notifier struct {
	fd      int
	open    bool
	targets map[target][]*file
}

// target identifies the subject of an event: a watched file, or a name in a watched directory.
type target struct {
	watch int32
	name  string
}

// With IN_EXCL_UNLINK, a script that still writes to a replaced file does not make its replacement
// look incomplete.
const eventMask = unix.IN_MODIFY | unix.IN_CLOSE_WRITE | unix.IN_CREATE | unix.IN_MOVED_TO | unix.IN_EXCL_UNLINK

// watch replaces the set of watched files. It watches each file's directory, to observe a new file
// from the moment it is created. It also watches the file itself, because the directory gets no
// events for a file that is mounted into a container.
func (n *notifier) watch(files []*file) {
	if !n.open {
		fd, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
		if err != nil {
			return
		}
		n.fd, n.open = fd, true
	}
	old, kept := n.targets, map[int32]bool{}
	n.targets = map[target][]*file{}
	add := func(f *file, path, name string) {
		if wd, err := unix.InotifyAddWatch(n.fd, path, eventMask); err == nil {
			t := target{int32(wd), name}
			n.targets[t], kept[t.watch] = append(n.targets[t], f), true
		}
	}
	for _, f := range files {
		path, err := filepath.EvalSymlinks(f.path)
		if err != nil {
			path = f.path
		}
		add(f, filepath.Dir(path), filepath.Base(path))
		add(f, path, "")
	}
	for t := range old {
		if !kept[t.watch] {
			_, _ = unix.InotifyRmWatch(n.fd, uint32(t.watch)) // fails if the file is gone
		}
	}
}

// drain applies the queued events without waiting.
func (n *notifier) drain() {
	var buf [4096]byte
	// A busy file in the same directory must not keep this loop running forever.
	const maxReads = 1000
	for i := 0; n.open && i < maxReads; i++ {
		size, err := unix.Read(n.fd, buf[:])
		if err != nil {
			return
		}
		for b := buf[:size]; len(b) >= unix.SizeofInotifyEvent; {
			end := unix.SizeofInotifyEvent + int(binary.NativeEndian.Uint32(b[12:]))
			name := string(bytes.TrimRight(b[unix.SizeofInotifyEvent:end], "\x00"))
			n.apply(target{int32(binary.NativeEndian.Uint32(b)), name}, binary.NativeEndian.Uint32(b[4:]))
			b = b[end:]
		}
	}
}

func (n *notifier) apply(t target, mask uint32) {
	if mask&unix.IN_Q_OVERFLOW != 0 {
		for _, files := range n.targets {
			for _, f := range files {
				f.writer = unknown
			}
		}
	}
	for _, f := range n.targets[t] {
		f.events++
		switch {
		case mask&(unix.IN_CLOSE_WRITE|unix.IN_MOVED_TO) != 0:
			f.writer = closed
		case mask&unix.IN_MODIFY != 0:
			f.writer = writing
		case mask&unix.IN_CREATE != 0:
			// A link is complete when it is created, and no close event will follow.
			if info := stat(f.path); info != nil && info.Size() == 0 {
				f.writer = writing
			}
		}
	}
}

func (n *notifier) close() {
	if n.open {
		// the error is irrelevant, because nothing was written to the descriptor
		_ = unix.Close(n.fd)
		n.open = false
	}
}
