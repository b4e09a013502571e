package store

// GroupRewind moves a shared subscription group to other positions.
type GroupRewind struct {
	Filter     string // "$share/name/filter"
	Generation int64  // the Share.Generation to replace
	To         []Position
	Since      int64 // the time that To stands for; see Share.Since
}
