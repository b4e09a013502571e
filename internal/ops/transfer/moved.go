package transfer

import (
	"os"
	"path/filepath"
)

// A data directory can hold both a standalone store and the views of a node on RocketMQ. Two small
// files record that the store's contents have moved to RocketMQ. They only silence a warning, so a
// transfer never fails because of them.
const (
	lastExportFile = "last-export" // holds the ID of the standalone store's latest export
	doneSuffix     = ".done"       // follows the name of a journal whose import has finished
)

func (t *Transfer) recordExport(id string) {
	if t.opts.Cluster == nil && !t.opts.NoJournal && os.MkdirAll(t.opts.Dir, 0o750) == nil {
		_ = os.WriteFile(filepath.Join(t.opts.Dir, lastExportFile), []byte(id), 0o600) // see above
	}
}

func (t *Transfer) recordImport(id string) {
	if t.opts.Cluster != nil && !t.opts.NoJournal {
		_ = os.WriteFile(journalPath(t.opts.Dir, id)+doneSuffix, nil, 0o600) // see above
	}
}

// HasMoved reports whether a cluster has imported the latest export of a standalone store. The
// arguments are their values of Options.Dir.
func HasMoved(standaloneDir, clusterDir string) bool {
	id, err := os.ReadFile(filepath.Join(standaloneDir, lastExportFile)) //nolint:gosec // the operator chose the directory
	if err == nil {
		_, err = os.Stat(journalPath(clusterDir, string(id)) + doneSuffix)
	}
	return err == nil
}

// ForgetExport is for a standalone store that is opened again, which outdates its export.
func ForgetExport(standaloneDir string) {
	_ = os.Remove(filepath.Join(standaloneDir, lastExportFile)) // usually there is none
}
