package memory

import (
	"runtime/metrics"
	"time"
)

const (
	paceBytes = 128 << 10 // between two looks at the memory
	paceStep  = time.Millisecond
	// paceSteps limits one pause, so that the work still ends if live data exceeds the limit.
	paceSteps = 20
)

// Pacer keeps work that produces garbage at the speed of the CPU, such as a scan of a database,
// from outrunning the garbage collector. Go's memory limit is soft: on a busy machine, such work
// allocates a third of a small heap during one collection. The zero value is ready for use by one
// goroutine.
type Pacer struct{ bytes int }

// Add records that n bytes have been processed. It pauses while the process is above Go's limit.
func (p *Pacer) Add(n int) {
	p.bytes += n
	if p.bytes < paceBytes {
		return
	}
	p.bytes = 0
	for i := 0; i < paceSteps && isAboveLimit(); i++ {
		time.Sleep(paceStep)
	}
}

func isAboveLimit() bool {
	s := []metrics.Sample{
		{Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/released:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
		{Name: "/gc/gomemlimit:bytes"},
	}
	metrics.Read(s)
	return s[0].Value.Uint64()-s[1].Value.Uint64()-s[2].Value.Uint64() > s[3].Value.Uint64()
}
