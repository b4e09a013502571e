package store

// DiskSpeed says whether the disk of the embedded store keeps clients waiting.
type DiskSpeed uint8

// The speeds, from best to worst.
const (
	DiskNormal  DiskSpeed = iota
	DiskSlow              // operations take seconds, but are worth waiting for
	DiskStalled           // a write has taken so long that it may never return
)

// SlowDiskHint is the advice for a disk that is slow or stalled.
const SlowDiskHint = "check the kernel log for I/O errors, stop other heavy users of the disk, or move dataDir to a faster disk"
