package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"time"

	"github.com/varve-db/varve/internal/sleep"
)

// These scenarios are about costs that must not grow with the store. Only Varve and its baseline take part.

const (
	keysPerBatch = 1000
	// keysPerSecond is how fast a node searches all its keys once for expired ones.
	keysPerSecond = 10_000
	idleSpan      = 20 * time.Second
)

// printRows prints a table with a row of each Varve.
func printRows(servers []*running, head string, row func(*running) (string, error)) (setReport, error) {
	fmt.Println(head)
	for _, s := range servers {
		if !s.isVarve() {
			continue
		}
		cells, err := row(s)
		if err != nil {
			return setReport{}, fmt.Errorf("%s: %w", s.name, err)
		}
		fmt.Printf("| %s | %s |\n", s.name, cells)
		discard([]*running{s})
	}
	fmt.Println()
	return setReport{}, nil
}

// measureDiskKeys reads keys that fit into the cache and keys that do not, and watches the idle node.
func measureDiskKeys(ctx context.Context, o options, servers []*running) (setReport, error) {
	n := o.queries.scaled(1_000_000)
	head := fmt.Sprintf("diskkeys: %d values of 200 bytes\n\n", n) +
		"| server | idle and empty, CPU ms/s | idle with the keys | cached GET, CPU µs | any GET | folder, MB |\n|---|---:|---:|---:|---:|---:|"
	return printRows(servers, head, func(s *running) (string, error) {
		if err := s.open(ctx, "--storage.memory=512MiB"); err != nil {
			return "", err
		}
		empty, err := s.idleCost(ctx, idleSpan/4)
		if err == nil {
			err = s.changeKeys(ctx, "put", n)
		}
		if err != nil {
			return "", err
		}
		var gets [2]time.Duration
		random := rand.New(rand.NewPCG(1, 2))
		full, err := s.idleCost(ctx, time.Duration(n/keysPerSecond)*time.Second+idleSpan)
		for i, among := range []int{max(n/50, 1), n} {
			if err == nil {
				gets[i], err = s.getCost(ctx, 10_000, func() string { return "/" + numberedKey(random.IntN(among)) })
			}
		}
		if err != nil {
			return "", err
		}
		size, err := diskUsage(s.dir)
		return fmt.Sprintf("%.1f | %.1f | %d | %d | %d", empty, full, gets[0].Microseconds(), gets[1].Microseconds(), size/1e6), err
	})
}

// measureQueue polls the first key of a queue before and after most keys are deleted.
func measureQueue(ctx context.Context, o options, servers []*running) (setReport, error) {
	n := o.queries.scaled(50_000)
	head := fmt.Sprintf("queue: %d deletions\n\n| server | poll before, CPU µs | just after | 15 s later |\n|---|---:|---:|---:|", n)
	return printRows(servers, head, func(s *running) (string, error) {
		err := s.open(ctx)
		var polls [3]time.Duration
		for i, before := range []func() error{
			func() error { return s.changeKeys(ctx, "put", n+100) },
			func() error { return s.changeKeys(ctx, "delete", n) },
			func() error { sleep.For(ctx, 15*time.Second); return ctx.Err() },
		} {
			if err == nil {
				err = before()
			}
			if err == nil {
				polls[i], err = s.getCost(ctx, 200, func() string { return "?limit=1" })
			}
		}
		return fmt.Sprintf("%d | %d | %d", polls[0].Microseconds(), polls[1].Microseconds(), polls[2].Microseconds()), err
	})
}

// measureBackup backs up an idle store twice.
func measureBackup(ctx context.Context, o options, servers []*running) (setReport, error) {
	n := o.queries.scaled(100_000)
	fleet := load{args: []string{fmt.Sprint("--series=", n), fmt.Sprint("--samples=", 100*n), "--start=-1h"}}
	head := fmt.Sprintf("backup: %d series\n\n| server | backup, MB | read by the first, MB | by the second |\n|---|---:|---:|---:|", n)
	return printRows(servers, head, func(s *running) (string, error) {
		to := s.dir + "-backups"
		err := s.open(ctx, "--backup.to="+to, "--backup.schedule=none")
		if err == nil {
			_, err = s.process.send(ctx, fleet, o.varve)
		}
		if err == nil {
			err = s.seal(ctx)
		}
		var read [2]float64
		var reply struct{ Data struct{ Bytes float64 } }
		for i := 0; err == nil && i < len(read); i++ {
			read[i], err = s.readDuring(func() error { return send(ctx, http.MethodPost, s.process.base+"/api/v1/admin/backup", &reply) })
		}
		return fmt.Sprintf("%.1f | %.1f | %.2f", reply.Data.Bytes/1e6, read[0]/1e6, read[1]/1e6), err
	})
}

func numberedKey(i int) string { return fmt.Sprintf("key%09d", i) }

// changeKeys puts or deletes the first n keys, and waits until the server is quiet. Batches come in random order.
func (s *running) changeKeys(ctx context.Context, op string, n int) error {
	type operation struct {
		Op    string `json:"op"`
		Key   string `json:"key"`
		Value string `json:"value,omitempty"`
	}
	random := rand.New(rand.NewPCG(3, 4))
	for _, batch := range random.Perm((n + keysPerBatch - 1) / keysPerBatch) {
		var operations []operation
		for i := batch * keysPerBatch; i < min((batch+1)*keysPerBatch, n); i++ {
			one := operation{Op: op, Key: numberedKey(i)}
			for field := 0; op == "put" && field < 8; field++ {
				one.Value += fmt.Sprintf("field_%d=%016x;", field, random.Uint64())
			}
			operations = append(operations, one)
		}
		body, err := json.Marshal(map[string]any{"operations": operations})
		if err != nil {
			return err
		}
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, s.process.base+"/kv/v1/bench", bytes.NewReader(body))
		if err != nil {
			return err
		}
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return err
		}
		text, err := io.ReadAll(response.Body)
		response.Body.Close()
		if err != nil || response.StatusCode/100 != 2 {
			return fmt.Errorf("%s keys: %s: %s, %v", op, response.Status, tail(text), err)
		}
	}
	_, err := cpuOnceQuiet(s.process.pid())
	return err
}

// getCost returns the mean CPU time of GETs below the keyspace.
func (s *running) getCost(ctx context.Context, times int, rest func() string) (time.Duration, error) {
	cpu, err := s.cpuDuring(func() (err error) {
		for i := 0; err == nil && i < times; i++ {
			err = send(ctx, http.MethodGet, s.process.base+"/kv/v1/bench"+rest(), nil)
		}
		return err
	})
	return cpu / time.Duration(times), err
}

// idleCost returns the milliseconds of CPU time in a second, after a wait.
func (s *running) idleCost(ctx context.Context, wait time.Duration) (float64, error) {
	sleep.For(ctx, wait)
	cpu, err := s.cpuDuring(func() error {
		sleep.For(ctx, idleSpan)
		return ctx.Err()
	})
	return 1000 * cpu.Seconds() / idleSpan.Seconds(), err
}

// readDuring returns the bytes that the server reads while work runs, also from the page cache.
func (s *running) readDuring(work func() error) (float64, error) {
	read := func() (n float64, err error) {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", s.process.pid()))
		if err == nil {
			_, err = fmt.Sscanf(string(text), "rchar: %f", &n)
		}
		return n, err
	}
	before, err := read()
	if err == nil {
		err = work()
	}
	if err != nil {
		return 0, err
	}
	after, err := read()
	return after - before, err
}
