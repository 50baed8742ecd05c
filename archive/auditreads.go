package archive

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/varve-db/varve/archive/bucket"
	"github.com/varve-db/varve/archive/piece"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/tsdb/need"
)

// A listing shows neither a changed byte nor what another node can reach. So each node remembers the reads that have
// failed, and repeats them until they succeed. Only the leader calls an object lost, after a read of its own:
// a node with a wrong mount must not make an operator forget intact days.

const (
	watchEvery = time.Minute
	// reachMax is longer than the client repeats a refused request, so that the error has the cause.
	reachMax = 45 * time.Second
)

// NoteFailure takes a query's download that has failed.
func (a *Auditor) NoteFailure(name string, offset, length int64, cause error) {
	a.note(FailedRead{Name: name, Offset: offset, Length: length, cause: cause})
}

// NoteCorrupt takes bytes of an object that have failed a query's check.
func (a *Auditor) NoteCorrupt(name string, offset int64, content []byte) {
	sum := sha256.Sum256(content)
	a.note(FailedRead{Name: name, Offset: offset, Length: int64(len(content)), Corrupt: sum[:], cause: corrupt(name)})
}

func corrupt(name string) error { return fmt.Errorf("%s: %w", name, piece.ErrCorrupt) }

func (a *Auditor) note(r FailedRead) {
	if r.Corrupt == nil && !a.auditedAsLost(r.Name) { // Further objects may be missing.
		a.doubted.Store(true)
	}
	if a.failsQueries(r) {
		a.failed.add(r)
	}
}

func (a *Auditor) auditedAsLost(name string) bool {
	s := a.last.Load()
	return s != nil && s.lost[name] != nil
}

// failsQueries reports whether the catalog has the range of a read, and queries cannot do without it.
func (a *Auditor) failsQueries(r FailedRead) bool {
	n, _ := piece.ParseName(r.Name)
	for _, p := range a.o.Catalog.Snapshot().Between(n.Tenant, n.Start, n.Start) {
		for _, o := range p.Objects {
			inside := r.Offset >= 0 && r.Length > 0 && r.Length <= o.Size-r.Offset
			if o.Name != r.Name || !inside {
				continue
			}
			why := a.kept(&survey{}).why(p, o.Resolution)
			if errors.Is(r.cause, bucket.ErrMissing) || errors.Is(r.cause, bucket.ErrCold) {
				return why == need.Kept // Otherwise another object takes over: see keeping.remains.
			}
			return why != need.None
		}
	}
	return false
}

// Watch checks that this node can read the archive, until ctx ends. While the node does not lead, it passes
// the flaws that it finds to tell, which calls ConfirmLost at the leader. tell is nil on a single node.
func (a *Auditor) Watch(ctx context.Context, tell func(context.Context, []FailedRead) ([]string, error)) {
	for {
		a.checkReads(ctx)
		if tell != nil && !a.leads.Load() {
			a.shareFlaws(ctx, tell)
		}
		if !sleep.For(ctx, watchEvery) {
			return
		}
	}
}

func (a *Auditor) checkReads(ctx context.Context) {
	err := a.reach(ctx)
	if ctx.Err() != nil {
		return
	}
	a.unreached.Store(&err)
	if err == nil {
		a.repeatReads(ctx)
	}
}

// reach asks for the headers of one object, so that an outage shows before a query meets it.
func (a *Auditor) reach(ctx context.Context) error {
	r, found := a.sampleRead()
	if !found && !a.o.Bucket.IsDirectory() { // S3 may deny the request for a name that does not exist.
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, reachMax)
	defer cancel()
	_, r.cause = a.o.Bucket.Expiry(ctx, cmp.Or(r.Name, receiptFolder))
	switch {
	case errors.Is(r.cause, context.DeadlineExceeded):
		return fmt.Errorf("%w: no response within %s", bucket.ErrAway, reachMax)
	case r.flaw() == nil:
		return r.cause
	case found:
		a.note(r)
	}
	return nil
}

