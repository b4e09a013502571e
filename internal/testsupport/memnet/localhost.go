package memnet

import (
	"sync"
	"testing"
)

// localhosts maps each running test to its *Host.
var localhosts sync.Map

// Localhost returns the test's replacement for the loopback interface, which is the only host of a
// private network. Servers and clients that are given the same test can reach each other there.
func Localhost(t testing.TB) *Host {
	h, loaded := localhosts.LoadOrStore(t, New().NewHost())
	if !loaded {
		t.Cleanup(func() { localhosts.Delete(t) })
	}
	return h.(*Host)
}
