package local

// Keys of the view beside those of package view.
//
//	"0"                              state: what the view reflects
//	"f"                              first: the oldest offset that is kept
//	"i" block                        file positions of a block of offsets (positions.go)
//	"m" topic                        a retained message (retained.go)
//	"n" first level                  how many retained messages are below it
//	"o" offset                       the topic whose retained message stands there
//	"v" client id                    a will that the client owes (wills.go)
//	"x" offset                       a message that is owed, of a segment that is gone (kept.go)
//	"c"                              how far the machine's clock is ahead of the store's (clock.go)
//	"y"                              what is said of all of these
const (
	keyState      = '0'
	keyFirst      = 'f'
	keyMarks      = 'i'
	keyRetained   = 'm'
	keyRetaining  = 'n'
	keyRetainedAt = 'o'
	keyClock      = 'c'
	keyOwed       = 'v'
	keyKept       = 'x'
	keyKeptState  = 'y'
)
