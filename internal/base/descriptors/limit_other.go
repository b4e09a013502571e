//go:build !unix

package descriptors

import "math"

// Limit returns the open file limit of this process. This system has no such limit to query.
func Limit() uint64 { return math.MaxUint64 }
