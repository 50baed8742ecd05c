package index

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/varve-db/varve/internal/invariant"
	"github.com/varve-db/varve/series"
)

// Ref is a series' number in a Table; 0 is none.
type Ref uint32

const (
	pageBits = 10
	// PageRefs is the number of neighbouring refs that are kept together.
	PageRefs = 1 << pageBits
	// LabelsMax is how many labels a series may have at most.
	LabelsMax = series.LabelsMax
)

// Options tune a Table.
type Options struct {
	// Seed makes hashes unpredictable to senders.
	Seed uint64
	// Now is the clock by which births are counted; the default is time.Now.
	Now func() time.Time
}

// Table gives label sets references.
type Table struct {
	seed uint64
	now  func() time.Time

	mu     sync.RWMutex
	pages  []*[PageRefs]entry
	top    Ref   // refs below top have been handed out
	free   []Ref // handed out again first
	vacant []int // pages whose memory was given back: see trim
	freed  atomic.Uint64
	live   int
	// unposted counts the series that wait for Post, and the calls of Replay under way.
	unposted int
	// tenants counts the live series of each.
	tenants map[series.TenantID]int
	// large counts the series of metrics that are near a limit.
	large map[metricKey]int
	slots []slot // open addressing with linear probing, a power of two
	pairs pairTable
	lists arena[pairID]
	steps steps
	churn churn
	dead  []Ref // removed from slots, still in postings

	reads readers
}

// entry is the pointer-free state of one series.
type entry struct {
	hash   uint64
	labels place // its pairs, in label order
	// follower is the link to the series that followed it in the last request.
	follower atomic.Uint64
	// registered is the last epoch whose log is known to hold the labels;
	// seen is the last epoch in which a request named the series. Both are
	// the low 32 bits of the epoch.
	registered atomic.Uint32
	seen       atomic.Uint32
	tenant     series.TenantID
	count      uint16 // labels
	live       bool
	samples    uint8 // of the present, up to SteadySamples: see MarkCurrent
}

// see notes that a request of epoch named the series. A request of an epoch that
// is being frozen must not take back what one of the next epoch noted.
func (e *entry) see(epoch uint32) {
	for {
		last := e.seen.Load()
		if int32(epoch-last) <= 0 || e.seen.CompareAndSwap(last, epoch) {
			return
		}
	}
}

// seenSince reports whether a request of epoch or a later one named the series.
func (e *entry) seenSince(epoch uint32) bool { return int32(e.seen.Load()-epoch) >= 0 }

type slot struct {
	tag uint32 // low half of the hash, which gives the slot's home too
	ref Ref    // 0: free
}

// New returns an empty table.
func New(o Options) *Table {
	if o.Now == nil {
		o.Now = time.Now
	}
	t := &Table{seed: o.Seed, now: o.Now, top: 1, slots: make([]slot, 1024), tenants: map[series.TenantID]int{}, steps: steps{bytesMax: stepsBytesMax}}
	t.pairs.init(o.Seed)
	t.reads.memo = newMemo()
	return t
}

func (t *Table) entry(r Ref) *entry { return &t.pages[r>>pageBits][r&(PageRefs-1)] }

// Len returns the number of live series.
func (t *Table) Len() int {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.live
}

// Find returns the reference of a series, 0 if it is not in memory.
func (t *Table) Find(tenant series.TenantID, ls series.Labels) Ref {
	hash := t.hash(tenant, ls)
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.find(hash, tenant, ls)
}

// Resolve returns the reference of each row of batch, appended to refs,
// creating series that are new. It marks them as seen in epoch; created counts
// the new ones. Numbers of known series in batch must come from a Walk through t.
//
// This is the gate to everything durable: a series whose labels the log and partitions
// could not give back is not created, and its ref is 0.
func (t *Table) Resolve(tenant series.TenantID, batch *series.Batch, epoch uint32, refs []Ref) (_ []Ref, created int) {
	return t.ResolveWithin(tenant, batch, epoch, refs, nil)
}

// Restore is Resolve for the series that a log names. Who followed whom there is not
// noted: a Walk recognizes only what has been found by its labels since, because the
// log was held to the rules of its time.
func (t *Table) Restore(tenant series.TenantID, batch *series.Batch, epoch uint32, refs []Ref) []Ref {
	return t.RestoreWithin(tenant, batch, epoch, refs, nil)
}

