package rocketmqtest

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// Available says what is missing to run these versions, or all when none is named: a JDK, or Maven to fetch what is not in the
// cache. It fetches nothing.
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

// Java is the path of the program java: JAVA_HOME's, or that on PATH.
func Java() (string, error) { return program("java", "JAVA_HOME") }

// Maven is the path of the program mvn: MAVEN_HOME's, or that on PATH.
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

// Need fails the test if these versions cannot be run, or all when none is named.
func Need(t testing.TB, versions ...string) {
	t.Helper()
	if err := Available(versions...); err != nil {
		t.Fatalf("RocketMQ cannot be run: %v", err)
	}
}
