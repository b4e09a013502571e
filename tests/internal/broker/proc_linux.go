package broker

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
)

// DieWithTest makes a child process exit if the test process exits without stopping it.
func DieWithTest() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }

// RSS returns the resident memory of the process in bytes.
func (b *Broker) RSS() (int64, error) { return b.memory("VmRSS:") }

// PeakRSS returns the highest RSS that the process has reached.
func (b *Broker) PeakRSS() (int64, error) { return b.memory("VmHWM:") }

// AnonymousRSS returns the part of RSS that is not backed by files such as the executable.
func (b *Broker) AnonymousRSS() (int64, error) { return b.memory("RssAnon:") }

func (b *Broker) memory(field string) (int64, error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", b.PID()))
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(status)) {
		if kb, ok := strings.CutPrefix(line, field); ok {
			n, err := strconv.ParseInt(strings.TrimSpace(strings.TrimSuffix(strings.TrimSpace(kb), "kB")), 10, 64)
			return n << 10, err
		}
	}
	return 0, fmt.Errorf("no %s in the status of process %d", field, b.PID())
}

// isPaused reports whether SIGSTOP has suspended the process.
func (b *Broker) isPaused() (bool, error) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", b.PID()))
	if err != nil {
		return false, err
	}
	_, state, found := strings.Cut(string(stat), ") ") // the state follows the program name
	return found && strings.HasPrefix(state, "T"), nil
}
