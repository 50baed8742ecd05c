package forward

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/tsdb/wal"
)

// A destination has one row, F | 'd' | name, which holds a row in JSON.
var rowPrefix = []byte{keyspace.Forwarding, 'd'}

// These bounds keep a row small enough to be written on a full disk.
const (
	gapsMax       = 10
	causeBytesMax = 160
)

// lossesApart is the least time between two gaps of one cause that are counted.
const lossesApart = time.Minute

// inferredApart is how long the last inferred samples are joined by further ones. It is as long as their alert fires.
const inferredApart = time.Hour

// row is how far a destination has got. Times are Unix milliseconds.
type row struct {
	// Origin is that of the store's history. A row of another one was restored.
	Origin uint64 `json:"origin,omitempty"`
	// Since is when the destination was first configured. It gets no older sample of a record from before that.
	Since int64 `json:"since"`
	// Skipped covers the samples of imports and takeovers from before Since. They are not sent, and are no loss.
	Skipped Gap `json:"skipped,omitzero"`
	// Inferred covers the last samples that were inferred.
	Inferred Gap `json:"inferred,omitzero"`
	// Exemplars is how many exemplars of earlier epochs waited for a sample at the cursor. Another sender cannot find them.
	Exemplars int `json:"exemplars,omitempty"`
	// Writes has the fingerprints of the last records up to the cursor (order.go).
	Writes []byte `json:"writes,omitempty"`
	// Cursor is the last entry that needs no sending any more, and Time when the last such record was logged.
	Cursor wal.Place `json:"cursor"`
	Time   int64     `json:"time"`
	// Round is the stretch behind the cursor that may be partly sent.
	Round *bounds `json:"round,omitempty"`
	// Left is when a leader first found the destination missing in its configuration.
	Left int64 `json:"left,omitempty"`
	// Backlog is when the oldest unsent record was logged, if the destination was behind when it left.
	Backlog int64 `json:"backlog,omitempty"`
	// Ended says that the queue was dropped. The row holds no log, and stays to show its gap.
	Ended bool `json:"ended,omitempty"`
	// URL is the hash of the destination's URL without secrets.
	URL  uint64    `json:"url,omitempty"`
	Gaps []Gap     `json:"gaps,omitempty"`
	Map  mapPassed `json:"map,omitzero"`
}

// bounds are all that decides the requests of a round, beside the log and the relabelling.
type bounds struct {
	End     wal.Place `json:"end"`
	Lanes   int       `json:"lanes"`   // at most, for each tenant
	PerSend int       `json:"perSend"` // samples in a request
	// Apart gives each HA replica, and the items that are not in order, requests of their own.
	Apart bool `json:"apart,omitempty"`
}

// mapPassed is how far a destination has got through the maps of shards.
type mapPassed struct {
	// Revision is that of the last map that it has read, and Owners the hash of that map's owners.
	Revision uint64 `json:"revision"`
	Owners   uint64 `json:"owners"`
	// Waits says that the other shards may not have reached that revision.
	Waits bool `json:"waits,omitempty"`
	// Reached is the newest revision before whose entry all is sent. It is ahead of Revision if the log
	// has dropped the entry, or never had it.
	Reached uint64 `json:"reached"`
}

// Gap is a time in which the node took samples that a destination may not have got. The times are
// those of the writes, in Unix milliseconds.
type Gap struct {
	From  int64  `json:"from"`
	To    int64  `json:"to"`
	Found int64  `json:"found"`
	Cause string `json:"cause"`
	// Samples is how many are missing at most, and Oldest and Newest bound their timestamps. All are 0 if
	// the samples were not read.
	Samples uint64 `json:"samples,omitempty"`
	Oldest  int64  `json:"oldest,omitempty"`
	Newest  int64  `json:"newest,omitempty"`
}

// join returns the gap that covers both, with the cause of g.
func (g Gap) join(other Gap) Gap {
	both := Gap{From: min(g.From, other.From), To: max(g.To, other.To), Found: max(g.Found, other.Found), Cause: g.Cause}
	if g.Samples > 0 && other.Samples > 0 {
		both.Samples = g.Samples + other.Samples
		both.Oldest = min(g.Oldest, other.Oldest)
		both.Newest = max(g.Newest, other.Newest)
	}
	return both
}

