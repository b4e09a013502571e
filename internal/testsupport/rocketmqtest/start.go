package rocketmqtest

import (
	"cmp"
	"errors"
	"testing"
)

// Start starts a cluster for one test, and closes it when the test ends. The test must not be
// parallel. A cluster is slow to start, so such a test normally has the build tag "long".
func Start(t testing.TB, o Options) *Cluster {
	t.Helper()
	Need(t, cmp.Or(o.Version, Default))
	if err := claimProcess(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		process.Lock()
		defer process.Unlock()
		process.private = false
	})
	c, err := Launch(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
	c.LogsOnFailure(t)
	return c
}

// claimProcess closes the shared cluster to make room for a private one. The next call to Shared
// starts the shared cluster again.
func claimProcess() error {
	process.Lock()
	defer process.Unlock()
	if process.private || process.users > 0 {
		return errors.New("another cluster is in use; a test with its own cluster must not be parallel")
	}
	err := closeSharedLocked()
	process.private = err == nil
	return err
}
