package local_test

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/crashfs"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/space"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func (d *device) ballastPieces() (n int) {
	for synctest.Wait(); ; n++ {
		if _, err := d.disk.Stat(fmt.Sprint("data/ballast/", n)); err != nil {
			return n
		}
	}
}

func (d *device) sendUntilFull(name string) int {
	return d.untilFull(func(int) error {
		synctest.Wait()
		_, err := publish(d.Store, &store.Message{Topic: name, QoS: 1, Payload: noise()})
		return err
	})
}

func TestQuota(t *testing.T) {
	onDevice(t, 1<<40, local.Options{}, func(d *device) {
		d.disk.Quota(18 << 20)
		from := subscribeOffline(d.T, d.Store, "away", "t")
		n := d.sendUntilFull("t")
		if err := d.Accepting(); n < 90 || err == nil || !strings.Contains(err.Error(), "quota") {
			d.Fatalf("%d messages were accepted, and then %v", n, err)
		}
		for range 2 {
			d.crash()
			d.pass(time.Minute)
			if more, pieces := d.sendUntilFull("t"), d.ballastPieces(); more > 0 || pieces < 30 {
				d.Fatalf("after a restart, %d messages were accepted, and %d pieces of ballast are left", more, pieces)
			}
		}
		if got := len(readAll(d.T, d.Store, from, "t")); got != n {
			d.Errorf("%d of %d messages are left", got, n)
		}
		d.acknowledge("away", d.Next(0))
		d.pass(2 * time.Second)
		d.send("unneeded", 200)
		d.sendUntilFull("t")

		d.disk.Quota(0)
		d.pass(2 * time.Second)
		d.send("t", 1)
		d.crash()
		if d.Stats().DiskFree < 1<<39 {
			d.Errorf("the quota is back: %+v", d.Stats())
		}
	})
}

// Far from a quota, nothing shows that it has been lifted, and a burst reaches it within a second.
func TestLiftedQuotaRefusesNothing(t *testing.T) {
	onDisk(t, crashfs.WithoutCrashes(), 1<<40, local.Options{}, func(d *device) {
		d.disk.Quota(40 << 20)
		subscribeOffline(d.T, d.Store, "away", "t")
		n := d.sendUntilFull("t")
		d.acknowledge("away", d.Next(0))
		d.pass(time.Minute)

		d.disk.Quota(0)
		d.send("t", 2*n)
	})
}

// The first sign of a quota does not interrupt publishers whose messages nobody needs.
func TestQuotaWithoutBacklog(t *testing.T) {
	for _, disk := range []int64{400 << 20, 1 << 40} { // the ballast of the first exceeds the quota
		t.Run(fmt.Sprint(disk), func(t *testing.T) {
			onDevice(t, disk, local.Options{}, func(d *device) {
				synctest.Wait()
				d.disk.Quota(7 << 20)
				d.send("t", 150)
			})
		})
	}
}

func TestLargeMessageDoesNotUseUpTheBallast(t *testing.T) {
	onDevice(t, 400<<20, local.Options{}, func(d *device) {
		pieces, m := d.ballastPieces(), &store.Message{Topic: "t", QoS: 1, Payload: make([]byte, 8<<20)}
		subscribeOffline(d.T, d.Store, "away", "t")
		d.send("t", 90)
		d.disk.Quota(18 << 20)
		if _, err := publish(d.Store, m); !errors.Is(err, store.ErrFull) || d.ballastPieces() != pieces {
			d.Errorf("%d of %d pieces are left after %v", d.ballastPieces(), pieces, err)
		}
		// This file system ignores preallocation.
		d.disk.Quota(0)
		d.pass(5 * time.Second)
		d.disk.Set(crashfs.Fault{At: 1, Ops: crashfs.OpWrite, Err: syscall.EDQUOT, Lasts: true})
		if _, err := publish(d.Store, m); !errors.Is(err, store.ErrFailed) || d.ballastPieces() != pieces {
			d.Errorf("%d of %d pieces are left after %v", d.ballastPieces(), pieces, err)
		}
		d.crash()
	})
}

func TestBallastServesOnlyDrainingAndOperators(t *testing.T) {
	onDevice(t, 64<<20, local.Options{}, func(d *device) {
		subscribeOffline(d.T, d.Store, "away", "t")
		d.send("t", 10)
		d.fillByOthers()
		d.pass(5 * time.Second)
		pieces, will := d.ballastPieces(), &store.Will{Topic: "status", Payload: noise()[:10<<10]}
		d.sendUntilFull("t")
		d.untilFull(func(i int) error {
			return change(d.Store, &store.Change{Kind: store.Connect, Client: fmt.Sprint(i), Expiry: 100, Will: will})
		})
		needsBallast := func() error {
			if d.ballastPieces() == pieces {
				return syscall.ENOSPC
			}
			return nil
		}
		if err := d.Writer(space.Ordinary)(100, needsBallast); !errors.Is(err, store.ErrFull) || d.ballastPieces() != pieces {
			d.Errorf("%d of %d pieces are left after %v", d.ballastPieces(), pieces, err)
		}
		testutil.Must(d.T, d.Writer(space.Concluding)(100, needsBallast))
		_, err := d.Connect(&store.Change{Kind: store.Connect, Client: "away", Expiry: 100})
		testutil.Must(d.T, err)
	})
}

// A probe can succeed on a disk that has run out of inodes. Messages stay refused until the ballast
// is complete again.
func TestBallastIsRestoredBeforeAQuotaEnds(t *testing.T) {
	onDevice(t, 64<<20, local.Options{}, func(d *device) {
		last := fmt.Sprint("data/ballast/", d.ballastPieces()-1)
		d.disk.Quota(5 << 20)
		subscribeOffline(d.T, d.Store, "away", "t")
		d.sendUntilFull("t")
		d.disk.Set(crashfs.Fault{At: 1, Err: syscall.ENOSPC, Lasts: true, Only: func(name string) bool { return name == last }})
		d.disk.Quota(0)
		d.pass(10 * time.Second)
		if d.Accepting() == nil {
			d.Error("messages are accepted")
		}
		d.disk.Clear()
		d.pass(10 * time.Second)
		d.send("t", 1)
	})
}

func TestIncompleteBallastIsNotTakenForAnotherProgram(t *testing.T) {
	onDevice(t, 64<<20, local.Options{}, func(d *device) {
		f, err := d.disk.Create(fmt.Sprint("data/ballast/", d.ballastPieces()), "")
		testutil.Must(d.T, err)
		_, err = f.Write(noise())
		testutil.Must(d.T, errors.Join(err, f.Close(), d.Close()))
		d.open()
		if d.Stats().DiskReserve != 8<<20 {
			d.Errorf("the reserve is %d", d.Stats().DiskReserve)
		}
	})
}
