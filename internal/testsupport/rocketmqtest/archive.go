package rocketmqtest

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
)

const archivesDir = "archives" // next to lib in each version's directory

// archivesPath returns the directory for the class archives of one RocketMQ version and one JDK.
// Its arguments are the version's jar directory and the JDK's java executable. The directory may
// not exist yet. The JDK is identified by its "release" file, and the result is "" if that file is
// missing.
//
// An archive holds the classes that a server loads, in the JVM's in-memory format (class data
// sharing). Memory-mapping the archive makes startup 25% cheaper. The JVM ignores an archive that
// was made by a different JVM or from different jars.
func archivesPath(lib, java string) string {
	java, err := filepath.EvalSymlinks(java)
	if err != nil {
		return ""
	}
	release, err := os.ReadFile(filepath.Join(filepath.Dir(filepath.Dir(java)), "release"))
	if err != nil {
		return ""
	}
	return filepath.Join(filepath.Dir(lib), archivesDir, fmt.Sprintf("%.6x", sha256.Sum256(append(release, java...))))
}

// archiveFlags returns the JVM flags that make a server either write a class archive on exit or use
// the existing archive.
func (s *Server) archiveFlags(java string) []string {
	quiet := "-Xlog:cds*=off" // tests parse the server's output
	dir := archivesPath(s.c.lib, java)
	switch {
	case s.c.opts.Benchmark || dir == "":
		return nil
	case s.c.archive != "":
		return []string{quiet, "-XX:ArchiveClassesAtExit=" + filepath.Join(s.c.archive, s.archiveName())}
	}
	file := filepath.Join(dir, s.archiveName())
	if _, err := os.Stat(file); err != nil {
		return nil
	}
	return []string{quiet, "-XX:SharedArchiveFile=" + file}
}

func (s *Server) archiveName() string { return s.main + ".jsa" }

// Archive fetches the given versions and creates any missing class archives, which speed up later
// starts. It does so by starting and stopping a cluster of each version, in parallel. Archives made
// by a different JDK are removed. It is not an error if the JDK cannot create archives (before JDK
// 13).
func Archive(ctx context.Context, versions ...string) error {
	java, err := Java()
	if err != nil {
		return err
	}
	var libs []string
	for _, v := range versions {
		lib, err := Fetch(ctx, v)
		if err != nil {
			return err
		}
		libs = append(libs, lib)
	}
	dir, err := cacheDir()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	lock, err := lockFile(ctx, filepath.Join(dir, "lock"))
	if err != nil {
		return err
	}
	defer func() { _ = lock.Close() }() // also releases the lock
	errs := make([]error, len(versions))
	var wg sync.WaitGroup
	for i, v := range versions {
		wg.Go(func() { errs[i] = makeArchivesLocked(ctx, v, archivesPath(libs[i], java)) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// makeArchivesLocked creates the archives in a temporary directory and renames it to dest once they
// are complete.
func makeArchivesLocked(ctx context.Context, version, dest string) error {
	if _, err := os.Stat(dest); err == nil || dest == "" {
		return nil
	}
	if err := os.RemoveAll(filepath.Dir(dest)); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(dest), 0o755); err != nil {
		return err
	}
	tmp, err := os.MkdirTemp(filepath.Dir(dest), partialPrefix)
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(tmp) }()
	c, err := launch(ctx, Options{Version: version}, tmp)
	if err != nil {
		return err
	}
	stopped := c.each(func(b *Broker) error { return b.Stop() })
	if err := errors.Join(stopped, c.namesrv.Stop(), c.Close()); err != nil {
		return err
	}
	return os.Rename(tmp, dest)
}
