//go:build !unix

package node

// checkOwner accepts any file, because each user has a temporary directory of their own.
func checkOwner(string, int) error { return nil }
