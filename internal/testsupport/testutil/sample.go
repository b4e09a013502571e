package testutil

import "testing"

// "make test" runs with -short, and tries only some of a test's variations. tests/run finds the
// packages whose test files call these functions, and runs them again in full.

// Sample returns the first n cases under -short, and all of them otherwise.
func Sample[T any](n int, cases []T) []T { return Short(cases[:min(n, len(cases))], cases) }

// Short returns its first argument under -short, and the second one otherwise.
func Short[T any](short, full T) T {
	if testing.Short() {
		return short
	}
	return full
}
