//go:build !nochecks

package invariant

import "testing"

// Enabled is true in test binaries. It does not depend on a build tag, so that a plain "go test"
// has the checks, and "make run" can share its compiled packages with the tests.
var Enabled = testing.Testing()
