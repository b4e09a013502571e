package e2e

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// program is the path of a program that tests/install gets; without it the test fails.
func program(t *testing.T, name string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		t.Fatalf("%v; get it with: make tools-long", err)
	}
	return path
}

// installed is the directory of a client that tests/install gets, of the version that the lock file names now; without it the test fails.
func installed(t *testing.T, client, lock string) string {
	t.Helper()
	dir, err := filepath.Abs(filepath.Join(".tools", client))
	if err != nil {
		t.Fatal(err)
	}
	want, err := os.ReadFile(lock)
	if err != nil {
		t.Fatal(err)
	}
	have, err := os.ReadFile(filepath.Join(dir, "installed-from"))
	if err != nil || !bytes.Equal(have, want) {
		t.Fatalf("%s is not there as %s names it (%v); get it with: make tools-long", dir, lock, err)
	}
	return dir
}
