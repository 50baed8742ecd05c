package archive

import (
	"bytes"
	"testing"
	"time"

	"github.com/varve-db/varve/archive/bucket"
	"github.com/varve-db/varve/archive/catalog"
	"github.com/varve-db/varve/internal/s3test"
)

// spoil changes a byte of an object, and tells the auditor as a query would.
func (a *audited) spoil(name string) (repair func()) {
	intact := a.s3.Read("varve/" + name)
	changed := bytes.Clone(intact)
	changed[5] ^= 1
	a.s3.Write("varve/"+name, changed)
	a.NoteCorrupt(name, 2, changed[2:10])
	return func() { a.s3.Write("varve/"+name, intact) }
}

func TestACorruptObjectIsLostUntilItsRepair(t *testing.T) {
	withAudited(t, func(a *audited) {
		p := a.archive(40, "a")
		go a.Lead(a.t.Context())
		go a.Watch(a.t.Context(), nil)
		a.wantFindings(0, "")
		repair := a.spoil(p.Objects[0].Name)
		a.wantFindings(0, "archive-lost")
		a.want("1 lost")
		a.s3.Set(s3test.Faults{Away: true})
		a.wantFindings(2*watchEvery, "archive-lostarchive-away")
		a.s3.Set(s3test.Faults{})
		a.wantFindings(2*watchEvery, "archive-lost")
		repair()
		a.wantFindings(watchEvery, "")

		a.NoteCorrupt(p.Objects[0].Name, 0, []byte("changed on the way"))
		a.want("1 archived")
		a.spoil(p.Objects[0].Name)
		_, err := a.Forget(a.t.Context(), p.Tenant, p.Start, p.Start+p.Width, false)
		a.must(err)
		a.wantFindings(0, "")
	})
}

func TestEachNodeNoticesAnOutageWithoutAQuery(t *testing.T) {
	withAudited(t, func(a *audited) {
		a.archive(40, "a")
		go a.Watch(a.t.Context(), nil)
		for _, outage := range []s3test.Faults{{Away: true}, {Delay: time.Hour}} {
			a.s3.Set(outage)
			a.wantFindings(2*watchEvery, "archive-away")
			a.s3.Set(s3test.Faults{Delay: 5 * time.Second})
			a.wantFindings(2*watchEvery, "")
		}
	})
}

func TestOnlyTheLeaderCallsAnObjectLost(t *testing.T) {
	withAudited(t, func(a *audited) {
		p := a.archive(40, "a")
		go a.Lead(a.t.Context())
		go a.Watch(a.t.Context(), nil)
		follower, astray := a.other("first"), a.other("first").inDirectory(a.t.TempDir())
		astray.archive(50, "other")
		for _, node := range []*audited{follower, astray} {
			a.must(node.o.Publish(a.t.Context(), catalog.Change{Add: []catalog.Piece{p}}))
			go node.Watch(a.t.Context(), a.ConfirmLost)
		}
		astray.wantFindings(watchEvery, "archive-away")
		a.wantFindings(0, "")
		repair := follower.spoil(p.Objects[1].Name)
		follower.wantFindings(0, "archive-away")
		follower.wantFindings(watchEvery, "")
		a.wantFindings(0, "archive-lost")
		repair()
		a.wantFindings(2*watchEvery, "")
	})
}

func TestAnObjectThatQueriesCanDoWithoutIsNoFinding(t *testing.T) {
	withAudited(t, func(a *audited) {
		p := a.archive(60, "a")
		a.keepRaw(50 * lifecycleDay)
		a.policy.Widths = []time.Duration{5 * time.Minute, time.Hour}
		a.NoteFailure(p.Objects[0].Name, 0, 1, bucket.ErrMissing)
		a.wantFindings(0, "")
		a.NoteFailure(p.Objects[1].Name, 0, 1, bucket.ErrMissing)
		a.wantFindings(0, "archive-away")
	})
}
