//go:build e2e

package e2e

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varve-db/varve/e2e/processtest"
	"github.com/varve-db/varve/internal/seeds"
	"github.com/varve-db/varve/keys/resp"
)

const (
	overflowValueBytes = 4096
	overflowClients    = 8
)

// keyDoor reaches one keyspace. An absent key reads as empty, and an empty value deletes.
type keyDoor interface {
	read(key string) (string, error)
	write(key, value string) error
}

type redisDoor struct{ *resp.Client }

func (d redisDoor) read(key string) (string, error) {
	reply, err := d.Do("GET", key)
	if err == nil && reply[0] != '$' {
		err = fmt.Errorf("%w: %s", errRefused, reply)
	}
	_, value, _ := strings.Cut(string(reply), "\r\n")
	return strings.TrimSuffix(value, "\r\n"), err
}

func (d redisDoor) write(key, value string) error {
	command := []string{"SET", key, value}
	if value == "" {
		command = []string{"DEL", key}
	}
	reply, err := d.Do(command...)
	if err == nil && reply[0] == '-' {
		err = fmt.Errorf("%w: %s", errRefused, reply)
	}
	return err
}

// httpDoor is the URL of a keyspace.
type httpDoor string

func (d httpDoor) read(key string) (string, error) {
	r, err := send("GET", string(d)+"/"+key, "", nil)
	if err != nil || r.status == 404 {
		return "", err
	}
	return string(r.body), nil
}

func (d httpDoor) write(key, value string) error {
	method := "PUT"
	if value == "" {
		method = "DELETE"
	}
	r, err := send(method, string(d)+"/"+key, "", []byte(value))
	if err == nil && r.status >= 300 {
		err = fmt.Errorf("%w: %s", errRefused, r.body)
	}
	return err
}

var errRefused = errors.New("refused")

// overflowModel knows the version of each key. A write without an answer leaves two.
type overflowModel struct {
	t              *testing.T
	name           string
	open           func() keyDoor
	acked, pending []int
}

// overflowValue does not compress well. Every tenth version, and version 0, is an absent key.
func overflowValue(key, version int) string {
	if version == 0 || version > 1 && (key+version)%10 == 0 {
		return ""
	}
	raw := make([]byte, overflowValueBytes/4*3)
	_, _ = rand.NewChaCha8([32]byte{byte(key), byte(key >> 8), byte(key >> 16), byte(version)}).Read(raw)
	return base64.StdEncoding.EncodeToString(raw)
}

func (m *overflowModel) each(step func(d keyDoor, key int) bool) {
	var clients sync.WaitGroup
	for c := range overflowClients {
		d := m.open()
		clients.Go(func() {
			for key := c; key < len(m.acked) && step(d, key); key += overflowClients {
			}
		})
	}
	clients.Wait()
}

func (m *overflowModel) write(version int, written func()) {
	m.each(func(d keyDoor, key int) bool {
		m.pending[key] = version
		err := d.write(strconv.Itoa(key), overflowValue(key, version))
		if errors.Is(err, errRefused) {
			m.t.Errorf("%s: key %d: %v", m.name, key, err)
		} else if err == nil {
			m.acked[key] = version
			written()
		}
		return err == nil
	})
}

func (m *overflowModel) verify() (present int) {
	m.each(func(d keyDoor, key int) bool {
		got, err := d.read(strconv.Itoa(key))
		if got == overflowValue(key, m.pending[key]) {
			m.acked[key] = m.pending[key]
		}
		if m.pending[key] = m.acked[key]; err != nil || got != overflowValue(key, m.acked[key]) {
			m.t.Errorf("%s: key %d is not version %d: %.40q, %v", m.name, key, m.acked[key], got, err)
		}
		return !m.t.Failed()
	})
	for key, version := range m.acked {
		present += min(len(overflowValue(key, version)), 1)
	}
	return present
}

