package archive

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/archive/bucket"
	"github.com/varve-db/varve/archive/catalog"
	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/internal/bubble"
	"github.com/varve-db/varve/internal/s3test"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
	"github.com/varve-db/varve/retention"
	"github.com/varve-db/varve/tsdb/block"
)

// audited is a store with a catalog, whose pieces have no samples.
type audited struct {
	*Auditor
	t       *testing.T
	s3      *s3test.Server
	name    string
	widths  []time.Duration // of the next uploads
	policy  retention.Policy
	formers []retention.Former
	log     strings.Builder
	waiting []WaitingDay
	gaps    []gap.Gap
}

func trustedClocks() retention.Reading { return retention.Reading{Believed: time.Now()} }

func withAudited(t *testing.T, test func(a *audited)) {
	bubble.Test(t, func(t *testing.T) { test((&audited{t: t, s3: s3test.Serve(t, nil)}).other("first")) })
}

// other returns an empty store on the same prefix.
func (a *audited) other(name string) *audited {
	a = &audited{t: a.t, s3: a.s3, name: name, widths: []time.Duration{0, time.Hour}, policy: retention.Policy{Keep: 100 * lifecycleDay}}
	b, err := bucket.New("s3://metrics/varve", a.s3.Options(), nil)
	a.must(err)
	a.t.Cleanup(b.Close)
	rows, err := catalog.Open(memkv.New(memkv.Options{}))
	a.must(err)
	a.Auditor = NewAuditor(AuditOptions{
		Bucket: b, Writes: true, Catalog: rows, Clocks: trustedClocks, Now: time.Now, Width: lifecycleDay.Milliseconds(),
		Publish: func(_ context.Context, c catalog.Change) error { return rows.Apply(c, new(kv.Batch)) },
		Waiting: func() []WaitingDay { return a.waiting }, Retention: a.history, Log: slog.New(slog.NewTextHandler(&a.log, nil)),
		After:     35 * lifecycleDay,
		Continues: func(store string) bool { return store == name }, Register: func(string) error { return nil },
		Lose: func(_ context.Context, g gap.Gap) error { a.gaps = append(a.gaps, g); return nil },
	})
	return a
}

func (a *audited) history() retention.History {
	return retention.History{Policy: a.policy, Formers: a.formers}
}

func (a *audited) must(err error) {
	a.t.Helper()
	if err != nil {
		a.t.Fatal(err)
	}
}

// upload stores a piece with samples and windows, and does not list it.
func (a *audited) upload(daysAgo int, fingerprint string, replaced ...catalog.Piece) catalog.Piece {
	u := Uploader{
		Bucket: a.o.Bucket, Folder: a.t.TempDir(), Room: func(int64) error { return nil }, Store: func() string { return a.name }, Host: "n1",
	}
	start := time.Now().Truncate(lifecycleDay).UnixMilli() - int64(daysAgo)*a.o.Width
	p := catalog.Piece{Tenant: "default", Start: start, Width: a.o.Width, Fingerprint: fingerprint}
	for _, old := range replaced {
		p.Replaces = append(append(p.Replaces, old.Replaces...), old.Fingerprint)
	}
	var generations []block.Generation
	for _, width := range a.widths {
		resolution, _ := block.ResolutionOf(width)
		generations = append(generations, block.Generation{ID: block.ID{Resolution: resolution}})
	}
	p, err := u.Upload(a.t.Context(), p, memkv.New(memkv.Options{}), generations)
	a.must(err)
	return p
}

func (a *audited) archive(daysAgo int, fingerprint string, replaced ...catalog.Piece) catalog.Piece {
	p := a.upload(daysAgo, fingerprint, replaced...)
	a.must(a.o.Publish(a.t.Context(), catalog.Change{Add: []catalog.Piece{p}, Remove: replaced}))
	a.must(Confirm(a.t.Context(), a.o.Bucket, []catalog.Piece{p}))
	return p
}

// want audits, and compares the states and their days.
func (a *audited) want(states string) {
	a.t.Helper()
	a.must(a.Audit(a.t.Context()))
	var got []string
	for _, r := range a.Report().Ranges {
		got = append(got, fmt.Sprint(r.Days, " ", r.State))
	}
	if strings.Join(got, ", ") != states {
		a.t.Fatalf("want %s: %+v", states, a.Report().Ranges)
	}
}

// attach compares the fingerprints of all rows afterwards.
func (a *audited) attach(store, want string) {
	a.t.Helper()
	_, err := a.Attach(a.t.Context(), store, false)
	got := ""
	for _, p := range a.rows() {
		got += p.Fingerprint
	}
	if got != want || err != nil {
		a.t.Fatalf("the rows are %q, want %q: %v", got, want, err)
	}
}

