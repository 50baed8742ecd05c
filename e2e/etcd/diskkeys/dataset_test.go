//go:build e2e && linux

package diskkeys

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
)

const (
	valueBytes = 1000
	batchKeys  = 100
)

// dataset knows the value of every key. Keys are numbered in the order of the load.
type dataset struct {
	versions []atomic.Uint32 // acknowledged writes of each key
	writing  [4096]sync.Mutex
}

func newDataset(keys int) *dataset { return &dataset{versions: make([]atomic.Uint32, keys)} }

// keyOf hashes a number. Each step can be reversed, so no two numbers have the same key.
func keyOf(number int) string {
	const odd = 0x9e3779b97f4a7c15
	hash := uint64(number) * odd
	return fmt.Sprintf("user%016x", (hash^hash>>32)*odd)
}

func appendValue(to []byte, number int, version uint32) []byte {
	source := rand.NewPCG(uint64(number), uint64(version))
	if *valueKind == "text" {
		return appendText(to, source)
	}
	return appendObject(to, rand.New(source))
}

// appendObject appends an order with 40 fields, with the spaces and escapes of Python's json.dumps.
// A random token fills it up, so that it compresses about as the text does.
func appendObject(to []byte, random *rand.Rand) []byte {
	const items, closing = 8, `"}`
	end := len(to) + valueBytes - len(closing)
	to = fmt.Appendf(to, `{"id": %d, "customer": {"name": "Zo\u00eb \"%x\"", "phone": null}, "paid": %t, "tags": ["new", "\ud83d\ude00"], "items": [`,
		random.Uint32(), random.Uint32(), random.IntN(2) == 0)
	for range items {
		to = fmt.Appendf(to, `{"sku": "%x", "count": %d, "price": %.2f, "gift": %t}, `,
			random.Uint32(), 1+random.IntN(20), 200*random.Float64(), random.IntN(8) == 0)
	}
	to = append(bytes.TrimSuffix(to, []byte(", ")), `], "token": "`...)
	for len(to) < end {
		to = strconv.AppendUint(to, random.Uint64(), 36)
	}
	return append(to[:end], closing...)
}

// appendText appends random text twice, so that a value compresses to about half and needs no escapes in JSON.
func appendText(to []byte, source *rand.PCG) []byte {
	const randomBytes = valueBytes / 2 * 3 / 4
	var random [randomBytes + 8]byte
	for i := 0; i < randomBytes; i += 8 {
		binary.LittleEndian.PutUint64(random[i:], source.Uint64())
	}
	start := len(to)
	to = base64.URLEncoding.AppendEncode(to, random[:randomBytes])
	return append(to, to[start:]...)
}

// scattered returns the nth number of a permutation, so that the keys of a row have all ages.
func (d *dataset) scattered(n int) int {
	const prime = 2_654_435_761
	return int(uint64(n) * prime % uint64(len(d.versions)))
}

// zipf returns a function that draws keys with YCSB's exponent, which is too small for rand.Zipf.
func (d *dataset) zipf() func(*rand.Rand) int {
	sums := make([]float64, len(d.versions))
	total := 0.0
	for rank := range sums {
		total += math.Pow(float64(rank+1), -0.99)
		sums[rank] = total
	}
	return func(random *rand.Rand) int {
		rank, _ := slices.BinarySearch(sums, random.Float64()*total)
		return d.scattered(rank)
	}
}

// worker reads and writes the dataset on one connection.
type worker struct {
	client
	data   *dataset
	random *rand.Rand
	values []byte
}

// read fails if a value is wrong, or older than the last write that was acknowledged before.
func (w *worker) read(number int) error {
	oldest := w.data.versions[number].Load()
	got, err := w.get(keyOf(number))
	if err != nil {
		return err
	}
	newest := w.data.versions[number].Load() + 1 // One write may be on its way.
	for version := oldest; version <= newest; version++ {
		w.values = appendValue(w.values[:0], number, version)
		if bytes.Equal(got, w.values) {
			return nil
		}
	}
	return fmt.Errorf("%s is %.40q, which is none of its versions %d to %d", keyOf(number), got, oldest, newest)
}

// write waits for other writers of the key, so that its versions have an order.
func (w *worker) write(number int) error {
	lock := &w.data.writing[number%len(w.data.writing)]
	lock.Lock()
	defer lock.Unlock()
	version := &w.data.versions[number]
	w.values = appendValue(w.values[:0], number, version.Load()+1)
	if err := w.put(keyOf(number), w.values); err != nil {
		return err
	}
	version.Add(1)
	return nil
}

// writeBatch writes keys that no other worker reads or writes meanwhile.
func (w *worker) writeBatch(numbers []int) error {
	pairs := make([]pair, len(numbers))
	w.values = w.values[:0]
	for i, number := range numbers {
		w.values = appendValue(w.values, number, w.data.versions[number].Add(1))
		pairs[i] = pair{keyOf(number), w.values[i*valueBytes:]}
	}
	return w.putAll(pairs)
}
