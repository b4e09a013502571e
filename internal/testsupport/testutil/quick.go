//go:build !long

package testutil

// Long reports whether the tests were built with the tag "long", as in "make test-long".
const Long = false
