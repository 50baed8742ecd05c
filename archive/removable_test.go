package archive

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/archive/bucket"
	"github.com/varve-db/varve/retention"
)

func (a *audited) inDirectory(path string) *audited {
	b, err := bucket.NewDirectory(path, func() bool { return len(a.rows()) == 0 }, nil)
	a.must(err)
	a.o.Bucket = b
	return a
}

// wantRemovable compares the top-level directories of the expired files.
func (a *audited) wantRemovable(want string) {
	a.t.Helper()
	a.must(a.Audit(a.t.Context()))
	var got []string
	for _, address := range a.Report().Objects[StateExpired] {
		folder, _, _ := strings.Cut(strings.TrimPrefix(address, a.o.Bucket.Address("")), "/")
		got = append(got, folder)
	}
	if strings.Join(got, " ") != want {
		a.t.Fatalf("got %q, want %q", got, want)
	}
}

func TestOnlyUnneededFilesAreRemovable(t *testing.T) {
	withAudited(t, func(a *audited) {
		path := a.t.TempDir()
		a.inDirectory(path).policy.Widths = []time.Duration{time.Hour}
		windows := a.o.Bucket.Address(a.archive(60, "a").Objects[1].Name)
		a.widths = []time.Duration{0}
		a.archive(61, "b") // Its samples are the only source of 1h.
		a.wantRemovable("")
		a.formers = []retention.Former{{Policy: a.policy}}
		a.keepRaw(50 * lifecycleDay)
		a.wantRemovable("")
		a.formers = nil
		a.wantRemovable("raw")
		a.must(os.Rename(windows, windows+".away"))
		a.wantRemovable("")
		a.must(os.Rename(windows+".away", windows))

		a.policy.Keep = 50 * lifecycleDay
		unattached := a.other("empty").inDirectory(path)
		unattached.policy = a.policy
		unattached.wantRemovable("")
		a.wantRemovable("1h raw raw rows rows")
		for _, file := range a.Report().Objects[StateExpired] {
			a.must(os.Remove(file))
		}
		a.want("")
	})
}

func TestTheFileOfAKilledUploadIsListed(t *testing.T) {
	withAudited(t, func(a *audited) {
		p := a.inDirectory(a.t.TempDir()).archive(40, "a")
		file := a.o.Bucket.Address(p.Objects[0].Name + ".unfinished-X")
		a.must(os.WriteFile(file, nil, 0o600))
		a.must(os.Chtimes(file, time.Now(), time.Now()))
		a.want("1 archived")
		time.Sleep(unfinishedAfter)
		a.want("1 archived, 1 unfinished")
	})
}

func TestAttachRefusesAnEmptyMount(t *testing.T) {
	withAudited(t, func(a *audited) {
		if _, err := a.inDirectory(a.t.TempDir()).Attach(a.t.Context(), "", true); err == nil {
			a.t.Error("an empty directory passes for an archive without days")
		}
	})
}
