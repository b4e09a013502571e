//go:build nochecks

package invariant

// Enabled is a constant in the release build and in benchmarks, so the compiler removes the checks.
const Enabled = false
