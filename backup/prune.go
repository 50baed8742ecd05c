package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/varve-db/varve/health"
)

// Keep says which backups Prune leaves. A backup stays if any rule keeps it; the
// newest always does, and so does the newest good one: whole, and without warnings. Those whose
// manifests cannot be read stay too, and do not count. Nor do those dated in the future, or those of
// a store that the newest backup does not continue.
type Keep struct {
	Last   int           // so many of the newest, and so many of the newest good ones
	Within time.Duration // and those taken within this time
	// Schedule, if set, also keeps the first backup after each of the newest Last scheduled times, and the first good one.
	// So backups on request displace no scheduled one. A scheduled time without a backup does not count.
	Schedule Schedule
	// Of, if set, leaves all backups alone that no server of that store has made. So a server that
	// has lost its data does not prune the backups of that data, and a copy prunes none of its original.
	Of *Lineage
}

// orphanAge is how old an object must be that no backup names before it goes: a
// backup that is being made has not named its objects yet.
const orphanAge = 24 * time.Hour

// ErrHeldBack means that Prune has removed no object because a manifest is archived. It has done all else.
var ErrHeldBack = errors.New("no file is removed while a manifest is archived")

// Prune removes old backups, and the objects that none of the others names. It
// returns the names of the backups and how many bytes of objects went. While a manifest
// cannot be read any object may be one of its own: none goes, and the error says so.
// The spared backups stay, and do not count.
func Prune(ctx context.Context, in Repository, keep Keep, now time.Time, spared ...string) (gone []string, freed int64, err error) {
	c, err := listCatalog(ctx, in)
	if err != nil {
		return nil, 0, err
	}
	held, err := listHoldings(ctx, in, c.marks)
	if err != nil {
		return nil, 0, fmt.Errorf("prune: %w", err)
	}
	p := pruning{keep: keep, spared: spared, now: now, held: held, used: map[string]bool{}}
	manifests := manifestReader{in: in}
	for _, name := range slices.Backward(c.names) {
		if err := p.judge(ctx, &manifests, name); err != nil {
			return nil, 0, fmt.Errorf("prune: %w", err)
		}
	}
	p.spareScheduled()
	gone = p.gone
	slices.Reverse(gone)
	for i, name := range gone {
		if err := in.Remove(ctx, backupsPrefix+name+nameSuffix); err != nil {
			return gone[:i], 0, fmt.Errorf("prune: %w", err)
		}
	}
	if err := cmp.Or(p.unreadable, p.archived); err != nil {
		return gone, 0, err
	}
	for _, name := range slices.Sorted(maps.Keys(held.objects)) {
		o := held.objects[name]
		if p.used[name] || now.Sub(o.Changed) < orphanAge {
			continue
		}
		if err := in.Remove(ctx, name); err != nil {
			return gone, freed, fmt.Errorf("prune: %w", err)
		}
		freed += o.Size
		health.Progress(ctx)
	}
	for _, name := range slices.Sorted(maps.Keys(c.marks)) {
		if p.used[name] {
			continue
		}
		if err := in.Remove(ctx, name); err != nil {
			return gone, freed, fmt.Errorf("prune: %w", err)
		}
	}
	return gone, freed, nil
}

// pruning judges backups from the newest to the oldest.
type pruning struct {
	keep   Keep
	spared []string
	now    time.Time
	held   *holdings

	age, goodAge         int     // in backups that can be read, and in good ones
	newest               Lineage // of the first backup that counts
	others               []Entry // one backup of each store that newest does not replace
	firsts, goodFirsts   []first // the newest first
	used                 map[string]bool
	gone                 []string
	unreadable, archived error // why no object may go
}

// first is the oldest backup that pruning has met between two scheduled times.
type first struct {
	name  string
	until time.Time // the later of the two
	files []File    // nil if the backup stays anyway
}

// noteFirst returns firsts with a backup that is older than all of them.
func (p *pruning) noteFirst(firsts []first, f first) []first {
	switch n := len(firsts); {
	case f.until.IsZero(): // There is no schedule.
	case n > 0 && firsts[n-1].until.Equal(f.until):
		firsts[n-1] = f
	case n < p.keep.Last:
		firsts = append(firsts, f)
	}
	return firsts
}

// spareScheduled follows the last judge, since only then are the first backups known.
func (p *pruning) spareScheduled() {
	for _, f := range slices.Concat(p.firsts, p.goodFirsts) {
		p.gone = slices.DeleteFunc(p.gone, func(name string) bool { return name == f.name })
		p.use(f.name, f.files)
	}
}

// ofOtherStore also counts the earlier backups of an original that ran on beside its copy.
func (p *pruning) ofOtherStore(e Entry) bool {
	if !e.Retired && slices.ContainsFunc(p.others, e.sameStore) {
		return true
	}
	// Until its next backup, nothing tells whether the original of a plain copy runs on.
	mayRunOn := !e.Retired && e.Source == p.newest.Source && !e.isOf(p.newest.StoreID) && p.now.Sub(e.Taken) <= originalSilentMax
	if p.newest.replaces(e) && !mayRunOn {
		return false
	}
	p.others = append(p.others, e)
	return true
}

func (p *pruning) judge(ctx context.Context, from *manifestReader, name string) error {
	m, unreadable, err := from.load(ctx, name)
	switch path := backupsPrefix + name + nameSuffix; {
	case errors.Is(unreadable, ErrArchived):
		p.archived = fmt.Errorf("%w: thaw or delete %s", ErrHeldBack, path)
	case unreadable != nil:
		p.unreadable = errors.Join(p.unreadable,
			fmt.Errorf("prune: %w (no file is removed until %s is put back from a copy, or deleted)", unreadable, path))
	}
	if m == nil {
		return err
	}
	stays := p.keep.Of != nil && !p.keep.Of.made(m) || inFuture(m.Taken, p.now)
	stays = stays || slices.Contains(p.spared, name)
	e := m.Entry()
	e.Retired = p.held.marks[retiredMark(name)]
	stays = stays || p.ofOtherStore(e) || e.Retired && p.age == 0 // A retired backup must not displace the newest one in use.
	if !stays {
		if p.age == 0 && m.About != nil {
			p.newest = m.About.Store
		}
		lacks, err := p.held.lacks(ctx, m)
		if err != nil {
			return err
		}
		p.age++
		good := len(m.Warnings) == 0 && lacks == ""
		if good {
			p.goodAge++
		}
		last := max(p.keep.Last, 1)
		stays = p.age <= last || good && p.goodAge <= last || p.now.Sub(m.Taken) <= p.keep.Within
		f := first{name: name, until: p.keep.Schedule.Next(m.Taken)}
		if !stays {
			f.files = m.Files
		}
		p.firsts = p.noteFirst(p.firsts, f)
		if good {
			p.goodFirsts = p.noteFirst(p.goodFirsts, f)
		}
	}
	if !stays {
		p.gone = append(p.gone, name)
		return nil
	}
	p.use(name, m.Files)
	return nil
}

// use notes the objects and marks of a backup that stays.
func (p *pruning) use(name string, files []File) {
	p.used[retiredMark(name)] = true
	for _, f := range files {
		p.used[f.object()] = true
		if p.held.marks[f.mark()] {
			p.used[f.mark()] = true
		}
	}
}