func (a *audited) wantFindings(after time.Duration, want string) {
	a.t.Helper()
	time.Sleep(after + time.Second)
	got := ""
	for _, f := range a.Findings(a.t.Context()) {
		if f.Severity > health.OK {
			got += f.Kind
		}
	}
	if got != want {
		a.t.Fatalf("want %q: %+v", want, a.Findings(a.t.Context()))
	}
}

func (a *audited) keepRaw(keep time.Duration) {
	a.policy.Rules = retention.Rules{{Resolution: retention.Raw, Keep: keep}}
}

func TestFaultsOfTheBucketLoseNoDay(t *testing.T) {
	withAudited(t, func(a *audited) {
		for day := range 5 {
			a.archive(40+day, "a")
		}
		for seed := range uint64(20) {
			a.s3.Set(s3test.Faults{Seed: seed, Fail: .1, SlowDown: .1, Cut: .1, Change: .1, Lag: time.Hour, Away: seed == 19})
			err := a.Audit(a.t.Context())
			if r := a.Report(); r.count(StateArchived) != 5 || len(r.troubles()) > 0 || seed == 19 && r.Error == "" {
				a.t.Fatalf("seed %d: %v, %+v", seed, err, r)
			}
		}
		a.s3.Set(s3test.Faults{Glacier: "/raw/"})
		a.want("5 lost")
		a.s3.Set(s3test.Faults{})
		key := a.s3.Keys()[0]
		a.s3.Write(key, a.s3.Read(key)[1:])
		a.want("4 archived, 1 lost")
	})
}

func TestTheLeaderAuditsByItself(t *testing.T) {
	withAudited(t, func(a *audited) {
		p := a.archive(40, "a")
		putBack := a.s3.Remove("varve/" + p.Objects[0].Name)
		term, end := context.WithCancel(a.t.Context())
		defer end()
		go a.Lead(term)
		a.wantFindings(0, "archive-lost")
		putBack()
		a.wantFindings(time.Hour, "")
		a.s3.Set(s3test.Faults{Expire: 30 * lifecycleDay})
		a.wantFindings(auditEvery, "archive-expiring")
		if a.s3.Count("LIST") != 3 {
			a.t.Errorf("%d listings", a.s3.Count("LIST"))
		}
		a.s3.Set(s3test.Faults{})
		a.archive(41, "b", p)
		a.wantFindings(time.Minute, "archive-replaced")
		end()
		a.wantFindings(0, "")
	})
}

func TestAFailedReadLeadsToAFinding(t *testing.T) {
	withAudited(t, func(a *audited) {
		p := a.archive(40, "a")
		go a.Lead(a.t.Context())
		a.wantFindings(0, "")
		a.s3.Set(s3test.Faults{Away: true})
		a.NoteFailure(p.Objects[0].Name, 0, 1, bucket.ErrAway)
		a.wantFindings(3*time.Minute, "archive-away")
		a.s3.Set(s3test.Faults{})
		a.wantFindings(2*time.Minute, "")

		a.s3.Remove("varve/" + p.Objects[0].Name)
		a.NoteFailure(p.Objects[0].Name, 0, 1, bucket.ErrMissing)
		a.wantFindings(time.Minute, "archive-lost")
		out, err := a.Forget(a.t.Context(), p.Tenant, p.Start, p.Start+p.Width, true)
		a.must(err)
		if lost := a.Report().Objects[StateLost]; len(lost) != 1 || !strings.Contains(lost[0], "/raw/") || out.Removed[0].State != StateLost {
			a.t.Errorf("lost: %v, to forget: %+v", lost, out)
		}
	})
}

func TestARetentionThatEndsBeforeTheArchiveIsAFinding(t *testing.T) {
	withAudited(t, func(a *audited) {
		a.policy.Keep = 30 * lifecycleDay
		go a.Lead(a.t.Context())
		a.wantFindings(0, "archive-idle")
	})
}

func TestEachNodeReportsItsWaitingDays(t *testing.T) {
	withAudited(t, func(a *audited) {
		a.waiting = []WaitingDay{{End: a.o.Width, Waited: waitingMax - 1, Reason: bucket.ErrAway}}
		a.wantFindings(0, "")
		a.waiting[0].Waited++
		a.wantFindings(0, "archive-waiting")
	})
}