// sampleRead returns the last byte of a recent object that has to exist.
func (a *Auditor) sampleRead() (r FailedRead, found bool) {
	kept := a.kept(&survey{})
	for _, p := range slices.Backward(a.rows()) {
		for _, o := range p.Objects {
			if kept.why(p, o.Resolution) == need.Kept {
				return FailedRead{Name: o.Name, Offset: o.Size - 1, Length: 1}, true
			}
		}
	}
	return r, false
}

// repeatReads forgets the reads that succeed, or that no query needs any more.
func (a *Auditor) repeatReads(ctx context.Context) {
	for _, r := range a.failed.all() {
		r.cause = a.repeat(ctx, r)
		if ctx.Err() != nil {
			return
		}
		a.failed.update(r)
		if r.cause == nil && a.auditedAsLost(r.Name) { // Further objects may be back.
			a.doubted.Store(true)
		}
	}
}

func (a *Auditor) repeat(ctx context.Context, r FailedRead) error {
	if !a.failsQueries(r) {
		return nil
	}
	content, err := a.o.Bucket.Get(ctx, r.Name, r.Offset, r.Length)
	if sum := sha256.Sum256(content); err == nil && bytes.Equal(sum[:], r.Corrupt) {
		return corrupt(r.Name)
	}
	return err
}

func (a *Auditor) shareFlaws(ctx context.Context, tell func(context.Context, []FailedRead) ([]string, error)) {
	flawed := slices.DeleteFunc(a.failingReads(), func(r FailedRead) bool { return r.flaw() == nil })
	if len(flawed) == 0 {
		return
	}
	lost, _ := tell(ctx, flawed) // If the leader is unreachable or of an older release, this node reports them itself.
	for _, r := range flawed {
		r.confirmed = slices.Contains(lost, r.Name)
		a.failed.update(r)
	}
}

// ConfirmLost repeats the reads of another node, and returns the names of the objects that have a flaw here too.
func (a *Auditor) ConfirmLost(ctx context.Context, reads []FailedRead) (lost []string, _ error) {
	for _, r := range reads[:min(len(reads), failedReadsMax)] {
		if known := a.failed.all()[r.Name]; known.flaw() != nil {
			r = known
		} else {
			r.cause = a.repeat(ctx, r)
		}
		if r.flaw() != nil {
			a.note(r)
			lost = append(lost, r.Name)
		}
	}
	return lost, ctx.Err()
}

// failingReads returns the failed reads that still matter, in the order of their names.
func (a *Auditor) failingReads() []FailedRead {
	reads := slices.SortedFunc(maps.Values(a.failed.all()), func(a, b FailedRead) int { return cmp.Compare(a.Name, b.Name) })
	return slices.DeleteFunc(reads, func(r FailedRead) bool { return !a.failsQueries(r) })
}

// known returns the last survey with the flaws that reads have found.
func (a *Auditor) known() *survey {
	s := *cmp.Or(a.last.Load(), &survey{})
	lost := map[string]error{}
	maps.Copy(lost, s.lost)
	for _, r := range a.failingReads() {
		lost[r.Name] = cmp.Or(r.flaw(), lost[r.Name])
	}
	s.lost = lost
	return &s
}

// outage says why this node cannot read the archive, apart from the objects that are reported as lost. It is empty if the node can.
func (a *Auditor) outage(own Report) string {
	if own.Error != "" {
		return "The last audit of the archive has failed: " + own.Error
	}
	if err := a.unreached.Load(); err != nil && *err != nil {
		return "The archive is unreachable: " + (*err).Error()
	}
	for _, r := range a.failingReads() {
		if isLost := r.flaw() != nil && (r.confirmed || a.leads.Load()); !isLost {
			return "A read of the archive has failed: " + r.cause.Error()
		}
	}
	return ""
}
