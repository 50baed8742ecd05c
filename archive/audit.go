package archive

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/varve-db/varve/archive/bucket"
	"github.com/varve-db/varve/archive/catalog"
	"github.com/varve-db/varve/archive/piece"
	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/s3client"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/retention"
)

const (
	auditEvery = 24 * time.Hour
	// auditAgain applies while there is a finding, so that the finding ends soon after its cause.
	auditAgain = time.Hour
	// auditRequests run at once.
	auditRequests = 32
)

// AuditOptions connect an Auditor to its node.
type AuditOptions struct {
	Bucket *bucket.Bucket // nil without archive.to
	// Writes is false for a second reader, whose keys may lack the right to put.
	Writes    bool
	After     time.Duration // at which days leave the disk
	Catalog   *catalog.Catalog
	Publish   Publish
	Waiting   func() []WaitingDay
	Retention func() retention.History
	Log       *slog.Logger
	// Clocks has the time by which samples expire.
	Clocks func() retention.Reading
	Now    func() time.Time
	Width  int64 // of partitions, milliseconds
	// Continues reports whether this store has or had an ID.
	Continues func(store string) bool
	Register  func(tenant string) error
	// Lose returns once a lost gap is stored.
	Lose func(context.Context, gap.Gap) error
}

// Auditor compares the catalog with the bucket, reports how they differ, and changes the catalog on an operator's order.
type Auditor struct {
	o       AuditOptions
	turn    chan struct{} // of audits
	last    atomic.Pointer[survey]
	failure atomic.Pointer[error] // of the last audit
	shown   atomic.Pointer[shownReport]
	leads   atomic.Bool

	failed    failedReads
	doubted   atomic.Bool           // A read contradicts the last audit.
	unreached atomic.Pointer[error] // the result of the last call of reach
}

// survey is what an audit has seen. Reports judge it by the catalog and the retention of their own moment.
type survey struct {
	at        time.Time
	objects   map[string]s3client.Object
	names     map[string]piece.Name // of the objects of pieces
	temporary map[string]piece.Name // of the files that an upload to a directory has left
	confirmed map[pieceID]bool      // by a receipt
	lost      map[string]error      // why an object that a row names cannot be read
	offers    map[string]offer      // by the name of the receipt
	expiring  []string
	lifecycle Lifecycle
	outliving []string
	policy    string // see policyText
	replaced  int    // fingerprints that the rows replace
}

// NewAuditor returns an Auditor. It sends no request yet.
func NewAuditor(o AuditOptions) *Auditor { return &Auditor{o: o, turn: make(chan struct{}, 1)} }

func (a *Auditor) rows() []catalog.Piece { return a.o.Catalog.Snapshot().All() }

// Lead audits until ctx ends: at once, daily, and after a deletion, a failed read or a change of the retention.
func (a *Auditor) Lead(ctx context.Context) {
	a.last.Store(nil) // That of an earlier term is out of date.
	a.failure.Store(nil)
	a.leads.Store(true)
	defer a.leads.Store(false)
	for failed := false; ; {
		if failed || a.due() {
			failed = health.RunJob(ctx, "audit of the archive", health.Long, a.Audit) != nil
		}
		if !sleep.For(ctx, time.Minute) {
			return
		}
	}
}

func (a *Auditor) due() bool {
	s, rows := a.last.Load(), a.rows()
	if s == nil || a.failure.Load() != nil || s.replaced != countReplaced(rows) {
		return true
	}
	if s.policy != a.policyText() || !reflect.DeepEqual(s.lifecycle, a.recentReport().Lifecycle) {
		return true
	}
	// Before the first upload, Watch has no object to ask for.
	uploadFailed := func(w WaitingDay) bool { return errors.Is(w.Reason, bucket.ErrAway) }
	if a.doubted.Load() || len(rows) == 0 && slices.ContainsFunc(a.o.Waiting(), uploadFailed) {
		return true
	}
	age := a.o.Now().Sub(s.at).Abs()
	return age >= auditEvery || age >= auditAgain && len(a.recentReport().troubles()) > 0
}

// policyText differs after each change of what the policy keeps, also if the lifecycle rules stay the same.
func (a *Auditor) policyText() string {
	p := a.o.Retention().Policy
	return fmt.Sprint(p.Keep, p.Widths, p.Rules)
}

func countReplaced(rows []catalog.Piece) (count int) {
	for _, p := range rows {
		count += len(p.Replaces)
	}
	return count
}

// Audit lists the bucket once, and repeats the failed reads. It writes nothing but the receipts that the bucket lacks.
func (a *Auditor) Audit(ctx context.Context) error {
	_, err := a.audit(ctx)
	return err
}

func (a *Auditor) audit(ctx context.Context) (s *survey, err error) {
	if a.o.Bucket == nil {
		return nil, ErrUnset
	}
	if !sleep.Lock(ctx, a.turn) {
		return nil, ctx.Err()
	}
	defer func() { <-a.turn }()
	a.doubted.Store(false)
	if s, err = a.survey(ctx); err != nil {
		a.failure.Store(new(err))
		return nil, err
	}
	a.warnOfLongerRules(a.last.Swap(s), s)
	a.failure.Store(nil)
	a.checkReads(ctx)
	return s, a.confirmAll(ctx, s)
}