// A Redis database and a named keyspace each hold five times their memory, which is
// E2E_OVERFLOW_MIB. The server is killed E2E_OVERFLOW_KILLS times while all keys are rewritten.
func TestOverflowHoldsFiveTimesItsMemory(t *testing.T) {
	limit, address, random := seeds.Count(t, "E2E_OVERFLOW_MIB", 2, 64)<<20, processtest.FreeAddress(t), dice(t)
	// Beside the keys a node needs 128 MiB: the store's smallest cache, memtables and a checkpoint.
	nodeBytes, keys := 2*limit+max(2*limit, 128<<20), 5*limit/overflowValueBytes
	n := newNode(t, "--redis.listen="+address, fmt.Sprint("--storage.memory=", nodeBytes), fmt.Sprint("--redis.max-memory=", 2*limit),
		fmt.Sprint("--redis.policies=0:overflow=disk,max-memory=", limit))
	declared, err := send("PUT", n.url+"/kv/spaces/named", "", fmt.Appendf(nil, `{"engine":"memory","overflow":"disk","max_memory":%d}`, limit))
	if err != nil || declared.status != 201 {
		t.Fatalf("%s, %v", declared.body, err)
	}
	dialRedis := func() keyDoor {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		return redisDoor{resp.NewClient(conn)}
	}
	models := []*overflowModel{{name: "redis:0", open: dialRedis}, {name: "named", open: func() keyDoor { return httpDoor(n.url + "/kv/v1/named") }}}
	for _, m := range models {
		m.t, m.acked, m.pending = t, make([]int, keys), make([]int, keys)
		m.write(1, func() {})
	}
	peak := n.peakDataBytes()
	for round := range seeds.Count(t, "E2E_OVERFLOW_KILLS", 2, 10) {
		var left atomic.Int64
		left.Store(int64(keys/4 + random.IntN(keys/2)))
		models[round%2].write(2+round, func() {
			if left.Add(-1) == 0 {
				peak = max(peak, n.peakDataBytes())
				n.Kill()
			}
		})
		n.restart()
		models[round%2].verify()
	}
	for _, m := range models {
		present := m.verify()
		n.wantOverflowed(m.name, present, limit)
	}
	peak = max(peak, n.peakDataBytes())
	if t.Logf("%d MiB of values, at most %d MiB resident beside the program", 10*limit>>20, peak>>20); peak > int64(nodeBytes) {
		t.Errorf("storage.memory is %d MiB", nodeBytes>>20)
	}
	for name, open := range map[string]func() keyDoor{
		"Redis": dialRedis, "HTTP, named": models[1].open, "HTTP, redis:0": func() keyDoor { return httpDoor(n.url + "/kv/v1/redis:0") },
	} {
		n.Kill()
		n.restart() // with a cold cache
		n.wantAbsentKeysCheap(name, open(), keys)
	}
}

// peakDataBytes returns the peak of resident memory without the pages of the program's file,
// which the kernel can take back.
func (n *node) peakDataBytes() int64 {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.Pid()))
	_, rest, _ := strings.Cut(string(status), "RssFile:")
	var fileKiB int64
	if _, unread := fmt.Sscan(rest, &fileKiB); err != nil || unread != nil {
		n.t.Errorf("the system does not tell resident memory: %v", errors.Join(err, unread))
	}
	return peakMemory(n.t, n.Pid()) - fileKiB<<10
}

func (n *node) wantOverflowed(name string, present, limit int) {
	var status struct {
		Keyspaces []struct {
			Name                        string
			Keys, KeysOnDisk, UsedBytes int
		}
	}
	if err := json.Unmarshal(n.get("/api/v1/status/keyspaces").envelope(n.t).Data, &status); err != nil {
		n.t.Fatal(err)
	}
	for _, k := range status.Keyspaces {
		if k.Name == name && k.Keys == present && k.KeysOnDisk > present/2 && k.UsedBytes < limit+limit/8 {
			return
		}
	}
	n.t.Errorf("%s should have %d keys in %d bytes: %+v", name, present, limit, status)
}

// wantAbsentKeysCheap judges the second round of reads. The first also loads the filter and the
// index of each table, so its cost follows the size of the store.
func (n *node) wantAbsentKeysCheap(name string, d keyDoor, keys int) {
	const reads = 2000
	const gets, fromDisk, unfiltered = "varve_kv_gets_total", "varve_kv_gets_from_disk_total", "varve_kv_gets_unfiltered_total"
	const blocks = "varve_kv_cache_misses_total"
	wait(n.t, "the start has stopped reading", func() bool {
		read := n.blobMetric(blocks)
		time.Sleep(300 * time.Millisecond)
		return n.blobMetric(blocks) == read
	})
	each := map[string]float64{}
	for round, cache := range []string{"cold", "warm"} {
		for _, metric := range []string{gets, fromDisk, unfiltered, blocks} {
			each[metric] = n.blobMetric(metric)
		}
		for i := round * reads; i < (round+1)*reads; i++ {
			if value, err := d.read(fmt.Sprint(i*7919%keys, "-", i)); value != "" || err != nil {
				n.t.Fatalf("%s: an absent key: %.40q, %v", name, value, err)
			}
		}
		for metric, before := range each {
			each[metric] = (n.blobMetric(metric) - before) / reads
		}
		n.t.Logf("%s, %s: %.4f of absent keys read the disk; %.4f blocks each, with background work", name, cache, each[fromDisk], each[blocks])
	}
	// A read without filters is not counted in fromDisk, and costs a block.
	if each[fromDisk]+each[unfiltered] > 0.02 || each[gets] < 1 {
		n.t.Errorf("%s: the limit is 0.02; %.2f of the keys reached the store, %.2f without filters", name, each[gets], each[unfiltered])
	}
}
