package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/varve-db/varve/archive/catalog"
	"github.com/varve-db/varve/archive/piece"
	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/retention"
	"github.com/varve-db/varve/tsdb/block"
	"github.com/varve-db/varve/tsdb/need"
)

// Lifecycle is a lifecycle configuration, as aws s3api put-bucket-lifecycle-configuration takes it.
type Lifecycle struct{ Rules []lifecycleRule }

type lifecycleRule struct {
	ID, Status                     string
	Filter                         struct{ Prefix string }
	Expiration                     struct{ Days int } `json:",omitzero"`
	NoncurrentVersionExpiration    struct{ NoncurrentDays int }
	AbortIncompleteMultipartUpload struct{ DaysAfterInitiation int }
}

const (
	lifecycleDay = 24 * time.Hour
	// undoDays is how long a bucket with versions can undo a removal.
	undoDays = 30
	// partsDays is how long the parts of a killed upload stay.
	partsDays = 7
)

// terms says for each resolution how long the bucket has to keep its objects.
type terms map[uint8]time.Duration

func (t terms) raise(resolution uint8, keep time.Duration) { t[resolution] = max(t[resolution], keep) }

// longest is the term of the receipts.
func (t terms) longest() time.Duration { return slices.Max(slices.Collect(maps.Values(t))) }

// terms returns those that a policy needs for some pieces and for future uploads.
// It describes each term that is longer than the retention of its own resolution.
func (k keeping) terms(pieces []catalog.Piece) (all terms, outliving []string) {
	all = k.ownTerms(pieces)
	served := map[uint8]time.Duration{}
	for _, whole := range pieces {
		// A listing may lag, so an object that seems to be gone shortens no rule.
		for _, p := range []catalog.Piece{whole, k.remains(whole)} {
			for _, o := range p.Objects {
				keep, serves := k.term(p, o.Resolution)
				if keep > all[o.Resolution] && k.why(p, o.Resolution) != need.None {
					all[o.Resolution], served[o.Resolution] = keep, serves
				}
			}
		}
	}
	for _, resolution := range slices.Sorted(maps.Keys(served)) {
		outliving = append(outliving, fmt.Sprintf("%s/ needs the retention of the resolution %s (%s), because some archived days lack %[2]s",
			piece.Folder(resolution), retention.Resolution(served[resolution]), keepText(all[resolution])))
	}
	return all, outliving
}

// ownTerms returns the longest retention of any tenant, for each resolution that is archived or will be.
func (k keeping) ownTerms(pieces []catalog.Piece) terms {
	all := terms{block.Raw: 0}
	for _, width := range k.policy.Widths {
		resolution, _ := block.ResolutionOf(width) // The settings have only valid widths.
		all[resolution] = 0
	}
	for _, p := range pieces {
		for _, o := range p.Objects {
			all[o.Resolution] = 0
		}
	}
	for resolution := range all {
		all.raise(resolution, k.longest("", widthOf(resolution))) // of the tenants that no policy names
		for _, rule := range k.policy.Rules {
			all.raise(resolution, k.longest(rule.Tenant, widthOf(resolution)))
		}
	}
	return all
}

// lifecycle returns the rules that fit the retention. S3 counts from the upload, which is after the end of the day.
// Each rule names one folder, because the shorter of two overlapping rules counts, and the prefix may also hold backups.
func (a *Auditor) lifecycle(s *survey, rows []catalog.Piece) (l Lifecycle, outliving []string) {
	kept, pieces := a.kept(s), slices.Clone(rows)
	for _, o := range s.open(rows, kept) { // An operator may set the rules before the attach.
		pieces = append(pieces, o.Row)
	}
	for _, w := range a.o.Waiting() {
		var early *EarlyExpiryError
		if errors.As(w.Reason, &early) {
			pieces = append(pieces, early.piece)
		}
	}
	all, outliving := kept.terms(pieces)
	for _, former := range a.o.Retention().Formers { // A change can be undone during its grace.
		kept.policy = former.Policy
		earlier, _ := kept.terms(pieces)
		for resolution, keep := range earlier {
			all.raise(resolution, keep)
		}
	}
	for _, resolution := range slices.Sorted(maps.Keys(all)) {
		l.Rules = append(l.Rules, ruleFor(a.o.Bucket.Prefix()+piece.Folder(resolution), all[resolution]))
	}
	l.Rules = append(l.Rules, ruleFor(a.o.Bucket.Prefix()+receiptFolder, all.longest()))
	return l, outliving
}

