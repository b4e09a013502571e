package replica

import "time"

// StoreClock is the part of store.Clock by which entries expire on a standalone node.
type StoreClock interface {
	Now() time.Time
	Wall() time.Time
	ToWall(ms int64) time.Time
	FromWall(t time.Time) int64
}
