package rocketmqtest

import (
	"crypto/rand"
	"fmt"
	"os"
	"sync"
	"testing"
)

// process tracks the cluster that this test process uses. There is at most one cluster at a time,
// because two busy clusters on two cores starve each other until timeouts fire.
var process struct {
	sync.Mutex
	shared  *Cluster
	users   int  // number of tests using the shared cluster
	private bool // a cluster from Start is running
}

// Shared returns the cluster that tests share, which is one broker of version Default with stock
// settings. Under "make test-all" it is the cluster of the whole test run (see Serve). Otherwise
// the first call starts it, and Main stops it.
//
// Each call returns a new SystemTopicPrefix, so the nodes of one test do not see the sessions of
// another test. Message topics are shared by all tests. A test must not modify the servers, except
// that a non-parallel test may call RestartBroker.
func Shared(t testing.TB) *Cluster {
	t.Helper()
	Need(t, Default)
	process.Lock()
	defer process.Unlock()
	if process.private {
		t.Fatal("a test with its own cluster is running; such a test must not be parallel")
	}
	if process.shared == nil {
		var err error
		process.shared, err = openShared()
		if err != nil {
			t.Fatal(err)
		}
	}
	process.users++
	t.Cleanup(func() {
		process.Lock()
		defer process.Unlock()
		process.users--
	})
	c := process.shared
	c.LogsOnFailure(t)
	// Several processes may use the cluster at once, so a counter or the time would not be unique.
	prefix := defaultPrefix + rand.Text()[:12] + "_"
	return &Cluster{opts: c.opts, namesrv: c.namesrv, brokers: c.brokers, dir: c.dir, owner: c.owner, prefix: prefix}
}

func openShared() (*Cluster, error) {
	if dir := os.Getenv(ClusterEnv); dir != "" {
		return attach(dir)
	}
	return Launch(Options{})
}

// Main runs the tests of a package and stops the shared cluster. It returns the exit status.
func Main(m *testing.M) int {
	status := m.Run()
	process.Lock()
	defer process.Unlock()
	if err := closeSharedLocked(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return max(status, 1)
	}
	return status
}

func closeSharedLocked() error {
	c := process.shared
	if c == nil {
		return nil
	}
	process.shared = nil
	if c.owner != nil {
		return c.owner.Close()
	}
	return c.Close()
}

const defaultPrefix = "MQTT_SYS_"

// IsShared reports whether other tests use the cluster too.
func (c *Cluster) IsShared() bool { return c.prefix != "" }

// SystemTopicPrefix returns the systemTopicPrefix that the test's nodes must use.
func (c *Cluster) SystemTopicPrefix() string {
	if c.IsShared() {
		return c.prefix
	}
	return defaultPrefix
}

// RestartBroker kills the first broker with SIGKILL, starts it again, and waits until it is ready.
func (c *Cluster) RestartBroker() error {
	if c.owner != nil {
		return c.owner.Call("Owner.RestartBroker", struct{}{}, &struct{}{})
	}
	if err := c.Broker(0).Kill(); err != nil {
		return err
	}
	return c.Broker(0).Start()
}
