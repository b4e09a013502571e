package rocketmqtest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"
)

const (
	fetchTimeout  = 10 * time.Minute // enough for about 90 MB per version on a slow connection
	partialPrefix = "fetch-"         // prefix of directories that are still being filled
	copyGoal      = "org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies"
)

// pom returns a project that lists the given artifacts of RocketMQ. Maven adds their dependencies.
func pom(version string, artifacts []string) []byte {
	text := []byte(`<project xmlns="http://maven.apache.org/POM/4.0.0"><modelVersion>4.0.0</modelVersion>
<groupId>rocketmqtt</groupId><artifactId>rocketmqtest</artifactId><version>1</version><packaging>pom</packaging><dependencies>`)
	for _, name := range artifacts {
		text = fmt.Appendf(text,
			"<dependency><groupId>org.apache.rocketmq</groupId><artifactId>%s</artifactId><version>%s</version></dependency>",
			name, version)
	}
	return append(text, "</dependencies></project>"...)
}

// cacheDir returns the cache directory, which has a subdirectory VERSION/lib for each fetched
// version. It is per user instead of per checkout, because a version never changes and all versions
// together take 440 MB with their archives. Set XDG_CACHE_HOME to move it.
func cacheDir() (string, error) {
	dir, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	return filepath.Join(dir, "rocketmqtt", "rocketmq"), nil
}

// Cached returns the jar directory of a version, or an error if the version has not been fetched.
// The directory is created atomically, so it is never incomplete.
func Cached(version string) (string, error) {
	if !slices.Contains(Versions(), version) {
		return "", fmt.Errorf("RocketMQ version %q is not one of %v", version, Versions())
	}
	dir, err := cacheDir()
	if err != nil {
		return "", err
	}
	lib := filepath.Join(dir, version, "lib")
	if _, err := os.Stat(lib); err != nil {
		return "", fmt.Errorf("RocketMQ %s has not been fetched: %w", version, err)
	}
	return lib, nil
}

// Fetch downloads a version unless it is cached, and returns its jar directory. Several test
// processes may call it concurrently, in which case one downloads and the others wait. Maven reuses
// the artifacts in its local repository (~/.m2) and honors the mirrors in settings.xml.
func Fetch(ctx context.Context, version string) (string, error) {
	if lib, err := Cached(version); err == nil || !slices.Contains(Versions(), version) {
		return lib, err
	}
	return fetchOnce(ctx, version, version, "rocketmq-namesrv", "rocketmq-broker", "rocketmq-tools")
}

// fetchOnce downloads artifacts to the named directory of the cache, unless that exists.
func fetchOnce(ctx context.Context, name, version string, artifacts ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	dir, err := cacheDir()
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	// All versions share one lock, because Maven 3 does not support concurrent access to its
	// repository.
	lock, err := lockFile(ctx, filepath.Join(dir, "lock"))
	if err != nil {
		return "", err
	}
	defer func() { _ = lock.Close() }() // also releases the lock
	lib := filepath.Join(dir, name, "lib")
	if _, err := os.Stat(lib); err == nil {
		return lib, nil
	}
	if err := removePartialLocked(dir); err != nil {
		return "", err
	}
	return fetch(ctx, dir, name, pom(version, artifacts))
}

// fetch runs Maven to copy the jars into a temporary directory, and renames the directory into
// place once it is complete.
func fetch(ctx context.Context, dir, name string, pom []byte) (string, error) {
	maven, err := Maven()
	if err != nil {
		return "", err
	}
	tmp, err := os.MkdirTemp(dir, partialPrefix)
	if err != nil {
		return "", err
	}
	defer func() { _ = os.RemoveAll(tmp) }()
	project := filepath.Join(tmp, "pom.xml")
	if err := os.WriteFile(project, pom, 0o600); err != nil {
		return "", err
	}
	staged := filepath.Join(tmp, name)
	cmd := exec.CommandContext(ctx, maven, "--batch-mode", "--quiet", "--strict-checksums", "--file", project, copyGoal,
		"-DincludeScope=runtime", "-DoutputDirectory="+filepath.Join(staged, "lib"))
	cmd.SysProcAttr = dieWithTest()
	cmd.WaitDelay = time.Second // in case Maven leaves a child process that holds our pipe open
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("fetch RocketMQ %s with Maven: %w\n%s", name, err, out)
	}
	if err := os.Rename(staged, filepath.Join(dir, name)); err != nil {
		return "", err
	}
	return filepath.Join(dir, name, "lib"), nil
}

// removePartialLocked removes the incomplete downloads of processes that were killed.
func removePartialLocked(dir string) error {
	partial, err := filepath.Glob(filepath.Join(dir, partialPrefix+"*"))
	for _, name := range partial {
		err = errors.Join(err, os.RemoveAll(name))
	}
	return err
}

// lockFile takes an exclusive lock on a file, creating it if necessary. Closing the file releases
// the lock.
func lockFile(ctx context.Context, name string) (*os.File, error) {
	f, err := os.OpenFile(name, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	err = poll(ctx, func() (bool, error) { return tryLock(f) })
	if err != nil {
		_ = f.Close()
		return nil, fmt.Errorf("lock %s: %w", name, err)
	}
	return f, nil
}

func tryLock(f *os.File) (bool, error) {
	err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if err == syscall.EWOULDBLOCK {
		return false, nil
	}
	return err == nil, err
}
