package memory

import (
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// ReleaseExecutable removes the pages of the program file from the resident memory. Startup touches
// much code that never runs again. The pages stay in the page cache, so the kernel maps those that
// are still needed without reading the disk. Only the main program should call it.
func ReleaseExecutable() {
	// A failure only leaves more pages resident, which the kernel can still reclaim.
	path, err := os.Readlink("/proc/self/exe")
	if err != nil {
		return
	}
	smaps, _ := os.ReadFile("/proc/self/smaps")
	for _, m := range unmodifiedMappings(string(smaps), path) {
		_, _, _ = unix.Syscall(unix.SYS_MADVISE, m.start, m.end-m.start, unix.MADV_DONTNEED)
	}
}

type mapping struct{ start, end uintptr }

// unmodifiedMappings returns the read-only mappings of a file that have no private pages. The
// others would lose their changes, such as the relocations of a position-independent program or a
// debugger's breakpoints. See proc_pid_smaps(5) for the format.
func unmodifiedMappings(smaps, path string) (found []mapping) {
	var m mapping
	var isCandidate bool
	for line := range strings.Lines(smaps) {
		switch fields := strings.Fields(line); {
		case len(fields) < 2:
		case !strings.HasSuffix(fields[0], ":"):
			_, err := fmt.Sscanf(fields[0], "%x-%x", &m.start, &m.end)
			isReadOnly := fields[1] == "r--p" || fields[1] == "r-xp"
			isCandidate = err == nil && m.start < m.end && isReadOnly && strings.HasSuffix(line, " "+path+"\n")
		case isCandidate && fields[0] == "Anonymous:" && fields[1] == "0":
			found = append(found, m)
		}
	}
	return found
}
