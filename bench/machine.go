package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rocketmqtt/rocketmqtt/bench/internal/peer"
	"github.com/rocketmqtt/rocketmqtt/bench/internal/stats"
)

// machine describes the environment in which the benchmark ran.
type machine struct {
	cpu, kernel           string
	disk                  string
	fsync                 stats.Histogram
	loadBefore, loadAfter string // load averages
	began                 time.Time
	versions              map[string]string // by program
}

func inspectMachine(dir string) (*machine, error) {
	m := &machine{cpu: peer.CPUModel(), loadBefore: loadAverage(), began: time.Now()}
	m.loadAfter = m.loadBefore
	var u unix.Utsname
	if err := unix.Uname(&u); err != nil {
		return nil, fmt.Errorf("get kernel version: %w", err)
	}
	m.kernel = unix.ByteSliceToString(u.Sysname[:]) + " " + unix.ByteSliceToString(u.Release[:])
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return nil, fmt.Errorf("get file system type of %s: %w", dir, err)
	}
	m.disk = fileSystem(fs.Type)
	return m, m.measureSyncs(dir)
}

// measureSyncs measures the latency of fdatasync after appending a message-sized record.
func (m *machine) measureSyncs(dir string) error {
	f, err := os.Create(filepath.Join(dir, "sync"))
	if err != nil {
		return err
	}
	defer func() {
		_ = f.Close()
		_ = os.Remove(f.Name())
	}()
	record := bytes.Repeat([]byte{'x'}, 200)
	for range 500 {
		if _, err := f.Write(record); err != nil {
			return err
		}
		began := time.Now()
		if err := unix.Fdatasync(int(f.Fd())); err != nil {
			return fmt.Errorf("fdatasync: %w", err)
		}
		m.fsync.Add(time.Since(began))
	}
	return nil
}

// diskWrite is the size of a write when the disk's rate is measured. It is about what the broker
// writes per sync when 400 messages of 4 KB are in flight.
const diskWrite = 1 << 20

// measureDisk measures the disk's rate. It runs next to the scenario that is compared with it,
// because the rate of a shared disk changes within minutes.
func (b *bench) measureDisk(t *table, s scenario) {
	rate, err := syncedWriteRate(b.base, b.measure)
	if err != nil {
		t.note(s, "the disk could not be measured: "+firstLine(err))
		return
	}
	t.diskRates = append(t.diskRates, rate)
	b.progressf("%d %-14s %-16s %s MB/s", len(t.diskRates), s.name, "disk", number(rate/1e6))
}

// syncedWriteRate appends to a file and syncs after each write. It returns bytes per second.
func syncedWriteRate(dir string, d time.Duration) (rate float64, err error) {
	f, err := os.Create(filepath.Join(dir, "sequential"))
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, f.Close(), os.Remove(f.Name())) }()
	data := bytes.Repeat([]byte{'x'}, diskWrite)
	began, written := time.Now(), 0
	for err == nil && time.Since(began) < d {
		_, err = f.Write(data)
		err = errors.Join(err, unix.Fdatasync(int(f.Fd())))
		written += len(data)
	}
	return float64(written) / time.Since(began).Seconds(), err
}

func fileSystem(magic int64) string {
	switch magic {
	case unix.EXT4_SUPER_MAGIC:
		return "ext4"
	case unix.XFS_SUPER_MAGIC:
		return "xfs"
	case unix.BTRFS_SUPER_MAGIC:
		return "btrfs"
	case unix.OVERLAYFS_SUPER_MAGIC:
		return "overlayfs"
	case unix.TMPFS_MAGIC:
		return "tmpfs (syncs are free in memory, so the results for durable brokers are meaningless; use -dir)"
	}
	return fmt.Sprintf("a file system of type %#x", magic)
}

func loadAverage() string {
	b, _ := os.ReadFile("/proc/loadavg")
	return strings.Join(strings.Fields(string(b))[:1], "")
}
