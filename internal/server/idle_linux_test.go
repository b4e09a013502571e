package server

import (
	"encoding/binary"
	"math/rand/v2"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestTrafficFollowsTheRate(t *testing.T) {
	now := time.Unix(1, 0)
	var tr traffic
	for _, c := range []struct {
		perSecond int
		steady    bool
	}{{40, false}, {400, true}, {100, false}, {100_000, true}, {1, false}} {
		for range c.perSecond + 1 {
			now = now.Add(time.Second / time.Duration(c.perSecond))
			tr.add(now, 1)
		}
		if tr.steady != c.steady {
			t.Errorf("at %d events per second, steady is %t", c.perSecond, tr.steady)
		}
	}
}

func TestGroupsStaySmall(t *testing.T) {
	for n := 2; n <= maxLoops; n++ {
		ls, err := startLoops(n, noBatcher{}, func(int) time.Duration { return 0 })
		testutil.Must(t, err)
		ls.stop()

		sizes := map[*loopGroup]int{}
		for _, l := range ls.all {
			sizes[l.group]++
			if ls.loopOf(l.beginStep()) != l {
				t.Errorf("with %d loops, a step leads to the wrong loop", n)
			}
		}
		for _, g := range ls.groups {
			if sizes[g] < 2 || sizes[g] > 3 {
				t.Errorf("with %d loops, a group has %d", n, sizes[g])
			}
		}
	}
}

func (g *loopGroup) isHolding() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.traffic.steady
}

// Loops hold their processors only while there is traffic, and miss no input when that changes.
func TestLoopsSwitchBetweenHoldingAndParking(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(4))
	h := start(t, Options{loops: 2, tick: time.Hour}, nil)
	c, _ := h.connect()
	g := h.loops.Load().groups[0]
	for range 3 {
		testutil.Eventually(t, "the loops hold their processors", func() bool {
			for range 100 {
				send(t, c, pingreq)
				expect(t, c, pingresp)
			}
			return g.isHolding()
		})
		testutil.Eventually(t, "the loops park", func() bool { return !g.isHolding() })
	}
}

// A parked goroutine gets each event, whenever parking was turned off and on again.
func TestParkingLosesNoEvent(t *testing.T) {
	p, err := newPoller(1)
	testutil.Must(t, err)
	defer p.close()
	fd, err := unix.Eventfd(0, unix.EFD_CLOEXEC)
	testutil.Must(t, err)
	testutil.Must(t, p.add(fd, new(conn)))
	defer p.closeSocket(fd)

	rnd := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		done := make(chan struct{})
		go func() {
			defer close(done)
			var events pollEvents
			for arrived := false; !arrived; {
				p.dispatch(&events, p.park(&events), func(_ *conn, r readiness) { arrived = r&readable != 0 })
				runtime.Gosched()
			}
		}()
		wakeAfter := rnd.IntN(3)
		for i, allowed := range []bool{true, false, true} {
			p.allowParking(allowed)
			if rnd.IntN(2) == 0 {
				runtime.Gosched()
			}
			if i == wakeAfter {
				_, err := unix.Write(fd, binary.NativeEndian.AppendUint64(nil, 1))
				testutil.Must(t, err)
			}
		}
		testutil.Receive(t, done)
	}
}

func TestBusyLoopSharesItsInput(t *testing.T) {
	p, err := newPoller(1)
	testutil.Must(t, err)
	defer p.close()
	ls, g := new(loops), newLoopGroup(p, false)
	busy, idle := &loop{loops: ls, group: g}, &loop{loops: ls, group: g}
	for range 5 {
		busy.ready = append(busy.ready, new(conn))
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		idle.poll()
	}()
	testutil.Eventually(t, "one loop is idle", func() bool { return g.idle.Load() == 1 })

	busy.poll()
	testutil.Receive(t, done)
	if len(busy.ready) != 3 || len(idle.ready) != 2 {
		t.Errorf("the loops have %d and %d connections, want 3 and 2", len(busy.ready), len(idle.ready))
	}
}

// slowDisk is a Batcher whose next batch waits for the disk, once next is set.
type slowDisk struct {
	noBatcher
	next    atomic.Bool
	waiting chan struct{}
	resume  sync.WaitGroup
}

func (d *slowDisk) EndBatch(caller store.DiskWaiter) {
	if d.next.Swap(false) {
		caller.BeginDiskWait()
		close(d.waiting)
		d.resume.Wait()
		caller.EndDiskWait()
	}
}

func TestLoopWaitsForTheDiskIfAnotherIsFree(t *testing.T) {
	for name, c := range map[string]struct {
		loops, wantWaiting int
		forced             bool
	}{
		"in place":        {loops: 2, wantWaiting: 1},
		"no other loop":   {loops: 1},
		"forced handover": {loops: 2, forced: true},
	} {
		t.Run(name, func(t *testing.T) {
			defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(c.loops)) // a parked loop has no timeout
			disk := &slowDisk{waiting: make(chan struct{})}
			disk.resume.Add(1)
			resume := sync.OnceFunc(disk.resume.Done)
			defer resume()
			h := start(t, Options{loops: c.loops, Batcher: disk, tick: time.Hour}, nil)
			nc, r := h.connect()
			ls := h.loops.Load()
			awaitIdle := func(want int) {
				testutil.Eventually(t, "the other loops are idle", func() bool {
					return r.conn.(*conn).isIdle() && int(ls.groups[0].idle.Load()) == want
				})
			}
			send(t, nc, pingreq) // consumes the events that remain from connecting
			expect(t, nc, pingresp)
			awaitIdle(c.loops)

			disk.next.Store(true)
			send(t, nc, pingreq)
			testutil.Receive(t, disk.waiting)
			expect(t, nc, pingresp) // output from before the wait
			if c.forced {
				h.BeforeWait()
			}
			send(t, nc, pingreq)
			expect(t, nc, pingresp)
			awaitIdle(c.loops - c.wantWaiting)
			r.conn.Send(connack) // output while no loop is awake
			expect(t, nc, connack)

			resume()
			awaitIdle(c.loops)
			testutil.Eventually(t, "no writer is left", func() bool {
				ls.output.mu.Lock()
				defer ls.output.mu.Unlock()
				return ls.output.writers == 0
			})
		})
	}
}
