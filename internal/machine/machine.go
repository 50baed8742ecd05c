// Package machine finds the cores, memory and open files that the process may use.
package machine

import (
	"bufio"
	"bytes"
	"io/fs"
	"math"
	"path"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"

	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/internal/platform"
)

// Resources are what the node may use of its machine.
type Resources struct {
	Cores      int // that the node uses
	CoresFound int // that the machine, its container or GOMAXPROCS allows

	Memory uint64 // bytes; 0: nothing is known
	Source string // where Memory was found
	Files  int    // that may be open, sockets included; 0: nothing is known

	KeyMemory uint64 // bytes that were taken off Memory for the keys of Redis clients

	// Limit is the memory below which the node has to stay, less KeyMemory. Memory only sizes caches and buffers.
	Limit       uint64
	LimitSource string
	Pool        *memory.Pool // divides Limit
}

// Configure applies storage.memory-limit and storage.memory to the memory that was found. 0 means auto.
func (r *Resources) Configure(limit, hint uint64) {
	if r.Source == sourceAssumed && max(limit, hint) > r.Memory { // The user knows better than a guess.
		r.Memory = max(limit, hint)
	}
	if limit > 0 && limit <= r.Memory {
		r.Memory, r.Source = limit, "storage.memory-limit"
	}
	r.Limit, r.LimitSource = r.Memory, r.Source
	if hint > 0 {
		r.Memory, r.Source = hint, "storage.memory"
	}
}

// SetAside takes the memory of the keys off the rest, and makes the pool.
func (r *Resources) SetAside(keys uint64) {
	r.KeyMemory = keys
	r.Limit -= min(keys, r.Limit/2) // The keys follow storage.memory, which may exceed the limit.
	r.Memory = min(r.Memory-keys, r.Limit)
	r.Pool = memory.NewPool(int64(min(r.Limit, math.MaxInt64)))
}

const sourceAssumed = "assumed"

// fallbackMemory is assumed where nothing tells how much there is.
const fallbackMemory = 1 << 30

// FindResources reads the memory of the machine and the limits of the control
// group (versions 1 and 2) from root, the file system's root. Cores are those
// that the runtime found: it knows the group's limit by itself. Systems without
// these files are asked directly.
func FindResources(root fs.FS) Resources { return findResources(root, platform.SystemLimits()) }

func findResources(root fs.FS, system platform.Limits) Resources {
	r := Resources{Cores: runtime.GOMAXPROCS(0), Memory: system.MemoryBytes, Source: "machine", Files: system.OpenFiles}
	r.CoresFound = r.Cores
	if m, ok := machineMemory(root); ok {
		r.Memory, r.Source = m, "machine"
	}
	if m, ok := groupMemory(root); ok && (r.Memory == 0 || m < r.Memory) {
		r.Memory, r.Source = m, "control group"
	}
	if r.Memory == 0 {
		r.Memory, r.Source = fallbackMemory, sourceAssumed
	}
	return r
}

// StoreFiles is the store's share of the files that may be open.
func (r Resources) StoreFiles() int { return r.Files / 4 }

// Connections returns how many connections may be open: as many as asked for, but
// half of the files are for what the node itself opens.
func (r Resources) Connections(wanted int) int {
	if r.Files == 0 {
		return wanted
	}
	return min(wanted, max(r.Files/2, 1))
}

// LimitMemory sets the garbage collector's soft limit to 85 % of the memory
// there is, unless the user did so by GOMEMLIMIT. It returns the limit in force.
func LimitMemory(r Resources, userSet bool) int64 {
	if !userSet {
		debug.SetMemoryLimit(int64(min(r.Memory/100*aimPercent, math.MaxInt64)))
	}
	return debug.SetMemoryLimit(-1)
}

// The Go runtime, the store and each pool of buffers keep memory for each core, which no budget counts.
// So a node uses one core for each bytesPerCore of its memory limit, but coresMin under any limit.
const (
	bytesPerCore = 32 << 20
	coresMin     = 2
)

// LimitCores lowers Cores and GOMAXPROCS to what the memory limit can carry, even if the user has set GOMAXPROCS.
func (r *Resources) LimitCores() {
	// Only a node that has too many cores sets GOMAXPROCS: after that the runtime no longer follows its container's limit.
	if most := max(r.Limit/bytesPerCore, coresMin); uint64(r.Cores) > most {
		r.Cores = int(most)
		runtime.GOMAXPROCS(r.Cores)
	}
}

func machineMemory(root fs.FS) (uint64, bool) {
	text, err := fs.ReadFile(root, "proc/meminfo")
	if err != nil {
		return 0, false
	}
	for lines := bufio.NewScanner(bytes.NewReader(text)); lines.Scan(); {
		fields := strings.Fields(lines.Text())
		if len(fields) == 3 && fields[0] == "MemTotal:" && fields[2] == "kB" {
			kib, err := strconv.ParseUint(fields[1], 10, 53)
			return kib << 10, err == nil && kib > 0
		}
	}
	return 0, false
}

// groupMemory returns the smallest limit of the process's control group and of
// the groups above it.
func groupMemory(root fs.FS) (uint64, bool) {
	text, err := fs.ReadFile(root, "proc/self/cgroup")
	if err != nil {
		return 0, false
	}
	lowest := uint64(math.MaxUint64)
	for lines := bufio.NewScanner(bytes.NewReader(text)); lines.Scan(); {
		// hierarchy:controllers:path; hierarchy 0 without controllers is version 2.
		parts := strings.SplitN(lines.Text(), ":", 3)
		if len(parts) != 3 {
			continue
		}
		switch {
		case parts[0] == "0" && parts[1] == "":
			lowest = min(lowest, lowestLimit(root, "sys/fs/cgroup", parts[2], "memory.max"))
		case strings.Contains(","+parts[1]+",", ",memory,"):
			lowest = min(lowest, lowestLimit(root, "sys/fs/cgroup/memory", parts[2], "memory.limit_in_bytes"))
		}
	}
	// Version 1 says "no limit" by a number near 2^63.
	return lowest, lowest < 1<<60
}

// throttleFile has the size above which the kernel slows a group down until it hardly
// runs. The soft limit of version 1 is none: it only says who gives memory back first.
const throttleFile = "memory.high"

// lowestLimit walks from the group up to the mount, and reads the file of the limit and
// throttleFile. Inside a container the
// group's path is that of the host while the mount shows only what is below
// it, so folders that are not there are passed over.
func lowestLimit(root fs.FS, mount, group, file string) uint64 {
	lowest := uint64(math.MaxUint64)
	for dir := path.Clean("/" + group); ; dir = path.Dir(dir) {
		for _, name := range []string{file, throttleFile} {
			text, err := fs.ReadFile(root, path.Join(mount, dir, name))
			if err != nil {
				continue
			}
			if n, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64); err == nil && n > 0 {
				lowest = min(lowest, n)
			}
		}
		if dir == "/" {
			return lowest
		}
	}
}
