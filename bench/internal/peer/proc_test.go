package peer

import (
	"os"
	"testing"
	"testing/fstest"
	"time"
)

func TestParseStatus(t *testing.T) {
	b := []byte("Name:\tx\nVmHWM:\t    20 kB\nVmRSS:\t    10 kB\n")
	if n, err := parseStatus(b, "VmRSS:"); n != 10<<10 || err != nil {
		t.Error(n, err)
	}
	if _, err := parseStatus(b, "VmSwap:"); err == nil {
		t.Error("got no error for a missing key")
	}
}

func TestParseMachineTimes(t *testing.T) {
	got, err := parseMachineTimes([]byte("cpu  1 2 4 1000 2000 8 16 32 64 0\ncpu0 1\n"))
	if got != (MachineTimes{Busy: 31 * tick, Stolen: 32 * tick, Total: 3063 * tick}) || err != nil {
		t.Error(got, err)
	}
	if _, err := parseMachineTimes([]byte("cpu  1 2\n")); err == nil {
		t.Error("malformed input was accepted")
	}
}

func TestParseBytesWritten(t *testing.T) {
	if n, err := parseBytesWritten([]byte("wchar: 1\nwrite_bytes: 4096\nother_write_bytes: 2\n")); n != 4096 || err != nil {
		t.Error(n, err)
	}
	if _, err := parseBytesWritten(nil); err == nil {
		t.Error("malformed input was accepted")
	}
}

func TestSumWakeups(t *testing.T) {
	dir := t.TempDir()
	err := os.CopyFS(dir, fstest.MapFS{
		"valid/1/schedstat":     {Data: []byte("1000 200 3\n")},
		"valid/2/schedstat":     {Data: []byte("5000 600 40\n")},
		"valid/exited":          {Mode: os.ModeDir},
		"unsupported/1":         {Mode: os.ModeDir},
		"malformed/1/schedstat": {Data: []byte("1000 200\n")},
	})
	if err != nil {
		t.Fatal(err)
	}
	if n, err := sumWakeups(dir + "/valid"); n != 43 || err != nil {
		t.Error(n, err)
	}
	for _, name := range []string{"malformed", "unsupported"} {
		if _, err := sumWakeups(dir + "/" + name); err == nil {
			t.Errorf("%s input was accepted", name)
		}
	}
}

// The CPU time of this process is visible, and is included in the machine's total.
func TestReadsThisProcess(t *testing.T) {
	before, err := CPU(os.Getpid())
	if err != nil {
		t.Fatal(err)
	}
	all, err := MachineCPU()
	if err != nil {
		t.Fatal(err)
	}
	used := time.Duration(0)
	for deadline := time.Now().Add(time.Minute); used < 5*tick && time.Now().Before(deadline); {
		now, err := CPU(os.Getpid())
		if err != nil {
			t.Fatal(err)
		}
		used = now - before
	}
	now, err := MachineCPU()
	if err != nil || used < 5*tick || now.Busy-all.Busy < used-4*tick {
		t.Errorf("this process used %s, the machine %s, %v", used, now.Busy-all.Busy, err)
	}
	rss, peak, err := Memory(os.Getpid())
	if err != nil || rss < 1<<20 || peak < rss/2 {
		t.Error(rss, peak, err)
	}
}
