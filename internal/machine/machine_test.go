package machine

import (
	"io/fs"
	"runtime"
	"runtime/debug"
	"testing"
	"testing/fstest"

	"github.com/varve-db/varve/internal/platform"
)

func TestFindResources(t *testing.T) {
	const meminfo = "MemTotal:       16000000 kB\nMemFree:         1000 kB\n"
	cases := []struct {
		name   string
		files  map[string]string
		memory uint64
		source string
	}{
		{"nothing known", nil, fallbackMemory, "assumed"},
		{"machine", map[string]string{"proc/meminfo": meminfo}, 16000000 << 10, "machine"},
		{"version 2", map[string]string{"proc/meminfo": meminfo, "proc/self/cgroup": "0::/app/a\n",
			"sys/fs/cgroup/app/a/memory.max": "max\n", "sys/fs/cgroup/app/memory.max": "1073741824\n"}, 1 << 30, "control group"},
		{"version 2, nearer and lower", map[string]string{"proc/meminfo": meminfo, "proc/self/cgroup": "0::/app/a\n",
			"sys/fs/cgroup/app/a/memory.max": "536870912\n", "sys/fs/cgroup/app/memory.max": "1073741824\n"}, 512 << 20, "control group"},
		{"version 2, throttled below the limit", map[string]string{"proc/meminfo": meminfo, "proc/self/cgroup": "0::/app/a\n",
			"sys/fs/cgroup/app/a/memory.max": "1073741824\n", "sys/fs/cgroup/app/a/memory.high": "805306368\n"}, 768 << 20, "control group"},
		{"version 2, throttled by the group above", map[string]string{"proc/meminfo": meminfo, "proc/self/cgroup": "0::/app/a\n",
			"sys/fs/cgroup/app/a/memory.max": "max\n", "sys/fs/cgroup/app/a/memory.high": "max\n", "sys/fs/cgroup/app/memory.high": "805306368\n"}, 768 << 20, "control group"},
		{"version 1, throttled", map[string]string{"proc/meminfo": meminfo, "proc/self/cgroup": "4:memory:/app/a\n",
			"sys/fs/cgroup/memory/app/memory.limit_in_bytes": "2147483648\n", "sys/fs/cgroup/memory/app/a/memory.high": "805306368\n"}, 768 << 20, "control group"},
		{"version 2 in a container that sees its group as the root", map[string]string{"proc/meminfo": meminfo, "proc/self/cgroup": "0::/\n",
			"sys/fs/cgroup/memory.max": "268435456\n"}, 256 << 20, "control group"},
		{"version 1", map[string]string{"proc/meminfo": meminfo, "proc/self/cgroup": "3:cpu,cpuacct:/x\n4:memory:/docker/abc\n",
			"sys/fs/cgroup/memory/memory.limit_in_bytes": "2147483648\n"}, 2 << 30, "control group"},
		{"version 1 without a limit", map[string]string{"proc/meminfo": meminfo, "proc/self/cgroup": "4:memory:/\n",
			"sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n"}, 16000000 << 10, "machine"},
		{"group larger than the machine", map[string]string{"proc/meminfo": meminfo, "proc/self/cgroup": "0::/\n",
			"sys/fs/cgroup/memory.max": "99999999999999\n"}, 16000000 << 10, "machine"},
		{"nonsense", map[string]string{"proc/meminfo": "MemTotal: lots kB\n", "proc/self/cgroup": "what\n0::/\n",
			"sys/fs/cgroup/memory.max": "-5\n"}, fallbackMemory, "assumed"},
	}
	for _, c := range cases {
		root := fstest.MapFS{}
		for name, text := range c.files {
			root[name] = &fstest.MapFile{Data: []byte(text)}
		}
		got := findResources(fs.FS(root), platform.Limits{})
		if got.Memory != c.memory || got.Source != c.source || got.Cores < 1 {
			t.Errorf("%s: got %+v, want %d from %s", c.name, got, c.memory, c.source)
		}
	}
}

func TestResourcesWithoutProc(t *testing.T) {
	r := findResources(fstest.MapFS{}, platform.Limits{MemoryBytes: 8 << 30, OpenFiles: 256})
	if r.Memory != 8<<30 || r.Source != "machine" || r.Files != 256 {
		t.Errorf("got %+v", r)
	}
}

func TestFilesBoundConnections(t *testing.T) {
	for files, want := range map[int]int{1024: 512, 20000: 4096, 0: 4096, 1: 1} {
		r := findResources(fstest.MapFS{}, platform.Limits{OpenFiles: files})
		if got := r.Connections(4096); got != want {
			t.Errorf("%d files: %d connections, want %d", files, got, want)
		}
	}
}

func TestLimitMemory(t *testing.T) {
	before := debug.SetMemoryLimit(-1)
	defer debug.SetMemoryLimit(before)
	if got := LimitMemory(Resources{Memory: 1 << 30}, true); got != before {
		t.Errorf("changed what the user set: %d", got)
	}
	if got := LimitMemory(Resources{Memory: 1 << 30}, false); got != (1<<30)/100*85 {
		t.Errorf("got %d, want 85 %% of a GiB", got)
	}
}

func TestTheMemoryLimitBoundsTheCores(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	for _, c := range []struct {
		found       int
		limit, hint uint64
		want        int
	}{
		{384, 128 << 20, 0, 4},
		{384, 2 << 30, 128 << 20, 64},
		{384, 16 << 30, 0, 384},
		{384, 16 << 20, 0, 2},
		{1, 16 << 20, 0, 1},
	} {
		runtime.GOMAXPROCS(c.found)
		r := findResources(fstest.MapFS{}, platform.Limits{MemoryBytes: 1 << 40})
		r.Configure(c.limit, c.hint)
		r.LimitCores()
		if used := runtime.GOMAXPROCS(0); used != c.want || r.Cores != c.want || r.CoresFound != c.found {
			t.Errorf("%+v: GOMAXPROCS is %d, and the node counts on %d of %d cores", c, used, r.Cores, r.CoresFound)
		}
	}
}
