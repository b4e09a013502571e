//go:build slow || long || race

package local_test

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/crashfs"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// storeOverdue stores n pending messages that the store may delete on a full disk, and returns a
// function that checks that it has not.
func (d *device) storeOverdue(n int) (expectAll func()) {
	from := subscribeOffline(d.T, d.Store, "away", "t")
	d.send("t", n)
	d.pass(2 * d.opts.RetentionTime)
	return func() {
		d.Helper()
		if got := len(readAll(d.T, d.Store, from, "t")); got != n {
			d.Errorf("%d of %d pending messages are left", got, n)
		}
	}
}

func TestDeferredFreeingCostsNoPendingMessage(t *testing.T) {
	for _, delay := range []time.Duration{time.Millisecond, 5 * time.Second, 10 * time.Second} {
		t.Run(delay.String(), func(t *testing.T) {
			onDevice(t, 12<<20, local.Options{RetentionTime: time.Minute}, func(d *device) {
				expectAll := d.storeOverdue(15)
				d.disk.DeferFreeing(delay)
				d.send("unneeded", 250)
				expectAll()
			})
		})
	}
}

func TestLongDeferralRefusesPublishes(t *testing.T) {
	onDevice(t, 12<<20, local.Options{RetentionTime: time.Minute}, func(d *device) {
		expectAll := d.storeOverdue(5)
		d.disk.DeferFreeing(30 * time.Second)
		d.sendUntilFull("unneeded")
		d.expectFullBecause("have not become free")
		d.pass(30 * time.Second)
		d.send("unneeded", 10)
		expectAll()
	})
}

// Old messages are deleted only as far as their space is needed, whether they are pending or not.
func TestDeferredFreeingDeletesNoMoreThanNeeded(t *testing.T) {
	for _, name := range []string{"t", "unneeded"} {
		t.Run(name, func(t *testing.T) {
			opts := local.Options{RetentionTime: map[string]time.Duration{"t": time.Minute}[name]}
			onDevice(t, 16<<20, opts, func(d *device) {
				subscribeOffline(d.T, d.Store, "away", "t")
				d.send(name, 110)
				d.pass(2 * time.Minute)
				d.disk.DeferFreeing(5 * time.Second)
				for range 50 {
					d.send(name, 1)
					d.pass(time.Second)
				}
				if st := d.Stats(); st.Dropped == 0 || st.LogBytes+st.KeptBytes < 10<<20 {
					d.Errorf("%d segments were deleted, and %d bytes are left", st.Dropped, st.LogBytes+st.KeptBytes)
				}
			})
		})
	}
}

// A snapshot of the file system keeps the space of the files that were removed first.
func TestSpaceThatNeverReturnsIsGivenUp(t *testing.T) {
	onDevice(t, 12<<20, local.Options{RetentionTime: time.Minute}, func(d *device) {
		d.storeOverdue(80)
		d.disk.DeferFreeing(time.Hour)
		d.sendUntilFull("t")
		d.disk.DeferFreeing(0)
		d.pass(2 * time.Minute)
		d.send("t", 10)
	})
}

func isFirstSegment(name string) bool { return name == firstSegment }

func TestHeldSegment(t *testing.T) {
	for name, interrupt := range map[string]func(*device){
		"running": func(*device) {},
		"crash":   (*device).crash,
		"restart": func(d *device) {
			testutil.Must(d.T, d.Close())
			d.open()
		},
	} {
		t.Run(name, func(t *testing.T) {
			onDevice(t, 1<<30, local.Options{RetentionBytes: 3 << 20}, func(d *device) {
				d.disk.Hold(isFirstSegment)
				expectAll := d.storeOverdue(5)
				d.send("unneeded", 70)
				d.pass(time.Minute)
				interrupt(d)

				d.disk.Hold(nil)
				d.pass(2 * time.Second)
				if files, st := filesIn(d.disk, "data/log"), d.Stats(); len(files) != st.Segments || st.LogBytes > 3<<20 {
					d.Errorf("the log has %d bytes in %d segments, and the files %v", st.LogBytes, st.Segments, files)
				}
				expectAll()
			})
		})
	}
}

func TestHeldSegmentOnAFullDisk(t *testing.T) {
	onDevice(t, 12<<20, local.Options{RetentionTime: time.Minute}, func(d *device) {
		d.disk.Hold(isFirstSegment)
		expectAll := d.storeOverdue(5)
		d.sendUntilFull("unneeded")
		d.pass(5 * time.Minute)
		d.expectFullBecause(firstSegment)

		d.disk.Hold(nil)
		d.pass(2 * time.Second)
		d.send("unneeded", 50)
		expectAll()
	})
}

