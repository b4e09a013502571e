//go:build !linux

package server

import (
	"errors"
	"io/fs"
	"net"
	"time"
)

// poller is a stub for systems without event loops. newPoller always fails, so the other functions
// are never called.
type poller struct{}

type pollEvents struct{}

func listenConfig() *net.ListenConfig { return &net.ListenConfig{KeepAliveConfig: keepAlive} }

func newPoller(int) (*poller, error)                              { return nil, errors.ErrUnsupported }
func (*poller) close()                                            {}
func (*poller) wake()                                             {}
func (*poller) add(int, *conn) error                              { return errors.ErrUnsupported }
func (*poller) closeSocket(int)                                   {}
func (*poller) poll(*pollEvents, time.Duration) int               { return 0 }
func (*poller) park(*pollEvents) int                              { return 0 }
func (*poller) allowParking(bool)                                 {}
func (*poller) dispatch(*pollEvents, int, func(*conn, readiness)) {}

func duplicate(streamSocket) (int, error)    { return -1, errors.ErrUnsupported }
func readFD(int, []byte) (int, error)        { return 0, errors.ErrUnsupported }
func writeFD(int, [][]byte) (int, error)     { return 0, errors.ErrUnsupported }
func hasInputFD(int) bool                    { return false }
func isDeliveringFD(int, time.Duration) bool { return false }
func quickAckFD(int)                         {}
func stopProbesFD(int)                       {}
func limitUnsentFD(int, int)                 {}
func closeWriteFD(int)                       {}
func discardUnsentFD(int)                    {}
func restrictFD(int, fs.FileMode)            {}
