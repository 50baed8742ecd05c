//go:build e2e && linux

package diskkeys

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

var (
	serverNames  = flag.String("servers", "varve,bare,kvrocks,etcd", "the servers, in the order in which they run")
	rowNames     = flag.String("rows", "few,hits,c,b,a,overwrite,sustained,neighbour,cold", "the rows that follow the load, in order")
	keyCount     = flag.Int("keys", 1_000_000, "keys in the store")
	requestCount = flag.Int("requests", 200_000, "requests of each YCSB workload")
	clientCount  = flag.Int("clients", 16, "connections that send single reads and writes")
	cacheMiB     = flag.Int("cache", 58, "MiB of Varve's block and row caches together, which Kvrocks gets for blocks")
	varveFlags   = flag.String("varve-flags", "", "further arguments for Varve")
	kvrocksFlags = flag.String("kvrocks-flags", "", "further arguments for Kvrocks")
	valueKind    = flag.String("values", "text", "text; objects, which are JSON; or quoted, which sends those objects as strings")
	flushes      = flag.Bool("flush", true, "count the flush of the last memtable, for which Varve waits half a minute")
)

var starters = map[string]func(*testing.B) *server{"varve": startVarve, "bare": startBare, "kvrocks": startKvrocks, "etcd": startEtcd}

// BenchmarkKeys prints each figure when it is measured, and a table of all at the end.
func BenchmarkKeys(b *testing.B) {
	servers, picked := pick(b, *serverNames, starters), pick(b, *rowNames, rows)
	if *keyCount < workingSet() || min(*requestCount, *clientCount, *cacheMiB) < 1 {
		b.Fatalf("-keys must be at least %d, and -requests, -clients and -cache at least 1", workingSet())
	}
	if !slices.Contains([]string{"text", "objects", "quoted"}, *valueKind) {
		b.Fatal("-values is text, objects or quoted")
	}
	if *valueKind != "text" && slices.Contains(servers, "bare") {
		b.Fatal("the bare server reads only -values text: leave it out of -servers")
	}
	var disk unix.Statfs_t
	must(b, unix.Statfs(b.TempDir(), &disk))
	if disk.Type == unix.TMPFS_MAGIC {
		b.Fatal("the temporary directory is in memory: set GOTMPDIR to a directory on a disk")
	}
	results := &table{figures: map[string]map[string]float64{}}
	for _, name := range servers {
		b.Run(name, func(b *testing.B) {
			r := &run{b: b, name: name, server: starters[name](b), data: newDataset(*keyCount), results: results}
			r.load()
			for _, row := range picked {
				rows[row](r)
			}
			r.report("peak memory, MiB", r.procField("status", "VmHWM:")/1024)
		})
	}
	results.print(servers)
}

// pick splits a list of names, all of which must be known.
func pick[T any](b *testing.B, list string, known map[string]T) []string {
	names := strings.Fields(strings.ReplaceAll(list, ",", " "))
	for _, name := range names {
		if _, ok := known[name]; !ok {
			b.Fatalf("%q is unknown: the defaults of -servers and -rows have all names", name)
		}
	}
	return names
}

func must(b *testing.B, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

type table struct {
	measures []string                      // in the order of their first figures
	figures  map[string]map[string]float64 // by measure and server
}

func (t *table) add(measure, server string, figure float64) {
	if !slices.Contains(t.measures, measure) {
		t.measures = append(t.measures, measure)
		t.figures[measure] = map[string]float64{}
	}
	t.figures[measure][server] = figure
}

func (t *table) print(servers []string) {
	fmt.Printf("\n| %d keys | %s | varve / kvrocks |\n", *keyCount, strings.Join(servers, " | "))
	fmt.Printf("|---|%s\n", strings.Repeat("--:|", len(servers)+1))
	for _, measure := range t.measures {
		figures := t.figures[measure]
		cells := make([]string, len(servers)+1)
		for i, server := range servers {
			if figure, ok := figures[server]; ok {
				cells[i] = fmt.Sprintf("%.2f", figure)
			}
		}
		if figures["varve"] > 0 && figures["kvrocks"] > 0 {
			cells[len(servers)] = fmt.Sprintf("%.2f", figures["varve"]/figures["kvrocks"])
		}
		fmt.Printf("| %s | %s |\n", measure, strings.Join(cells, " | "))
	}
}
