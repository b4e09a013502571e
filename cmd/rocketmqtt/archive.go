package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/term"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fsutil"
	"github.com/rocketmqtt/rocketmqtt/internal/store/backup"
)

// archiveFile is the destination of a backup. A regular file gets its final name only when it is
// complete and durable.
type archiveFile struct {
	io.Writer
	file  *os.File // nil for standard output
	final string   // the name that commit gives to the file; empty for a pipe or a device
	// inPlace means that file is an existing file that cannot be replaced. It keeps its contents
	// until the first write.
	inPlace bool
}

func createArchiveFile(name string, stdout io.Writer) (*archiveFile, error) {
	if name == "-" {
		if isTerminalFile(stdout) {
			return nil, usageError("refusing to write an archive to a terminal; name a file or redirect the output")
		}
		return &archiveFile{Writer: stdout}, nil
	}
	if info, err := os.Stat(name); err == nil && !info.Mode().IsRegular() {
		f, err := os.OpenFile(name, os.O_WRONLY, 0) //nolint:gosec // the operator chose the path
		return &archiveFile{Writer: f, file: f}, err
	}
	if target, err := filepath.EvalSymlinks(name); err == nil {
		name = target
	}
	f, err := os.CreateTemp(filepath.Dir(name), "."+filepath.Base(name)+".partial-")
	if mustWriteInPlace(name, err) {
		f, err := os.OpenFile(name, os.O_WRONLY, 0) //nolint:gosec // the operator chose the path
		return &archiveFile{Writer: f, file: f, inPlace: true}, err
	}
	if err != nil {
		return nil, fmt.Errorf("create %s: %w", name, errors.Unwrap(err))
	}
	return &archiveFile{Writer: f, file: f, final: name}, nil
}

func (a *archiveFile) commit() error {
	switch {
	case a.file == nil:
		return nil
	case a.inPlace:
		return finishInPlace(a.file)
	case a.final == "":
		return a.file.Close()
	}
	if err := errors.Join(a.file.Sync(), a.file.Close()); err != nil {
		return err
	}
	if err := os.Rename(a.file.Name(), a.final); mustWriteInPlace(a.final, err) {
		return a.copyInPlace()
	} else if err != nil {
		return err
	}
	fsutil.TrySyncDir(filepath.Dir(a.final))
	return nil
}

func (a *archiveFile) copyInPlace() error {
	complete, err := os.Open(a.file.Name())
	if err != nil {
		return err
	}
	defer complete.Close() //nolint:errcheck // read-only
	return writeInPlace(a.final, complete)
}

// secretsNotice is printed for a backup or an export that contains users.
const secretsNotice = "the file holds secrets: it includes the users and their password hashes, so keep it private\n"

// makePrivate restricts a file that is overwritten in place, and would otherwise keep its mode. It
// ignores errors, because the file may belong to another user who has chosen that mode.
func (a *archiveFile) makePrivate() {
	const ownerOnly = 0o600
	if a.inPlace {
		_ = a.file.Chmod(ownerOnly)
	} else if a.final != "" { // commit may have to copy the contents
		_ = os.Chmod(a.final, ownerOnly)
	}
}

// discard removes the file unless it has been committed.
func (a *archiveFile) discard() {
	if a.file != nil {
		_ = a.file.Close()
	}
	if a.final != "" {
		_ = os.Remove(a.file.Name())
	}
}

func isTerminalFile(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// archiveMeter prints the progress through an archive: in place on a terminal, and otherwise as an
// occasional line.
type archiveMeter struct {
	w           io.Writer
	terminal    bool
	began, last time.Time
}

func newArchiveMeter(w io.Writer, quiet bool) *archiveMeter {
	if quiet {
		w = io.Discard
	}
	return &archiveMeter{w: w, terminal: isTerminalFile(w), began: time.Now()}
}

func (m *archiveMeter) follow(r *backup.Reader) {
	interval, layout := 5*time.Second, "%s of %s (%d%%)\n"
	if m.terminal {
		interval, layout = 200*time.Millisecond, "\r%s of %s (%d%%)\x1b[K"
	}
	r.Progress = func(done int64) {
		if now := time.Now(); now.Sub(m.last) >= interval {
			m.last = now
			total := max(r.Manifest.Bytes, done, 1)
			_, _ = fmt.Fprintf(m.w, layout, formatMegabytes(done), formatMegabytes(total), 100*done/total)
		}
	}
}

// clear erases the progress from a terminal.
func (m *archiveMeter) clear() {
	if m.terminal {
		_, _ = io.WriteString(m.w, "\r\x1b[K")
	}
}

// printSummary prints the summary of a successful command.
func (m *archiveMeter) printSummary(verb string, of *backup.Manifest) {
	_, _ = fmt.Fprintf(m.w, "%s %s in %v: %s and %s as of %s\n", verb, formatMegabytes(of.Bytes),
		time.Since(m.began).Round(time.Millisecond), countOf(of.Sessions, "session"), countOf(of.Retained, "retained message"),
		of.Created.Format(time.RFC3339))
	if of.Secrets != "" {
		_, _ = io.WriteString(m.w, secretsNotice)
	}
}

func formatMegabytes(n int64) string {
	if n < 1<<20 {
		return fmt.Sprintf("%.1f KB", float64(n)/(1<<10))
	}
	return fmt.Sprintf("%.1f MB", float64(n)/(1<<20))
}
