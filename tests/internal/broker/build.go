package broker

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
)

var (
	buildPlain = sync.OnceValues(func() (string, error) { return build(false) })
	buildRace  = sync.OnceValues(func() (string, error) { return build(true) })
)

// raceFlagsEnv names the environment variable in which tests/run passes the output of
// tests/raceflags.
const raceFlagsEnv = "RACEFLAGS"

// BinaryEnv names the environment variable with the path of a binary to test, such as the release
// build. By default, the tests build one from the packages that "make test" has already compiled.
const BinaryEnv = "TESTBINARY"

// Binary returns the path of rocketmqtt without the race detector, for tests that start the process
// themselves.
func Binary() (string, error) { return buildPlain() }

// binary returns the path of this repository's rocketmqtt, which is built once per test process.
func binary(race bool) (string, error) {
	if race {
		return buildRace()
	}
	return buildPlain()
}

// build builds the binary into tests/.bin, where later test processes find it, so that the linker
// runs only after a change. A file lock serializes the builds of packages that are tested in
// parallel.
func build(race bool) (string, error) {
	root, err := Root()
	if err != nil {
		return "", err
	}
	if err := dependOnSource(root); err != nil {
		return "", err
	}
	if path := os.Getenv(BinaryEnv); path != "" && !race {
		return path, nil
	}
	dir := filepath.Join(root, "tests", ".bin")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	lock, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return "", err
	}
	defer func() { _ = lock.Close() }() // also releases the lock
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return "", fmt.Errorf("lock %s: %w", lock.Name(), err)
	}
	out := filepath.Join(dir, "rocketmqtt")
	cmd := exec.Command("go", "build", "-buildvcs=false", "-ldflags=-w", "-o", out, "./cmd/rocketmqtt")
	cgo := "CGO_ENABLED=0" // as in a release, where Pebble allocates on Go's heap
	if race {
		cgo = "CGO_ENABLED=1" // the race detector needs it
		out += "-race"
		flags := strings.Fields(cmp.Or(os.Getenv(raceFlagsEnv), "-race"))
		cmd = exec.Command("go", slices.Concat([]string{"build"}, flags, []string{"-o", out, "./cmd/rocketmqtt"})...)
	}
	cmd.Dir, cmd.Env = root, append(os.Environ(), cgo)
	if msg, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build the broker: %w\n%s", err, msg)
	}
	return out, nil
}

// dependOnSource invalidates the cached result of this test when the broker's source changes. The
// go command does not know what a child process reads, but it does track the size and time of each
// file in the directories that the test lists.
func dependOnSource(root string) error {
	_, err := os.Stat(filepath.Join(root, "go.mod"))
	for _, dir := range []string{"cmd", "internal"} {
		err = errors.Join(err, filepath.WalkDir(filepath.Join(root, dir), func(_ string, _ os.DirEntry, err error) error { return err }))
	}
	return err
}

// Root returns the root directory of the repository.
func Root() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir, nil
		}
		parent := filepath.Dir(dir)
		if parent == dir {
			return "", errors.New("no go.mod above the working directory")
		}
		dir = parent
	}
}