// RestoreWithin is Restore that shows each new series to admit.
func (t *Table) RestoreWithin(tenant series.TenantID, batch *series.Batch, epoch uint32, refs []Ref, admit Admit) []Ref {
	start, misses := len(refs), 0
	t.mu.RLock()
	for i := range batch.Rows {
		ref := t.follow(0, tenant, epoch, batch.Labels(i))
		if ref == 0 {
			misses++
		}
		refs = append(refs, ref)
	}
	t.mu.RUnlock()
	if misses > 0 {
		t.create(tenant, batch, epoch, refs[start:], newcomers{misses: misses, admit: admit, logged: true})
	}
	return refs
}

// known appends the references of the rows whose series are known, 0 for others,
// and counts these. In a long run of new series it looks only for one in findRun, and leaves
// the others to create, which has to look again anyway.
func (t *Table) known(tenant series.TenantID, batch *series.Batch, epoch uint32, refs []Ref) (_ []Ref, misses int) {
	t.mu.RLock()
	var last Ref
	run := 0 // rows with labels since one of them was found
	for i := range batch.Rows {
		ref := Ref(batch.KnownSeries(i))
		if ref == 0 {
			if run < findRun || run%findRun == 0 {
				ref = t.follow(last, tenant, epoch, batch.Labels(i))
			}
			if ref == 0 {
				misses++
				run++
			} else {
				run = 0
			}
		}
		refs = append(refs, ref)
		last = ref
	}
	t.mu.RUnlock()
	return refs, misses
}

// follow returns the series with the labels ls, which a request named after last,
// and marks it as seen; 0 if there is none.
func (t *Table) follow(last Ref, tenant series.TenantID, epoch uint32, ls series.Labels) Ref {
	ref := t.guess(last, tenant, ls)
	if ref == 0 {
		if ref = t.find(t.hash(tenant, ls), tenant, ls); ref == 0 {
			return 0
		}
		if last != 0 {
			t.entry(last).follower.Store(uint64(newLink(ref, 0)))
		}
	}
	t.entry(ref).see(epoch)
	return ref
}

// guess tries the series that followed last in an earlier request: senders
// repeat their order, so it is right nearly always.
func (t *Table) guess(last Ref, tenant series.TenantID, ls series.Labels) Ref {
	if last == 0 {
		return 0
	}
	ref := t.entry(last).link().next()
	if ref == 0 {
		return 0
	}
	if e := t.entry(ref); e.live && e.tenant == tenant && t.equal(e, ls) {
		return ref
	}
	return 0
}

// create adds the series of the rows whose ref is 0.
func (t *Table) create(tenant series.TenantID, batch *series.Batch, epoch uint32, refs []Ref, n newcomers) (created int) {
	now := t.now()
	t.mu.Lock()
	defer t.mu.Unlock()
	births := t.churn.slot(now)
	sample := uint64(1 + n.misses/churnLookedAt)
	var last Ref
	in := interner{births: births}
	comer := Newcomer{table: t, tenant: tenant}
	var hashes [findRun]uint64
	for i, ref := range refs {
		if i%findRun == 0 {
			t.touchUnknown(tenant, batch, i, refs[i:min(i+findRun, len(refs))], &hashes)
		}
		if ref == 0 {
			ls, hash := batch.Labels(i), hashes[i%findRun]
			if ref = t.find(hash, tenant, ls); ref == 0 { // it may have come in two rows
				if !comer.enter(i, ls, n.admit) {
					last = 0
					continue
				}
				ref = t.add(hash, tenant, ls, &in, epoch)
				t.churn.born(births, tenant, ls, hash, sample)
				created++
			}
			t.entry(ref).see(epoch)
			refs[i] = ref
			if last != 0 && !n.logged {
				t.entry(last).follower.Store(uint64(newLink(ref, 0)))
			}
		}
		last = ref
	}
	return created
}

func (t *Table) hash(tenant series.TenantID, ls series.Labels) uint64 {
	return xxh3.HashSeed(ls, t.seed^uint64(tenant)*0x9e3779b97f4a7c15)
}

// find looks a label set up by its hash; labels are always compared.
func (t *Table) find(hash uint64, tenant series.TenantID, ls series.Labels) Ref {
	mask := uint64(len(t.slots) - 1)
	tag := uint32(hash)
	for i := hash & mask; ; i = (i + 1) & mask {
		s := t.slots[i]
		if s.ref == 0 {
			return 0
		}
		if s.tag == tag {
			if e := t.entry(s.ref); e.hash == hash && e.tenant == tenant && t.equal(e, ls) {
				return s.ref
			}
		}
	}
}

