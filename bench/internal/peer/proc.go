package peer

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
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

// CPU returns the CPU time that a process has used, with nanosecond resolution.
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

// BytesWritten returns the number of bytes that a process has caused to be written to disk.
func BytesWritten(pid int) (int64, error) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
	if err != nil {
		return 0, err
	}
	return parseBytesWritten(b)
}

func parseBytesWritten(b []byte) (n int64, err error) {
	_, rest, _ := strings.Cut(string(b), "\nwrite_bytes:")
	if _, err := fmt.Sscan(rest, &n); err != nil {
		return 0, fmt.Errorf("write_bytes %w", errProc)
	}
	return n, nil
}

// Wakeups returns how often the live threads of a process have been scheduled onto a core.
func Wakeups(pid int) (int64, error) { return sumWakeups(fmt.Sprintf("/proc/%d/task", pid)) }

// sumWakeups adds up the third field of the schedstat file of each thread in dir.
func sumWakeups(dir string) (sum int64, err error) {
	threads, err := os.ReadDir(dir)
	if err != nil {
		return 0, err
	}
	for _, thread := range threads {
		name := filepath.Join(dir, thread.Name(), "schedstat")
		b, err := os.ReadFile(name)
		if errors.Is(err, os.ErrNotExist) || errors.Is(err, unix.ESRCH) {
			continue // the thread has just exited
		}
		if err != nil {
			return 0, err
		}
		var running, waiting, wakeups int64
		if _, err := fmt.Sscan(string(b), &running, &waiting, &wakeups); err != nil {
			return 0, fmt.Errorf("%s %w", name, errProc)
		}
		sum += wakeups
	}
	if sum == 0 { // every thread has been scheduled at least once
		return 0, fmt.Errorf("%s has no scheduler statistics; the kernel needs CONFIG_SCHED_INFO", dir)
	}
	return sum, nil
}

// MachineTimes holds CPU times since boot, summed over all cores.
type MachineTimes struct {
	Busy   time.Duration // used by processes and the kernel
	Stolen time.Duration // withheld by the hypervisor while a core had work to do
	Total  time.Duration // includes idle time and I/O wait
}

// MachineCPU returns the CPU times of the whole machine, with a resolution of 10 ms.
func MachineCPU() (MachineTimes, error) {
	b, err := os.ReadFile("/proc/stat")
	if err != nil {
		return MachineTimes{}, err
	}
	return parseMachineTimes(b)
}

func parseMachineTimes(b []byte) (MachineTimes, error) {
	var user, nice, system, idle, iowait, irq, softirq, steal time.Duration
	_, err := fmt.Sscanf(string(b), "cpu %d %d %d %d %d %d %d %d", &user, &nice, &system, &idle, &iowait, &irq, &softirq, &steal)
	if err != nil {
		return MachineTimes{}, fmt.Errorf("/proc/stat %w", errProc)
	}
	busy := user + nice + system + irq + softirq
	return MachineTimes{Busy: busy * tick, Stolen: steal * tick, Total: (busy + idle + iowait + steal) * tick}, nil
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
