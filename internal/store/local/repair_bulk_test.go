//go:build !race || bulk

package local_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/crashfs"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

type namedDamage struct {
	name string
	do   func([]byte) []byte
}

func waysToDamage(content []byte, random *rand.Rand) []namedDamage {
	size := len(bytes.TrimRight(content, "\x00"))
	if size == 0 {
		return []namedDamage{{"deleted", remove}}
	}
	at, early := random.IntN(size), random.IntN(min(size, 64))
	return []namedDamage{
		{"deleted", remove},
		{"zeroed", zero(0, size)},
		{fmt.Sprint("zeroed at ", at&^4095), zero(at&^4095, at&^4095+4096)},
		{fmt.Sprint("flipped at ", at), flip(at)},
		{fmt.Sprint("flipped at ", early), flip(early)},
		{fmt.Sprint("truncated at ", at), cut(at)},
	}
}

// Each file is damaged in each way, and some pairs of files are too.
func TestDamageToEachFile(t *testing.T) {
	gateways := map[string]*gateway{"one segment": newGateway(t, 0, 30, true)}
	if !testing.Short() {
		gateways["complete log"] = newGateway(t, 0, 110, false)
		gateways["stopped"] = newGateway(t, 40, 110, false)
		gateways["crashed"] = newGateway(t, 40, 110, true)
	}

	for name, g := range gateways {
		random, paths := rand.New(rand.NewPCG(testutil.Seed(t), 0)), filesIn(g.disk, "data")
		try := func(what string, all damages) {
			mode := local.RepairMode(random.IntN(3))
			t.Run(fmt.Sprint(name, ": ", what, ", mode ", mode), func(t *testing.T) {
				t.Parallel()
				disk := copyWith(t, g.disk, 1, all)
				const perBlock = 8
				if lost := g.survive(t, disk, g.harmTo(disk), mode); lost > perBlock && len(all) == 1 && strings.Contains(what, "flipped") {
					t.Errorf("one bit cost %d messages", lost)
				}
			})
		}
		for range testutil.Size(t, 1, 10) {
			for _, path := range paths {
				ways := waysToDamage(contentOf(g.disk, path), random)
				for _, way := range ways {
					try(path+" "+way.name, damages{path: way.do})
				}
				segments := filesIn(g.disk, "data/log")
				if other := segments[random.IntN(len(segments))]; other != path && other != segments[len(segments)-1] {
					a, b := ways[random.IntN(len(ways))], waysToDamage(contentOf(g.disk, other), random)[random.IntN(6)]
					try(fmt.Sprint(path, " ", a.name, " and ", other, " ", b.name), damages{path: a.do, other: b.do})
				}
			}
		}
	}
}

// everywhere damages each segment and each table.
func (g *gateway) everywhere() damages {
	log := filesIn(g.disk, "data/log")
	all := damages{log[0]: zero(0, 4096), log[1]: remove, log[len(log)-1]: zero(4096, 8192)}
	for _, path := range filesIn(g.disk, "data/view") {
		if strings.HasSuffix(path, ".sst") && len(contentOf(g.disk, path)) > 12000 {
			all[path] = flip(6000)
		}
	}
	return all
}

func TestCrashAtEveryOperationOfARepair(t *testing.T) {
	g := newGateway(t, 40, 110, true)
	damaged := copyWith(t, g.disk, 0, g.everywhere())
	h := g.harmTo(damaged)
	want := g.survive(t, copyWith(t, damaged, 0, nil), h, local.RepairNow)
	// Only make test-long tries every operation.
	stride := int64(testutil.Short(35, max(5/testutil.Size(t, 1, 5), 1)))
	for op, crashed := int64(1), true; crashed && !t.Failed(); op += stride {
		t.Run(fmt.Sprint(op), func(t *testing.T) {
			disk := copyWith(t, damaged, testutil.Seed(t)+uint64(op), nil)
			disk.Set(crashfs.Fault{At: op})
			s, err := g.open(disk, local.RepairNow)
			crashed = disk.Crashed()
			if err == nil {
				_ = s.Close() // it may crash too
			}
			if lost := g.survive(t, disk.Restart(), h, local.RepairNever); lost != want {
				t.Errorf("%d messages were lost instead of %d", lost, want)
			}
		})
	}
}

// A repair needs far less space than the data takes. If even that is missing, it says so, and loses
// nothing more.
func TestRepairOnANearlyFullDisk(t *testing.T) {
	g := newGateway(t, 600, 110, false)
	damaged, used := copyWith(t, g.disk, 0, g.everywhere()), int64(0)
	for _, path := range filesIn(damaged, "data") {
		used += int64(len(contentOf(damaged, path)))
	}
	h := g.harmTo(damaged)
	want := g.survive(t, copyWith(t, damaged, 0, nil), h, local.RepairNow)
	for free := int64(0); free <= used/2; free += used / 16 {
		disk := copyWith(t, damaged, 0, nil)
		disk.Limit(used + free)
		s, err := g.open(disk, local.RepairNow)
		disk.Limit(0)
		if err == nil {
			_ = s.Close() // the disk may have been full
		} else if free > used*7/16 || !strings.Contains(err.Error(), "free") {
			t.Errorf("with %d bytes used and %d free: %v", used, free, err)
		}
		if lost := g.survive(t, disk, h, local.RepairNow); lost != want {
			t.Errorf("with %d bytes free, %d messages were lost instead of %d", free, lost, want)
		}
	}
}

// The work of a repair is measured in the bytes that it reads.
func TestRepairGrowsLinearly(t *testing.T) {
	measure := func(n int) (read int64, log string) {
		g, out := newGateway(t, n/4, n, false), new(bytes.Buffer)
		all := g.everywhere()
		for _, path := range slices.Delete(filesIn(g.disk, "data/log"), 0, 2) {
			all[path] = zero(100, 4096)
		}
		disk := &badDisk{FS: copyWith(t, g.disk, 0, all)}
		g.opts.Logger, g.opts.MaxIndexBytes = slog.New(slog.NewTextHandler(out, nil)), -1
		testutil.Must(t, g.mustOpen(t, disk, local.RepairNow).Close())
		return disk.read.Load(), out.String()
	}
	small, _ := measure(400)
	if large, log := measure(4000); large > 15*small || strings.Count(log, "repair in progress") < 2 {
		t.Errorf("ten times the data raised the bytes read from %d to %d; the log is:\n%s", small, large, log)
	}
}
