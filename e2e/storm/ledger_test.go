//go:build e2e

package storm

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
)

// ledger knows what became of numbered writes. No write replaces another one.
type ledger struct {
	mu      sync.Mutex
	entries []entry // by number
	closed  bool    // no write is under way any more
	parted  bool    // a write that fails may stay in part
	wavers  bool    // a read may miss a write that is not acknowledged, although an earlier one has found it
}

type entry struct {
	acknowledged, refused bool
	// certain is when the write was acknowledged or first read. Later reads have to find it.
	certain time.Time
}

// write gives the next number to put, and records the outcome.
func (l *ledger) write(put func(id int) error) error {
	l.mu.Lock()
	id := len(l.entries)
	l.entries = append(l.entries, entry{})
	l.mu.Unlock()
	err := put(id)
	l.mu.Lock()
	defer l.mu.Unlock()
	e := &l.entries[id]
	e.acknowledged = err == nil
	e.refused = errors.Is(err, errRefused)
	if e.refused && !e.certain.IsZero() {
		return wrongf("write %d was read, and then %v", id, err)
	}
	if e.acknowledged && e.certain.IsZero() {
		e.certain = time.Now()
	}
	return err
}

func (l *ledger) size() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.entries)
}

// newestPage returns the page of the last writes, and sometimes any other.
func (l *ledger) newestPage() int {
	page := max(l.size()-3, 0) / pageSize
	if rand.IntN(4) == 0 {
		return rand.IntN(page + 1)
	}
	return page
}

func (l *ledger) isAcknowledged(id int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return id < len(l.entries) && l.entries[id].acknowledged
}

// compare judges the numbers that a read has found in [from, to). The read began at asOf.
func (l *ledger) compare(found []int, from, to int, asOf time.Time) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	to = min(to, len(l.entries))
	there := map[int]bool{}
	for _, id := range found {
		switch {
		case id < 0 && (l.closed && !l.parted || inPart(id) < to && l.entries[inPart(id)].refused):
			return wrongf("write %d is there in part", inPart(id))
		case id < 0:
			continue
		case id < from || id >= to:
			return wrongf("write %d was not sent, or not asked for", id)
		case there[id]:
			return wrongf("write %d is there twice", id)
		case l.entries[id].refused:
			return wrongf("write %d was refused, and is there", id)
		case l.entries[id].certain.IsZero() && !l.wavers:
			l.entries[id].certain = time.Now()
		}
		there[id] = true
	}
	var missing []int
	for id := from; id < to; id++ {
		if certain := l.entries[id].certain; !there[id] && !certain.IsZero() && certain.Before(asOf) {
			missing = append(missing, id)
		}
	}
	if len(missing) > 0 {
		e := l.entries[missing[0]]
		return wrongf("%d writes of [%d, %d) are missing; the first is %d, known since %s, acknowledged: %t",
			len(missing), from, to, missing[0], clock(e.certain), e.acknowledged)
	}
	return nil
}

// inPart marks the number of a write that a read has found in part. Only a write under way may show so,
// or one that has failed at one of several shards.
func inPart(id int) int { return ^id }

// close returns the figures.
func (l *ledger) close() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	var acknowledged, refused, applied int
	for _, e := range l.entries {
		switch {
		case e.acknowledged:
			acknowledged++
		case e.refused:
			refused++
		case !e.certain.IsZero():
			applied++
		}
	}
	return fmt.Sprintf("%d writes acknowledged, %d refused, %d unknown, of which %d were read",
		acknowledged, refused, len(l.entries)-acknowledged-refused, applied)
}

// pageSize is how many numbers one read asks for.
const pageSize = 100

// shelf stores numbered writes through one protocol.
type shelf struct {
	put func(ctx context.Context, n *node, id int) error
	// list returns the numbers in [from, from+pageSize) that are there, and checks their content.
	list func(ctx context.Context, n *node, from int) ([]int, error)
	// parted says that several shards store a write, each by itself.
	parted bool
	// wavers says that reads ask a quorum, so only an acknowledgement makes a write certain.
	wavers bool
}

// numberedDoor writes to a shelf. Most of its reads ask for the newest page, others for any.
func numberedDoor(name string, every time.Duration, sh shelf) *door {
	l := &ledger{parted: sh.parted}
	readPage := func(ctx context.Context, n *node, page int, asOf time.Time) error {
		found, err := sh.list(ctx, n, page*pageSize)
		if err != nil {
			return err
		}
		return l.compare(found, page*pageSize, (page+1)*pageSize, asOf)
	}
	return &door{
		name: name, every: every, judge: l.close,
		write: func(ctx context.Context, n *node) error {
			return l.write(func(id int) error { return sh.put(ctx, n, id) })
		},
		read: func(ctx context.Context, n *node) error {
			return readPage(ctx, n, l.newestPage(), time.Now())
		},
		verify: func(ctx context.Context, n *node, asOf time.Time) error {
			var reads errgroup.Group
			reads.SetLimit(4)
			for page := range l.size()/pageSize + 1 {
				reads.Go(func() error { return readPage(ctx, n, page, asOf) })
			}
			return reads.Wait()
		},
	}
}

// content returns so many bytes that only write id has. They begin with the number, and hardly compress.
func content(id, size int) string {
	const letters = "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ-_"
	text := append(strconv.AppendInt(make([]byte, 0, size+10), int64(id), 10), '.')
	for source := rand.NewPCG(uint64(id), 0); len(text) < size; {
		for bits := source.Uint64(); bits > 63; bits >>= 6 {
			text = append(text, letters[bits&63])
		}
	}
	return string(text[:size])
}

// identify returns the number of a content.
func identify(text string, size int) (int, error) {
	head, _, _ := strings.Cut(text, ".")
	id, err := strconv.Atoi(head)
	if err != nil || text != content(id, size) {
		return 0, wrongf("nobody wrote the %d bytes %.60q", len(text), text)
	}
	return id, nil
}

// smallSize is that of most values.
const smallSize = 100

// pair checks that a key, which ends with a number, has the value of that number.
func pair(key, value string) (int, error) {
	id, err := identify(value, smallSize)
	if err == nil && !strings.HasSuffix(key, keyOf(id)) {
		return 0, wrongf("key %s has the value of %d", key, id)
	}
	return id, err
}

func keyOf(id int) string { return fmt.Sprintf("%08d", id) }

// pagePrefix begins all keys of a page.
func pagePrefix(from int) string { return fmt.Sprintf("%06d", from/pageSize) }