func (a *Auditor) survey(ctx context.Context) (*survey, error) {
	listing, err := a.o.Bucket.List(ctx)
	if err != nil {
		return nil, err
	}
	rows := a.rows() // after the listing, so that each receipt of this store has its row
	s := &survey{
		at: a.o.Now(), policy: a.policyText(), replaced: countReplaced(rows),
		objects: map[string]s3client.Object{}, names: map[string]piece.Name{}, confirmed: map[pieceID]bool{},
		temporary: map[string]piece.Name{},
	}
	for _, o := range listing {
		if n, ok := piece.ParseName(o.Name); ok {
			s.objects[o.Name], s.names[o.Name] = o, n
		} else if n, ok := parseReceiptName(o.Name); ok {
			s.objects[o.Name], s.confirmed[idOfName(n)] = o, true
		} else if n, ok := parseTemporaryName(o.Name); ok {
			s.objects[o.Name], s.temporary[o.Name] = o, n
		}
	}
	if s.lost, err = a.findLost(ctx, s, rows); err != nil {
		return nil, err
	}
	if s.offers, err = a.readOffers(ctx, s, rows); err != nil {
		return nil, err
	}
	s.lifecycle, s.outliving = a.lifecycle(s, rows)
	s.expiring, err = a.findExpiring(ctx, s, rows)
	return s, err
}

func parseTemporaryName(name string) (piece.Name, bool) {
	object, isTemporary := bucket.IsTemporary(name)
	n, ok := piece.ParseName(object)
	if !ok {
		n, ok = parseReceiptName(object)
	}
	return n, ok && isTemporary
}

// findLost returns the needed objects that cannot be read. A listing may lag, so a request confirms each doubt.
func (a *Auditor) findLost(ctx context.Context, s *survey, rows []catalog.Piece) (map[string]error, error) {
	doubted := map[string]int64{}
	kept := a.kept(s)
	for _, p := range rows {
		for _, o := range kept.objects(p) {
			if listed := s.objects[o.Name]; listed.Size != o.Size || listed.Cold {
				doubted[o.Name] = o.Size
			}
		}
	}
	return askAll(ctx, doubted, func(ctx context.Context, name string, size int64) (flaw, err error) {
		return flawOf(a.o.Bucket.Probe(ctx, name, size))
	})
}

// flawOf tells a fault of an object from a request that has failed.
func flawOf(err error) (flaw, failure error) {
	for _, flaw := range []error{bucket.ErrMissing, bucket.ErrCold, bucket.ErrChanged, piece.ErrCorrupt} {
		if errors.Is(err, flaw) {
			return flaw, nil
		}
	}
	return nil, err
}

// askAll asks about some objects at once, by their names and sizes. It stops at the first error.
func askAll[T any](ctx context.Context, sizes map[string]int64, ask func(context.Context, string, int64) (T, error)) (map[string]T, error) {
	var mu sync.Mutex
	answers := map[string]T{}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(auditRequests)
	for name, size := range sizes {
		group.Go(func() error {
			answer, err := ask(ctx, name, size)
			health.Progress(ctx)
			mu.Lock()
			defer mu.Unlock()
			answers[name] = answer
			return err
		})
	}
	return answers, group.Wait()
}

// confirmAll writes the receipts that a kill has prevented, or that somebody has removed.
func (a *Auditor) confirmAll(ctx context.Context, s *survey) error {
	kept := a.kept(s)
	return Confirm(ctx, a.o.Bucket, slices.DeleteFunc(slices.Clone(a.rows()), func(p catalog.Piece) bool {
		name, content, err := receiptOf(p)
		return !a.o.Writes || kept.expired(p) || err == nil && s.objects[name].Size == int64(len(content))
	}))
}

// tenantDay names a partition, and pieceID one of its pieces.
type (
	tenantDay struct {
		tenant string
		start  int64
	}
	pieceID struct {
		tenantDay
		fingerprint string
	}
)

func idOfRow(p catalog.Piece) pieceID { return pieceID{tenantDay{p.Tenant, p.Start}, p.Fingerprint} }
func idOfName(n piece.Name) pieceID   { return pieceID{tenantDay{n.Tenant, n.Start}, n.Fingerprint} }

func idsOf(rows []catalog.Piece) map[pieceID]bool {
	ids := make(map[pieceID]bool, len(rows))
	for _, p := range rows {
		ids[idOfRow(p)] = true
	}
	return ids
}

func rowsByDay(rows []catalog.Piece) map[tenantDay][]catalog.Piece {
	days := map[tenantDay][]catalog.Piece{}
	for _, p := range rows {
		days[idOfRow(p).tenantDay] = append(days[idOfRow(p).tenantDay], p)
	}
	return days
}

// kept returns what the policy in force needs of the objects that an audit has seen.
func (a *Auditor) kept(s *survey) keeping {
	return keeping{policy: a.o.Retention().Policy, now: a.o.Clocks().Believed, listed: s.objects}
}
