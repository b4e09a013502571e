package e2e

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// program returns the path of a program that tests/install provides. It fails the test if the
// program is missing.
func program(t *testing.T, name string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		t.Fatalf("%v; get it with: make tools-long", err)
	}
	return path
}

// installed returns the directory of a client library that tests/install provides. It fails the
// test if the library is missing or was installed from a different version of the lock file.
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
		t.Fatalf("%s is missing or does not match %s (%v); get it with: make tools-long", dir, lock, err)
	}
	return dir
}
