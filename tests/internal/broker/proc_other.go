//go:build !linux

package broker

import (
	"os/exec"
	"strconv"
	"strings"
	"syscall"
)

// DieWithTest does nothing on this platform, so a child process is stopped only if the test ends
// normally.
func DieWithTest() *syscall.SysProcAttr { return nil }

// RSS returns the resident memory of the process in bytes.
func (b *Broker) RSS() (int64, error) {
	out, err := exec.Command("ps", "-o", "rss=", "-p", strconv.Itoa(b.PID())).Output()
	if err != nil {
		return 0, err
	}
	kb, err := strconv.ParseInt(strings.TrimSpace(string(out)), 10, 64)
	return kb << 10, err
}

// PeakRSS returns the current RSS, because ps does not report the peak.
func (b *Broker) PeakRSS() (int64, error) { return b.RSS() }

// AnonymousRSS returns RSS, because ps does not separate the part that is backed by files.
func (b *Broker) AnonymousRSS() (int64, error) { return b.RSS() }

// isPaused reports whether SIGSTOP has suspended the process.
func (b *Broker) isPaused() (bool, error) {
	out, err := exec.Command("ps", "-o", "state=", "-p", strconv.Itoa(b.PID())).Output()
	return strings.HasPrefix(string(out), "T"), err
}