func TestAttachBringsNoDeletedSamplesBack(t *testing.T) {
	withAudited(t, func(a *audited) {
		a.upload(41, "void")
		old := a.archive(40, "a")
		a.want("1 archived")
		restored := a.other("first")
		restored.attach("", "a")
		last := a.archive(40, "c", a.archive(40, "b", old))
		time.Sleep(unfinishedAfter)
		a.want("1 archived, 1 replaced, 1 unfinished")
		if got := a.Report().Objects[StateReplaced]; len(got) != 4 || strings.Contains(fmt.Sprint(got), "/c-") {
			a.t.Errorf("replaced: %v", got)
		}
		restored.attach("", "c")
		a.other("empty").attach("", "c")

		putBack := a.s3.Remove("varve/" + last.Objects[1].Name)
		a.other("empty").attach("", "")
		putBack()
		name, _, _ := receiptOf(last)
		a.s3.Write("varve/"+name, []byte("{}"))
		a.other("empty").attach("", "")
		a.must(a.Audit(a.t.Context())) // It writes the receipt again.
		a.other("empty").attach("", "c")
	})
}

func TestAttachMixesNoStoresUnasked(t *testing.T) {
	withAudited(t, func(a *audited) {
		clone := a.other("clone")
		a.archive(41, "a")
		a.archive(41, "b")
		clone.archive(41, "a")
		a.other("empty").attach("", "ab")
		a.archive(40, "c")
		clone.archive(40, "x")
		for _, store := range []*audited{a, a.other("empty")} {
			if _, err := store.Attach(a.t.Context(), "", false); !errors.Is(err, ErrStore) {
				a.t.Errorf("%s: %v", store.name, err)
			}
			store.attach("first", "abc")
			store.want("2 archived, 1 unlisted")
		}
	})
}

func TestADeletionAtACloneLeavesTheChoice(t *testing.T) {
	withAudited(t, func(a *audited) {
		p, clone := a.archive(40, "a"), a.other("clone")
		clone.attach("", "a")
		clone.archive(40, "x", p)
		for _, store := range []*audited{a, a.other("empty")} {
			if _, err := store.Attach(a.t.Context(), "", false); !errors.Is(err, ErrStore) {
				a.t.Errorf("%s: %v", store.name, err)
			}
			store.attach("first", "a")
		}
		empty := a.other("empty")
		empty.attach("clone", "x")
		empty.attach("first", "x")

		a.archive(40, "b", p)
		a.attach("clone", "b") // The clone's piece has what this deletion has removed.
	})
}

func TestAttachNeedsOnlyWhatTheRetentionKeeps(t *testing.T) {
	withAudited(t, func(a *audited) {
		a.s3.Remove("varve/" + a.archive(60, "a").Objects[0].Name)
		a.archive(200, "b")
		empty := a.other("empty")
		empty.want("1 expired, 1 expired, 1 incomplete")
		empty.keepRaw(50 * lifecycleDay)
		if out, err := empty.Attach(a.t.Context(), "", true); len(out.Added) != 1 || len(out.Skipped) != 2 || len(empty.rows()) > 0 {
			a.t.Errorf("a dry run: %+v, %v", out, err)
		}
		empty.attach("", "a")
		empty.policy.Keep = 0
		empty.attach("", "ba")
	})
}

func TestForgetTakesWholeDaysAndLeavesAGap(t *testing.T) {
	withAudited(t, func(a *audited) {
		a.archive(42, "a")
		p := a.archive(41, "b")
		a.archive(40, "c")
		putBack := a.s3.Remove("varve/" + p.Objects[0].Name)
		_, other := a.Forget(a.t.Context(), "other", 0, gap.Open, false)
		_, dry := a.Forget(a.t.Context(), p.Tenant, 0, gap.Open, true)
		_, err := a.Forget(a.t.Context(), p.Tenant, p.Start-5, p.Start+p.Width+5, false)
		a.must(errors.Join(other, dry, err))
		if len(a.gaps) != 1 || a.gaps[0].Min != p.Start || a.gaps[0].Max != p.Start+p.Width-1 {
			a.t.Errorf("gaps: %+v", a.gaps)
		}
		a.want("1 archived, 1 archived, 1 incomplete")
		putBack()
		a.attach("", "abc")
	})
}

func TestTheLifecycleFitsTheLongestRetention(t *testing.T) {
	withAudited(t, func(a *audited) {
		a.archive(40, "a")
		a.keepRaw(50 * lifecycleDay)
		for days, want := range map[time.Duration]int{5: 2, 30: 1, 101: 0} {
			a.s3.Set(s3test.Faults{Expire: days * lifecycleDay})
			if a.want("1 archived"); len(a.Report().Expiring) != want {
				a.t.Errorf("a rule of %d days: %v", days, a.Report().Expiring)
			}
		}
		a.policy.Rules = append(a.policy.Rules, retention.Rule{Tenant: "for-ever", Resolution: retention.Any})
		text, err := json.Marshal(a.Report().Lifecycle)
		for _, want := range []string{`"varve/raw/"},"Expiration":{"Days":51}`, `"varve/1h/"},"Noncurrent`, `"varve/rows/"},"Noncurrent`} {
			if !strings.Contains(string(text), want) {
				a.t.Errorf("%s lacks %s: %v", text, want, err)
			}
		}
	})
}