// warnOfLongerRules logs that rules from before a change may be too short. Not every S3 server announces its rules,
// so findExpiring may see nothing. The first audit has no survey before it.
func (a *Auditor) warnOfLongerRules(before, after *survey) {
	before = cmp.Or(before, &survey{})
	reasons := slices.DeleteFunc(slices.Clone(after.outliving), func(text string) bool { return slices.Contains(before.outliving, text) })
	for _, rule := range after.lifecycle.Rules {
		if slices.ContainsFunc(before.lifecycle.Rules, rule.outlasts) {
			reasons = append(reasons, "the rule for "+rule.Filter.Prefix+" has become longer")
		}
	}
	if len(reasons) > 0 && !a.o.Bucket.IsDirectory() {
		a.o.Log.Warn("older lifecycle rules may remove needed objects: check that the bucket has those that varve archive list prints",
			"reasons", strings.Join(reasons, "; "))
	}
}

// outlasts reports whether r keeps the objects of another rule for longer.
func (r lifecycleRule) outlasts(other lifecycleRule) bool {
	if r.ID != other.ID || other.Expiration.Days == 0 {
		return false
	}
	return r.Expiration.Days == 0 || r.Expiration.Days > other.Expiration.Days
}

func ruleFor(folder string, keep time.Duration) lifecycleRule {
	r := lifecycleRule{ID: folder, Status: "Enabled"}
	r.Filter.Prefix = folder + "/"
	r.NoncurrentVersionExpiration.NoncurrentDays = undoDays
	r.AbortIncompleteMultipartUpload.DaysAfterInitiation = partsDays
	if keep != forever {
		r.Expiration.Days = int(keep/lifecycleDay) + 1
	}
	return r
}

// findExpiring describes the rules of the bucket that remove needed objects. A rule can name a resolution or a tenant.
// So it asks for one object of each such folder: the one that is needed longest after its upload, which a rule cuts short first.
func (a *Auditor) findExpiring(ctx context.Context, s *survey, rows []catalog.Piece) (all []string, err error) {
	type sample struct {
		name          string
		end, uploaded time.Time
		keep          time.Duration
	}
	needed := func(o sample) time.Duration { return o.end.Add(o.keep).Sub(o.uploaded) }
	kept, folders, names := a.kept(s), map[string]sample{}, map[string]int64{}
	for _, p := range rows {
		for _, o := range kept.objects(p) {
			folder := path.Dir(path.Dir(o.Name))
			keep, _ := kept.term(kept.remains(p), o.Resolution)
			next := sample{o.Name, time.UnixMilli(p.Start + p.Width), s.objects[o.Name].Changed, keep}
			old, found := folders[folder]
			if !next.uploaded.IsZero() && (!found || needed(next) > needed(old)) {
				folders[folder] = next
			}
		}
	}
	for _, o := range folders {
		names[o.name] = 0
	}
	expiries, err := askAll(ctx, names, func(ctx context.Context, name string, _ int64) (time.Time, error) {
		at, err := a.o.Bucket.Expiry(ctx, name)
		_, err = flawOf(err) // The next audit finds an object that has gone since the listing.
		return at, err
	})
	for _, folder := range slices.Sorted(maps.Keys(folders)) {
		o := folders[folder]
		if at := expiries[o.name]; !at.IsZero() && at.Before(o.end.Add(o.keep)) {
			days := int(at.Add(time.Minute).Sub(o.uploaded) / lifecycleDay) // The header has whole seconds.
			all = append(all, fmt.Sprintf("%s/: objects go %s after their upload, and the retention is %s",
				a.o.Bucket.Address(folder), readable.Counted(days, "day"), keepText(o.keep)))
		}
	}
	return all, err
}
