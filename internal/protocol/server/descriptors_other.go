//go:build !unix

package server

import "math"

// openFiles returns the open file limit of this process. This system has no such limit to query.
func openFiles() uint64 { return math.MaxUint64 }
