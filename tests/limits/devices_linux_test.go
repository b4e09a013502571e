//go:build long

package limits

import (
	"io"
	"net/http"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

const devices = 10_000

// Without a memory limit, a fleet needs only a few times the anonymous memory that it needs in
// mosquitto.
func TestMemoryAgainstMosquitto(t *testing.T) {
	for _, c := range []struct {
		name   string
		factor float64
		run    func(*fleet) error
	}{
		{"storm", 3, (*fleet).storm},
		{"steady", 4, steady},
	} {
		t.Run(c.name, func(t *testing.T) {
			peaks := map[broker.Kind]int64{}
			for _, kind := range []broker.Kind{broker.Mosquitto, broker.Rocketmqtt} {
				b := broker.Start(t, broker.Options{Kind: kind, NoRace: true, Conf: []string{"set_tcp_nodelay true"}})
				f := newFleet(t, b.TCP, "fleet", devices)
				peaks[kind] = peakDuring(t, b.AnonymousRSS, func() { testutil.Must(t, c.run(f)) })
				t.Logf("%s: %d KiB, CPU time: %s", kind, peaks[kind]/kib, cpuTime(t, b))
				f.drop()
				b.Stop()
			}
			if factor := float64(peaks[broker.Rocketmqtt]) / float64(peaks[broker.Mosquitto]); factor > c.factor {
				t.Errorf("rocketmqtt used %.1f times the anonymous memory of mosquitto, want at most %v", factor, c.factor)
			}
		})
	}
}

// steady sends each device one message per second, for half a minute.
func steady(f *fleet) error {
	const rounds, parts = 30, 20
	slices := make([]fleet, parts)
	for i := range slices {
		slices[i] = fleet{f.addr, f.name, f.devices[i*len(f.devices)/parts:][:len(f.devices)/parts]}
		if err := slices[i].join(); err != nil {
			return err
		}
	}
	tick := time.NewTicker(time.Second / parts)
	defer tick.Stop()
	for round := range rounds {
		for _, part := range slices {
			<-tick.C
			if err := part.send(1, round, round, 100); err != nil {
				return err
			}
			if err := part.receive(round); err != nil {
				return err
			}
		}
	}
	return nil
}

// An idle connection with one subscription takes at most 2.5 KiB of live heap.
func TestIdleHeap(t *testing.T) {
	const perConnection = 2560
	t.Setenv("GOGC", "1") // leaves almost no garbage in the heap
	b := broker.Start(t, broker.Options{NoRace: true, Exporter: true})
	heap := func() int64 {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+b.Exporter+"/metrics", nil)
		testutil.Must(t, err)
		resp, err := http.DefaultClient.Do(r)
		testutil.Must(t, err)
		defer resp.Body.Close()
		page, err := io.ReadAll(resp.Body)
		testutil.Must(t, err)
		n, err := strconv.ParseFloat(string(regexp.MustCompile(`(?m)^go_memstats_heap_alloc_bytes (.*)`).FindSubmatch(page)[1]), 64)
		testutil.Must(t, err)
		return int64(n)
	}
	before, each := heap(), int64(0)
	connectIdle(t, b.TCP, devices, false, 0)
	testutil.Within(testutil.Timeout, func() bool {
		each = (heap() - before) / devices
		return each <= perConnection
	})
	t.Logf("%d bytes per connection", each)
	if each > perConnection {
		t.Errorf("an idle connection takes %d bytes of live heap, want at most %d", each, perConnection)
	}
}
