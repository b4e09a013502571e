package replica

// Replaced is the journal of a data directory that a restore replaces. Its entries are merged into
// those of the backup, so that the restore undoes no revocation.
type Replaced struct {
	Path      string
	Data      []byte // whatever could be read of the file
	IsDamaged bool
	// MoveTime converts a store time of the replaced directory to one of the restored directory.
	// wall is the same moment, as the system clock showed it when the entry was written.
	MoveTime func(storeTime, wall int64) int64
	// Now returns the store time of the restored directory, which none of its messages exceeds.
	Now func() int64
}

// Carried says how a restored list differs from the backup's, because of the replaced one.
type Carried struct {
	Added, Changed, Removed int
	// Disowned names the users that were deleted, or enrolled again, after the backup. The sessions
	// that the backup has under these names are those of former holders.
	Disowned []string
	// Doubtful names the users that count as deleted, because a later change of theirs is damaged.
	Doubtful []string
}