// equal reports whether e has exactly the labels ls.
func (t *Table) equal(e *entry, ls series.Labels) bool {
	for _, id := range t.lists.get(e.labels, int(e.count)) {
		segment := t.pairs.segment(id)
		if len(ls) < len(segment) || string(ls[:len(segment)]) != string(segment) {
			return false
		}
		ls = ls[len(segment):]
	}
	return len(ls) == 0
}

// add creates a series that a request of epoch named. ls must be without Fault.
func (t *Table) add(hash uint64, tenant series.TenantID, ls series.Labels, in *interner, epoch uint32) Ref {
	ids := in.intern(t, tenant, ls)
	ref := t.addPairs(hash, tenant, ids, epoch)
	for _, id := range ids {
		t.pairs.post(id, ref)
	}
	t.tenants[tenant]++
	t.grow(tenant, ls)
	return ref
}

// addPairs creates the entry of a series. The caller posts it and counts it for its tenant.
func (t *Table) addPairs(hash uint64, tenant series.TenantID, ids []pairID, epoch uint32) Ref {
	var ref Ref
	if len(t.free) == 0 && len(t.vacant) > 0 {
		t.reopen()
	}
	if n := len(t.free); n > 0 {
		ref, t.free = t.free[n-1], t.free[:n-1]
		former := t.entry(ref)
		invariant.Check(!former.live && former.count == 0, "a reference is reused only after its series is swept", uint64(ref))
	} else {
		ref = t.top
		t.top++
		if int(ref>>pageBits) == len(t.pages) {
			t.pages = append(t.pages, new([PageRefs]entry))
		}
	}
	e := t.entry(ref)
	*e = entry{hash: hash, labels: t.lists.put(ids), tenant: tenant, count: uint16(len(ids)), live: true}
	e.seen.Store(epoch)
	if t.live++; (t.live+1)*4 > len(t.slots)*3 {
		t.growSlots()
	}
	placeSlot(t.slots, slot{uint32(hash), ref})
	return ref
}

func placeSlot(slots []slot, s slot) {
	mask := uint32(len(slots) - 1)
	i := s.tag & mask
	for slots[i].ref != 0 {
		i = (i + 1) & mask
	}
	slots[i] = s
}

// growSlots doubles the table. Tags give the new homes, so it reads and writes nearly in order.
func (t *Table) growSlots() {
	grown := make([]slot, 2*len(t.slots))
	clear(grown) // a fresh page that is read before it is written faults twice
	for _, s := range t.slots {
		if s.ref != 0 {
			placeSlot(grown, s)
		}
	}
	t.slots = grown
}

// removeSlot closes the gap that it leaves (backward shift deletion, Knuth
// TAOCP vol. 3, 6.4, algorithm R).
func (t *Table) removeSlot(hash uint64, ref Ref) {
	mask := uint64(len(t.slots) - 1)
	i := hash & mask
	for t.slots[i].ref != ref {
		i = (i + 1) & mask
	}
	for j := i; ; {
		t.slots[i] = slot{}
		for {
			j = (j + 1) & mask
			if t.slots[j].ref == 0 {
				return
			}
			home := uint64(t.slots[j].tag) & mask
			if (j-home)&mask >= (j-i)&mask {
				break
			}
		}
		t.slots[i] = t.slots[j]
		i = j
	}
}

// Registered appends to rows the indices of refs whose labels are not yet known
// to be in the log of epoch.
func (t *Table) Registered(refs []Ref, epoch uint32, rows []int) []int {
	t.mu.RLock()
	defer t.mu.RUnlock()
	for i, ref := range refs {
		if t.entry(ref).registered.Load() != epoch {
			rows = append(rows, i)
		}
	}
	return rows
}

// SetRegistered notes that the labels of the given rows' refs are in the log of epoch.
func (t *Table) SetRegistered(refs []Ref, rows []int, epoch uint32) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	for _, i := range rows {
		t.entry(refs[i]).registered.Store(epoch)
	}
}

// AppendLabels appends the labels of ref to dst.
func (t *Table) AppendLabels(dst []byte, ref Ref) series.Labels {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.appendLabelsLocked(dst, ref)
}

func (t *Table) appendLabelsLocked(dst []byte, ref Ref) series.Labels {
	e := t.entry(ref)
	for _, id := range t.lists.get(e.labels, int(e.count)) {
		dst = append(dst, t.pairs.segment(id)...)
	}
	return dst
}
