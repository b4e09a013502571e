package peer

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// tick is the unit of CPU times in /proc. USER_HZ is 100 on every Linux platform that Go supports.
const tick = 10 * time.Millisecond

var errProc = errors.New("has an unexpected format")

// Memory returns the current and peak resident memory of a process, in bytes.
func Memory(pid int) (now, peak int64, err error) {
	name := fmt.Sprintf("/proc/%d/status", pid)
	b, err := os.ReadFile(name)
	if err != nil {
		return 0, 0, err
	}
	now, err1 := parseStatus(b, "VmRSS:")
	peak, err2 := parseStatus(b, "VmHWM:")
	return now, peak, errors.Join(err1, err2)
}

// AnonymousMemory returns the resident memory of a process without its mapped files, in bytes. It
// does not vary with how much of the executable happens to be mapped.
func AnonymousMemory(pid int) (int64, error) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, err
	}
	return parseStatus(b, "RssAnon:")
}

// parseStatus reads a line like "VmRSS:    5928 kB".
func parseStatus(b []byte, key string) (int64, error) {
	for line := range bytes.Lines(b) {
		fields := bytes.Fields(line)
		if len(fields) == 3 && string(fields[0]) == key {
			n, err := strconv.ParseInt(string(fields[1]), 10, 64)
			return n << 10, err
		}
	}
	return 0, fmt.Errorf("%s %w", key, errProc)
}

// CPU returns the CPU time that a process has used.
func CPU(pid int) (time.Duration, error) {
	var ts unix.Timespec
	err := unix.ClockGettime(int32(^pid<<3|2), &ts) // see clock_getcpuclockid(3)
	return time.Duration(ts.Nano()), err
}

// BytesRead returns the number of bytes that a process has read from files and sockets, including
// reads served from the page cache.
func BytesRead(pid int) (n int64, err error) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
	if err == nil {
		_, err = fmt.Sscanf(string(b), "rchar: %d", &n)
	}
	return n, err
}

// ResetPeak resets the peak that Memory reports to the current value.
func ResetPeak(pid int) error {
	return os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", pid), []byte("5"), 0)
}

// Busy returns the CPU time used by the whole machine, excluding I/O wait.
func Busy() (time.Duration, error) {
	b, err := os.ReadFile("/proc/stat")
	if err != nil {
		return 0, err
	}
	return parseBusy(b)
}

// parseBusy reads "cpu  user nice system idle iowait irq softirq steal ...".
func parseBusy(b []byte) (time.Duration, error) {
	fields := bytes.Fields(b[:max(bytes.IndexByte(b, '\n'), 0)])
	if len(fields) < 9 || string(fields[0]) != "cpu" {
		return 0, fmt.Errorf("/proc/stat %w", errProc)
	}
	var sum int64
	for i, f := range fields[1:9] {
		n, err := strconv.ParseInt(string(f), 10, 64)
		if err != nil {
			return 0, fmt.Errorf("/proc/stat: %w", err)
		}
		if i != 3 && i != 4 {
			sum += n
		}
	}
	return time.Duration(sum) * tick, nil
}

// CPUModel returns the model name of the machine's CPU.
func CPUModel() string {
	b, _ := os.ReadFile("/proc/cpuinfo")
	for line := range strings.Lines(string(b)) {
		if name, value, ok := strings.Cut(line, ":"); ok && strings.TrimSpace(name) == "model name" {
			return strings.TrimSpace(value)
		}
	}
	return runtime.GOARCH
}
