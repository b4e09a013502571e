//go:build !unix

package backup

// inheritOwner does nothing on systems where files inherit their permissions from the directory.
func inheritOwner(string) error { return nil }
