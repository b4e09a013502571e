// Package profile writes the profiles of the Go runtime, under the names of net/http/pprof.
//
// That package cannot be used. Importing it adds its handlers to the http.DefaultServeMux of an
// embedding program, and one of them shows the command line, which may contain secrets.
package profile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"runtime/pprof"
	"runtime/trace"
	"slices"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
)

// ErrBusy means that another recording of the same kind is running.
var ErrBusy = errors.New("this profile is already being recorded")

// maxSnapshots limits the concurrent snapshots, each of which may copy the stack of every
// goroutine.
const maxSnapshots = 2

// Names returns the names of all profiles. "profile" is the CPU profile.
func Names() []string {
	return []string{"allocs", "block", "goroutine", "heap", "mutex", "profile", "threadcreate", "trace"}
}

// IsRecorded reports whether a profile is recorded over a period, as opposed to a snapshot.
func IsRecorded(name string) bool {
	return slices.Contains([]string{"block", "mutex", "profile", "trace"}, name)
}

// Request selects a profile.
type Request struct {
	Name   string        // one of Names
	Period time.Duration // for a recorded profile; 0 selects the default
	Debug  int           // see pprof.Profile.WriteTo
	GC     bool          // collect garbage before a snapshot
}

// Writer writes profiles. It is safe for concurrent use.
type Writer struct {
	snapshots chan struct{}
	recording sync.Map // has a key for each profile that is being recorded
}

// NewWriter returns a Writer.
func NewWriter() *Writer { return &Writer{snapshots: make(chan struct{}, maxSnapshots)} }

// Write writes a profile to w. A recording ends early when ctx is done.
func (p *Writer) Write(ctx context.Context, w io.Writer, r Request) error {
	if !IsRecorded(r.Name) {
		return p.snapshot(ctx, w, r)
	}
	if _, busy := p.recording.LoadOrStore(r.Name, true); busy {
		return ErrBusy
	}
	defer p.recording.Delete(r.Name)
	switch {
	case r.Name == "profile":
		return record(ctx, w, cmp.Or(r.Period, 30*time.Second), pprof.StartCPUProfile, pprof.StopCPUProfile)
	case r.Name == "trace":
		return record(ctx, w, cmp.Or(r.Period, time.Second), trace.Start, trace.Stop)
	case r.Period > 0:
		sampleContention(ctx, r)
	}
	return p.snapshot(ctx, w, r)
}

func record(ctx context.Context, w io.Writer, period time.Duration, start func(io.Writer) error, stop func()) error {
	if err := start(w); err != nil { // an embedding program is recording
		return fmt.Errorf("%w: %w", ErrBusy, err)
	}
	defer stop()
	syncutil.Sleep(ctx, period)
	return nil
}

// sampleContention turns on the block or mutex profile for a while. They cost too much to stay on.
func sampleContention(ctx context.Context, r Request) {
	if r.Name == "mutex" {
		const oneIn = 10
		defer runtime.SetMutexProfileFraction(runtime.SetMutexProfileFraction(oneIn))
	} else {
		runtime.SetBlockProfileRate(int(100 * time.Microsecond))
		defer runtime.SetBlockProfileRate(0) // the runtime does not reveal the previous rate
	}
	syncutil.Sleep(ctx, r.Period)
}

func (p *Writer) snapshot(ctx context.Context, w io.Writer, r Request) error {
	select {
	case p.snapshots <- struct{}{}:
		defer func() { <-p.snapshots }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if r.GC {
		runtime.GC()
	}
	return pprof.Lookup(r.Name).WriteTo(w, r.Debug)
}
