// Package invariant lets tests fail where a rule breaks, instead of where a message goes missing
// much later. Every check is guarded by Enabled:
//
//	if invariant.Enabled {
//		w.checkInvariants()
//	}
//
// A check must hold for any input, including damaged data and the records of older nodes. It must
// not change anything, and on the publish path it must not allocate.
package invariant

import "fmt"

// Violated panics with a description of the broken rule.
func Violated(format string, args ...any) {
	panic("invariant violated: " + fmt.Sprintf(format, args...))
}