// addGap extends the last gap if the new one touches it. Beyond gapsMax the two oldest become one.
func (r *row) addGap(g Gap) {
	if g.To <= r.Since && g.Cause != causeRestored {
		return
	}
	g.Cause = strings.ToValidUTF8(g.Cause[:min(len(g.Cause), causeBytesMax)], "")
	gaps := slices.Clone(r.Gaps) // The status shares the old ones.
	if n := len(gaps); n > 0 && gaps[n-1].Cause == g.Cause && gaps[n-1].To >= g.From {
		gaps[n-1].To = max(gaps[n-1].To, g.To)
		gaps[n-1].Found = g.Found
	} else {
		gaps = append(gaps, g)
	}
	r.setGaps(gaps)
}

// addLoss adds a gap whose samples are counted. It joins one of the same cause that lies within lossesApart, and
// becomes the last. It reports whether the gap is a new one, and whether the gaps cover more time than before.
func (r *row) addLoss(g Gap) (fresh, wider bool) {
	gaps := slices.Clone(r.Gaps)
	apart := lossesApart.Milliseconds()
	at := slices.IndexFunc(gaps, func(old Gap) bool { return old.Cause == g.Cause && old.To+apart >= g.From && g.To+apart >= old.From })
	wider = at < 0 || g.From < gaps[at].From || g.To > gaps[at].To
	if at >= 0 {
		g = g.join(gaps[at])
		gaps = slices.Delete(gaps, at, at+1)
	}
	r.setGaps(append(gaps, g))
	return at < 0, wider
}

func (r *row) setGaps(gaps []Gap) {
	if len(gaps) > gapsMax {
		gaps[1] = gaps[1].join(gaps[0])
		gaps[1].Cause = causeSeveral
		gaps = gaps[1:]
	}
	r.Gaps = gaps
}

func rowKey(name string) []byte { return append(slices.Clone(rowPrefix), name...) }

// CheckRow returns an error if a row of keyspace.Forwarding is damaged.
func CheckRow(key, value []byte) error {
	if len(key) <= len(rowPrefix) || !slices.Equal(key[:len(rowPrefix)], rowPrefix) {
		return fmt.Errorf("%w: the key %q names no destination", kv.ErrCorrupt, key)
	}
	_, err := decodeRow(value)
	return err
}

func decodeRow(value []byte) (r row, err error) {
	if err := json.Unmarshal(value, &r); err != nil {
		return row{}, fmt.Errorf("%w: the state of a destination: %w", kv.ErrCorrupt, err)
	}
	if b := r.Round; b != nil && (b.Lanes < 1 || b.PerSend < 1) {
		return row{}, fmt.Errorf("%w: a round with %d lanes of %d samples", kv.ErrCorrupt, b.Lanes, b.PerSend)
	}
	return r, nil
}

// readRow returns a row that has ended with kv.ErrNotFound.
func readRow(from kv.Reader, name string) (row, error) {
	value, err := from.Get(rowKey(name))
	if err != nil {
		return row{}, err
	}
	r, err := decodeRow(value)
	if r.Ended {
		err = kv.ErrNotFound
	}
	return r, err
}

// readRows returns the rows by name. With an error it returns those that it could read.
func readRows(from kv.Reader) (all map[string]row, err error) {
	it, err := from.Scan(rowPrefix, keyspace.PrefixEnd(rowPrefix))
	if err != nil {
		return nil, err
	}
	defer it.Close()
	for ok := it.SeekGE(rowPrefix); ok; ok = it.Next() {
		r, fault := decodeRow(it.Value())
		if err = errors.Join(err, fault); fault != nil {
			continue
		}
		if all == nil {
			all = map[string]row{}
		}
		all[string(it.Key()[len(rowPrefix):])] = r
	}
	return all, errors.Join(err, it.Err())
}

// writeRow stores a row durably; nil removes it. The deletion lets the batch pass on a full disk, where
// an advancing cursor frees space.
func writeRow(to kv.Store, name string, r *row) error { return moveRow(to, name, name, r) }

// moveRow is writeRow that removes the row of a former name in the same commit.
func moveRow(to kv.Store, former, name string, r *row) error {
	var b kv.Batch
	b.UseReserve()
	b.Delete(rowKey(former))
	if r != nil {
		value, err := json.Marshal(r)
		if err != nil {
			return err
		}
		b.Set(rowKey(name), value)
	}
	if err := to.Apply(&b, kv.Sync); err != nil {
		return fmt.Errorf("store how far the destination has got: %w", err)
	}
	return nil
}
