package space

import (
	"sync"
	"sync/atomic"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store/local/crashfs"
)

func openLedger(size int64) *Ledger {
	disk, zero := crashfs.New(1), func() int64 { return 0 }
	disk.Limit(size)
	return Open(Options{FS: disk, Used: zero, Compacting: zero, Reclaim: func() {}})
}

func TestConcurrentWritersNeverShareSpace(t *testing.T) {
	const size = 16 << 20
	l := openLedger(size)
	var held atomic.Int64
	var wg sync.WaitGroup
	for class := range Concluding {
		wg.Go(func() {
			for range 20_000 {
				reserved, _ := l.Reserve(&Request{Class: class, Bytes: size/2 + 1})
				if n := held.Add(int64(reserved)); n > size {
					t.Errorf("%d bytes are reserved", n)
				}
				held.Add(-int64(reserved))
				l.Cancel(reserved)
			}
		})
	}
	wg.Wait()
	if l.Usage().Spare() != size {
		t.Errorf("space has leaked: %+v", l.Usage())
	}
}

func TestRoomyDiskTakesNoLockAndNoMemory(t *testing.T) {
	l := openLedger(1 << 40)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.measureMu.Lock()
	defer l.measureMu.Unlock()
	if n := testing.AllocsPerRun(10, func() { l.Reserve(&Request{Class: Ordinary, Bytes: 100}) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestCloseEndsWaits(t *testing.T) {
	l, r := openLedger(1<<20), &Request{Class: Ordinary, Bytes: 1}
	_, before := l.Reserve(r)
	l.Close()
	r.Await()
	if _, after := l.Reserve(r); before != Wait || after != Refuse {
		t.Errorf("the verdicts are %d and %d", before, after)
	}
}

func BenchmarkReserve(b *testing.B) {
	l := openLedger(1 << 50)
	for b.Loop() {
		l.Reserve(&Request{Class: Ordinary, Bytes: 100})
	}
}
