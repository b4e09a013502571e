package memory

import (
	"io/fs"
	"math"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
)

// DefaultLimit returns the memory limit of the process's cgroup or, without one, half of the
// physical memory. source says which.
func DefaultLimit() (limit int64, source string) { return defaultLimit(os.DirFS("/"), physical()) }

func defaultLimit(root fs.FS, physical int64) (limit int64, source string) {
	limit = cgroupLimit(root)
	switch {
	case limit < math.MaxInt64 && (physical == 0 || limit < physical):
		source = "the cgroup's memory limit"
	case physical > 0:
		limit, source = physical/2, "half of the physical memory"
	default:
		limit, source = 1<<30, "the size of the physical memory is unknown"
	}
	// A 32-bit process runs out of addresses at about 2 GiB.
	return min(limit, math.MaxInt) / mib * mib, source
}

// cgroupLimit returns the lowest limit of the process's cgroup and its ancestors, or
// math.MaxInt64. See cgroups(7) and proc_pid_mountinfo(5) for the formats.
func cgroupLimit(root fs.FS) int64 {
	lowest := int64(math.MaxInt64)
	groups, _ := fs.ReadFile(root, "proc/self/cgroup") // other systems have neither file
	mounts, _ := fs.ReadFile(root, "proc/self/mountinfo")
	for line := range strings.Lines(string(groups)) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(fields) < 3 {
			continue
		}
		// Above memory.high, the kernel throttles the process until it is of no use.
		kind, files := "cgroup2", []string{"memory.max", "memory.high"}
		if hasMemory(fields[1]) {
			kind, files = "cgroup", []string{"memory.limit_in_bytes", "memory.stat"}
		} else if fields[1] != "" {
			continue
		}
		for _, dir := range cgroupDirs(root, string(mounts), kind, fields[2]) {
			for _, name := range files {
				lowest = min(lowest, readLimit(root, path.Join(dir, name)))
			}
		}
	}
	return lowest
}

// readLimit returns the limit in a file, or math.MaxInt64.
func readLimit(root fs.FS, file string) int64 {
	content, _ := fs.ReadFile(root, file)
	text := string(content)
	// This value includes the ancestors that a container cannot see, such as its task on ECS.
	// Version 2 has no equivalent.
	if _, rest, found := strings.Cut(text, "hierarchical_memory_limit "); found {
		text, _, _ = strings.Cut(rest, "\n")
	}
	// "max" means no limit, and so does a number close to the maximum in version 1.
	if n, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64); err == nil && n > 0 && n < 1<<60 {
		return n
	}
	return math.MaxInt64
}

func hasMemory(controllers string) bool {
	return slices.Contains(strings.Split(controllers, ","), "memory")
}

// cgroupDirs returns the directories of a cgroup and its ancestors in the mounts of a kind.
func cgroupDirs(root fs.FS, mounts, kind, group string) (dirs []string) {
	unescape := strings.NewReplacer(`\040`, " ", `\134`, `\`).Replace
	for line := range strings.Lines(mounts) {
		before, after, _ := strings.Cut(line, " - ")
		mount, system := strings.Fields(before), strings.Fields(after)
		if len(mount) < 5 || len(system) < 3 || system[0] != kind || (kind == "cgroup" && !hasMemory(system[2])) {
			continue
		}
		dir := path.Join(".", unescape(mount[4]))
		below, inside := locateCgroup(root, dir, unescape(mount[3]), group)
		if !inside {
			continue
		}
		dirs = append(dirs, dir)
		for name := range strings.FieldsFuncSeq(below, func(r rune) bool { return r == '/' }) {
			dir = path.Join(dir, name)
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// locateCgroup returns the path of a cgroup below dir, where the cgroup named mounted is mounted. A
// container often has only its own part of the hierarchy mounted.
func locateCgroup(root fs.FS, dir, mounted, group string) (below string, inside bool) {
	below, inside = strings.CutPrefix(group+"/", strings.TrimSuffix(mounted, "/")+"/")
	if inside {
		return below, !strings.HasPrefix(below, "../")
	}
	if strings.ReplaceAll(mounted, "/..", "") != "" {
		return "", false
	}
	// The mount comes from outside the cgroup namespace, which hides the names in between. For
	// example, "/../.." is two levels above the namespace. See cgroup_namespaces(7).
	candidates, _ := fs.Glob(root, path.Join(dir, strings.ReplaceAll(mounted, "..", "*")))
	for _, namespace := range candidates {
		own := path.Join(namespace, group)
		members, _ := fs.ReadFile(root, path.Join(own, "cgroup.procs"))
		if slices.Contains(strings.Fields(string(members)), strconv.Itoa(os.Getpid())) {
			return strings.TrimPrefix(own, dir), true
		}
	}
	return "", true
}
