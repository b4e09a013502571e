//go:build profile

package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/pprof"
	"time"
)

// init writes a CPU profile and a heap profile to $PROFILE_DIR, five seconds after the start of the
// process. See bench/README.md.
func init() {
	time.AfterFunc(time.Second, func() { // the clients have connected and warmed up
		if err := writeProfiles(filepath.Join(os.Getenv("PROFILE_DIR"), fmt.Sprint(os.Getpid()))); err != nil {
			fmt.Fprintln(os.Stderr, "failed to write the profiles:", err)
		}
	})
}

func writeProfiles(prefix string) error {
	cpu, err := os.Create(prefix + ".cpu")
	if err != nil {
		return err
	}
	err = pprof.StartCPUProfile(cpu)
	time.Sleep(4 * time.Second)
	pprof.StopCPUProfile()
	err = errors.Join(err, cpu.Close())
	if err != nil {
		return err
	}
	heap, err := os.Create(prefix + ".heap")
	if err != nil {
		return err
	}
	return errors.Join(pprof.WriteHeapProfile(heap), heap.Close())
}