func TestHeldFilesOfTheView(t *testing.T) {
	onDevice(t, 64<<20, local.Options{RetentionTime: time.Minute}, func(d *device) {
		d.storeOverdue(20)
		d.disk.Hold(func(name string) bool { return strings.HasPrefix(name, "data/view/") })
		testutil.Must(d.T, d.Close())
		d.open()
		d.acknowledge("away", d.Next(0))
		d.pass(3 * time.Minute)

		before := d.Stats().DiskFree
		d.disk.Hold(nil)
		d.pass(2 * time.Second)
		if gain := d.Stats().DiskFree - before; gain < 20*int64(len(noise())) {
			d.Errorf("releasing the files freed %d bytes", gain)
		}
	})
}

func TestNearlyFullMeansThatRefusalsAreNear(t *testing.T) {
	onDevice(t, 16<<20, local.Options{}, func(d *device) {
		expect := func(want bool, when string) {
			d.Helper()
			d.pass(5 * time.Second)
			if st := d.Stats(); st.NearlyFull != want || st.Full {
				d.Fatalf("%s: nearly full: %t, full: %t, %d bytes free", when, st.NearlyFull, st.Full, st.DiskFree)
			}
		}
		subscribeOffline(d.T, d.Store, "away", "t")
		d.send("t", 5)
		for range 40 {
			d.send("unneeded", 5)
			expect(false, "with unneeded messages")
		}
		d.send("t", 122)
		expect(true, "with a backlog")
		d.acknowledge("away", d.Next(0))
		expect(false, "after the backlog was read")
	})
}

// sizelessDisk reports no size, like ramfs.
type sizelessDisk struct {
	vfs.FS
	err error
}

func (d sizelessDisk) GetDiskUsage(string) (vfs.DiskUsage, error) { return vfs.DiskUsage{}, d.err }

func TestFileSystemWithoutASize(t *testing.T) {
	for _, answer := range []error{nil, syscall.ENOSYS} {
		testutil.Simulate(t, fmt.Sprint(answer), func(t *testing.T) {
			disk := crashfs.New(1)
			disk.Limit(18 << 20)
			s, err := local.Open(local.Options{Dir: "data", FS: sizelessDisk{disk, answer}})
			testutil.Must(t, err)
			defer s.Close()

			d := &device{T: t, Store: s}
			d.pass(5 * time.Second)
			if st := d.Stats(); st.Full || st.NearlyFull || st.DiskFree != 0 || st.DiskReserve != 0 {
				t.Errorf("the empty store reports %+v", st)
			}
			d.send("unneeded", 250) // more than the hidden limit
		})
	}
}

func TestDirectoriesThatCannotBeSynced(t *testing.T) {
	for _, c := range []struct {
		below  string // the directories that refuse, besides the root
		err    error
		starts bool
	}{
		{"none", syscall.EINVAL, true},
		{"none", syscall.EROFS, true},
		{"none", syscall.EIO, false},
		{"/data", syscall.EINVAL, true},
		{"/data", syscall.ENOTSUP, true},
		{"/data", syscall.EROFS, false},
	} {
		disk := crashfs.New(1)
		testutil.Must(t, disk.MkdirAll("/data", 0o700))
		disk.Set(crashfs.Fault{At: 1, Ops: crashfs.OpSync, Err: c.err, Lasts: true, Only: func(name string) bool {
			info, err := disk.Stat(name)
			return name == "/" || (err == nil && info.IsDir() && strings.HasPrefix(name, c.below))
		}})
		s, err := local.Open(local.Options{Dir: "/data", FS: disk})
		if err == nil {
			_, err = publish(s, &store.Message{Topic: "t", QoS: 1})
			err = errors.Join(err, s.Close())
		}
		if (err == nil) != c.starts {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

// Windows returns bare error numbers for the lock file, whatever the cause.
func TestOnlyALockedDirectoryIsInUse(t *testing.T) {
	for cause, want := range map[syscall.Errno]bool{syscall.EAGAIN: true, syscall.EIO: false, syscall.EROFS: false} {
		disk := crashfs.New(1)
		disk.Set(crashfs.Fault{At: 1, Err: cause, Only: func(name string) bool { return name == "data/LOCK" }})
		_, err := local.Open(local.Options{Dir: "data", FS: disk})
		if !errors.Is(err, cause) || errors.Is(err, local.ErrInUse) != want {
			t.Errorf("%v was reported as %v", cause, err)
		}
	}
}
