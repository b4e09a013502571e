package rocketmqtest

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// Available returns an error if a tool needed to run the given versions is missing: a JDK, or Maven
// if a version is not cached yet. With no arguments it checks all versions. It does not download
// anything.
func Available(versions ...string) error {
	if len(versions) == 0 {
		versions = Versions()
	}
	_, err := Java()
	for _, v := range versions {
		if _, cached := Cached(v); cached != nil {
			_, noMaven := Maven()
			return errors.Join(err, noMaven)
		}
	}
	return err
}

// Java returns the path of the java executable, from JAVA_HOME or else from PATH.
func Java() (string, error) { return program("java", "JAVA_HOME") }

// Maven returns the path of the mvn executable, from MAVEN_HOME or else from PATH.
func Maven() (string, error) { return program("mvn", "MAVEN_HOME") }

func program(name, home string) (string, error) {
	if dir := os.Getenv(home); dir != "" {
		if path, err := exec.LookPath(filepath.Join(dir, "bin", name)); err == nil {
			return path, nil
		}
	}
	path, err := exec.LookPath(name)
	if err != nil {
		return "", fmt.Errorf("%s is not installed; get it with: make tools", name)
	}
	return path, nil
}

// Need fails the test if the given versions cannot be run. With no arguments it checks all
// versions.
func Need(t testing.TB, versions ...string) {
	t.Helper()
	if err := Available(versions...); err != nil {
		t.Fatalf("cannot run RocketMQ: %v", err)
	}
}
