package local

// Key prefixes that this package adds to the ones in package view:
//
//	"0"               how far the view reflects the log (viewState)
//	"f"               the first offset of the log
//	"i" block         file positions of a block of offsets (positions.go)
//	"l" key pos       a fragment of a large delayed message (delayed.go)
//	"m" topic         a retained message (retained.go)
//	"n" first level   number of retained messages under that first-level topic
//	"o" offset        topic of the retained message with that offset
//	"p" offset pos    a fragment of a large retained message (fragments.go)
//	"v" client ID     a will that is due and has left its session (wills.go)
//	"x" offset        a pending message from a deleted segment (kept.go)
//	"x" offset pos    a fragment of such a message
//	"y"               summary of the "x" entries (keptState)
//	"c"               how far the system clock is ahead of the store time (clock.go)
const (
	keyState           = '0'
	keyFirst           = 'f'
	keyMarks           = 'i'
	keyRetained        = 'm'
	keyRetainedCount   = 'n'
	keyRetainedAt      = 'o'
	keyFragment        = 'p'
	keyDelayedFragment = 'l'
	keyClock           = 'c'
	keyDetachedWill    = 'v'
	keyKept            = 'x'
	keyKeptState       = 'y'
)
