//go:build !linux

package filewatch

// notifier cannot observe writers on this system.
type notifier struct{}

func (*notifier) watch([]*file) {}
func (*notifier) drain()        {}
func (*notifier) close()        {}
