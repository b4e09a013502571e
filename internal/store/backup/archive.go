// Package backup writes, verifies and restores archives of a standalone broker's data directory.
//
// An archive is a tar file that holds only regular files, in this order:
//
//	rocketmqtt-backup.json   the Manifest
//	data/...                 the files of the data directory
//	SHA256SUMS               the checksums of all earlier members, in the format of sha256sum
//
// The checksums come last, so that an archive can be written to a pipe in one pass.
package backup

import (
	"io/fs"
	"path/filepath"
	"strings"
	"time"
	"unicode"

	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
)

const (
	format       = 1 // changes only if earlier versions can no longer restore an archive
	manifestName = "rocketmqtt-backup.json"
	dataPrefix   = "data/"
	sumsName     = "SHA256SUMS"

	maxManifestBytes = 1 << 20
	// maxSumsBytes limits the number of members, because their checksums are kept in memory. It
	// allows about 650,000 segments.
	maxSumsBytes = 64 << 20
	maxNameBytes = 1024
	// maxGrowth is how far the data files may exceed Manifest.Bytes. The users and the operator's
	// own files can grow while a backup is reading them.
	maxGrowth = 256 << 20
)

// Manifest describes an archive.
type Manifest struct {
	Format  int       `json:"format"`
	Version string    `json:"version"` // of the broker that wrote the archive
	Created time.Time `json:"created"`
	// Bytes is the total size of the data files when the backup began.
	Bytes    int64 `json:"bytes"`
	Sessions int64 `json:"sessions"`
	Retained int64 `json:"retained"`
	// Secrets is a notice for whoever finds the archive. It is set if the archive contains users.
	Secrets string `json:"secrets,omitempty"`
	// Skipped names up to maxSkipped entries of the data directory that an archive cannot hold,
	// such as links to directories.
	Skipped []string `json:"skipped,omitempty"`
}

// Entries of a data directory that do not belong to the embedded store.
const (
	// SocketFile is the Unix socket to which local commands connect.
	SocketFile = "api.sock"
	// RocketMQDir holds the views of a node on RocketMQ, if the directory also holds an embedded
	// store.
	RocketMQDir = "rocketmq"

	usersFile  = "users.tsv"   // users.FileName, which a store may not import
	stagingDir = "restore.tmp" // receives the files of an archive until it is verified
	// exists while the directory has a mix of old and new files
	incompleteMark = "restore.incomplete"
	// exists from a restore until a broker has started with the directory; each of its lines names
	// a user whose sessions that broker has to remove
	restoredMark = "restore.done"
	// followed by a time; holds the files that a restore replaced
	replacedPrefix = "replaced-"
)

// staysInPlace reports whether an entry of a data directory is neither archived nor replaced by a
// restore.
func staysInPlace(name string) bool {
	switch name {
	case local.LockFile, SocketFile, stagingDir, incompleteMark, "lost+found":
		return true
	}
	return strings.HasPrefix(name, replacedPrefix)
}

// isValidName reports whether an archive may hold a file with this path, which is relative to the
// data directory. The path cannot lead out of the directory on any system, and is safe to print.
func isValidName(name string) bool {
	top, _, _ := strings.Cut(name, "/")
	return len(name) <= maxNameBytes && name != "." && fs.ValidPath(name) && filepath.IsLocal(name) &&
		!strings.ContainsFunc(name, func(r rune) bool { return r == '\\' || unicode.IsControl(r) }) &&
		// Some file systems ignore case.
		!staysInPlace(strings.ToLower(top)) && !strings.EqualFold(top, local.LockFile)
}
