package archive

import (
	"slices"
	"strings"
	"testing"

	"github.com/varve-db/varve/archive/catalog"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/memkv"
)

func TestAttachRemovesOnlyWhatItReplaces(t *testing.T) {
	withAudited(t, func(a *audited) {
		old, restored := a.archive(40, "a"), a.other("first")
		a.archive(40, "b")
		restored.attach("", "ab")
		a.archive(40, "c", old)
		restored.attach("", "bc")

		narrow := a.other("narrow")
		narrow.o.Width /= 2
		narrow.attach("", "")

		a.must(a.o.Publish(a.t.Context(), catalog.Change{Add: []catalog.Piece{old}}))
		a.want("1 archived") // Queries read a listed piece, so its objects are not offered as replaced.
	})
}

func TestADamagedDayIsNotUploaded(t *testing.T) {
	withAudited(t, func(a *audited) {
		n := a.follower()
		n.seal(40, "m", 1, 2)
		days, err := n.mover.o.Days.Days()
		a.must(err)
		g, damaged := days[0].Generations[0], memkv.New(memkv.Options{})
		var batch kv.Batch
		g.Flushes[0].Samples++ // The rows lack a sample that the summary counts.
		a.must(n.mover.o.Days.Read(days[0], func(rows kv.Reader) error {
			lower, upper := g.ID.Span()
			return kv.Each(rows, lower, upper, func(key, value []byte) error {
				batch.Set(slices.Clone(key), slices.Clone(value))
				return nil
			})
		}))
		g.AddSummary(&batch)
		a.must(damaged.Apply(&batch, kv.NoSync))
		_, err = n.mover.o.Upload(a.t.Context(), catalog.Piece{Tenant: "default"}, damaged, days[0].Generations)
		if err == nil || !strings.Contains(err.Error(), "damaged") || len(a.s3.Keys()) > 0 {
			a.t.Errorf("the bucket has %s: %v", a.s3.Keys(), err)
		}
	})
}
