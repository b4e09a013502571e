package store

// DiskSpeed says whether the disk of the embedded store keeps clients waiting.
type DiskSpeed uint8

// The speeds, from best to worst.
const (
	DiskNormal  DiskSpeed = iota
	DiskSlow              // operations take seconds, but are worth waiting for
	DiskStalled           // a write has taken so long that it may never return
)
