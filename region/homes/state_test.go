package homes

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/varve-db/varve/keys/crdt"
	"github.com/varve-db/varve/keys/policy/sites"
	"github.com/varve-db/varve/keys/record"
)

func declaredIn(region, regions string) *state {
	s := &state{Region: region, Parts: map[string]*part{"": {}}, Reports: map[string]report{}}
	s.set(regions)
	return s
}

func (s *state) set(regions string) {
	s.Sites.Regions = strings.Fields(regions)
	s.declare(0, 0, false)
	s.settle(s.Region)
}

func (s *state) ask(peers ...*state) {
	for _, peer := range peers {
		s.hear(peer.Region, peer.reportTo(s.Region, digest(s.Sites)))
		s.settle(s.Region)
	}
}

func (s *state) expectAdmitted(t *testing.T, when, want string) {
	t.Helper()
	if got := strings.Join(slices.Sorted(slices.Values(s.Parts[""].Admitted)), " "); got != want {
		t.Errorf("%s: %s has admitted %q, not %q", when, s.Region, got, want)
	}
}

func TestAReaderNeedsAllHolders(t *testing.T) {
	eu, us, ap := declaredIn("eu", "eu us"), declaredIn("us", "ap eu us"), declaredIn("ap", "ap eu us")
	us.ask(eu)
	us.expectAdmitted(t, "before ap has reported", "")
	us.ask(ap, eu, ap)
	us.expectAdmitted(t, "while eu keeps its keys from ap", "eu")

	us.set("ap us")
	us.ask(eu, ap)
	us.expectAdmitted(t, "with the keys of a former holder", "")
	eu.set("eu")
	us.ask(eu)
	us.expectAdmitted(t, "after that holder has stopped naming us", "")
	us.hear("eu", (*state)(nil).reportTo("us", 0))
	us.ask(ap)
	us.expectAdmitted(t, "after it has deleted the keyspace, or lost its disk", "")
	if err := us.allows("ap", "", true); !strings.Contains(err.Error(), "eu must agree") || !strings.Contains(err.Error(), "force=true") {
		t.Errorf("the refusal is %v", err)
	}
	us.declare(0, 0, true)
	us.ask(ap)
	ap.ask(us)
	us.expectAdmitted(t, "after a forced declaration", "ap")
	ap.expectAdmitted(t, "after a forced declaration", "us")
	us.settle("sa")
	us.expectAdmitted(t, "under another name", "")
}

func TestARestoredDeclarationYieldsToALaterOne(t *testing.T) {
	eu, us, restored := declaredIn("eu", "ap eu us"), declaredIn("us", "ap eu us"), declaredIn("eu", "ap eu us")
	us.ask(eu)
	eu.set("eu us")
	us.ask(eu)
	restored.ask(declaredIn("ap", "ap eu us"))
	restored.ask(us)
	if slices.Equal(restored.Parts[""].Admitted, []string{"ap", "us"}) || !restored.outdated("") {
		t.Errorf("got %s", restored.encode())
	}
}

func TestTheStateOfRelease030IsRead(t *testing.T) {
	const row = `{"region":"eu","sites":{"regions":["eu","us"]},"parts":{"":{"admitted":["us"],"former":["ap"]}},"reports":{` +
		`"us":{"parts":{"":{"regions":["eu","us"],"admitted":["eu"]}}},"ap":{"parts":{"":{"regions":["ap","eu"]}}}}}`
	eu, err := decodeState([]byte(row))
	if err != nil || eu.allows("us", "", true) != nil {
		t.Fatalf("got %+v, %v", eu, err)
	}
}

func TestPassingNeedsAllHolders(t *testing.T) {
	eu, us := declaredIn("eu", "eu us"), declaredIn("us", "eu us")
	for _, c := range []struct {
		here, there string
		keeps       bool
		want        error
	}{
		{sites.Refuse, sites.Pass, false, crdt.ErrElsewhere},
		{sites.Pass, sites.Refuse, false, crdt.ErrUnavailable},
		{sites.Pass, sites.Pass, true, crdt.ErrElsewhere},
		{sites.Pass, sites.Pass, false, nil},
	} {
		us.Sites.Outside = c.here
		eu.Sites.Outside = c.there
		us.set("eu us")
		eu.set("eu us")
		us.ask(eu)
		if err := us.allows("ap", "", c.keeps); !errors.Is(err, c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestTheHighestTermAndThenNameIsTheHome(t *testing.T) {
	eu, us := declaredIn("eu", "eu us"), declaredIn("us", "eu us")
	*eu.Parts[""] = part{Ledger: eu.Parts[""].Ledger, Promotion: promotion{Term: 1, Region: "eu"}, Forced: true}
	*us.Parts[""] = part{Ledger: us.Parts[""].Ledger, Promotion: promotion{Term: 1, Region: "us"}, Forced: true}
	us.ask(eu)
	eu.ask(us)
	if eu.home("") != "us" || us.home("") != "us" || eu.Parts[""].Forced {
		t.Errorf("of equal terms: %+v and %+v", eu.Parts[""], us.Parts[""])
	}
	eu.Parts[""].Promotion = promotion{Term: 2, Region: "eu"}
	if us.ask(eu); us.home("") != "eu" {
		t.Errorf("after a higher term: %+v", us.Parts[""])
	}
}

func TestADeclarationChangesNoHome(t *testing.T) {
	s := declaredIn("eu", "ap eu us")
	s.Sites.Home = "eu"
	s.Parts[""].Promotion = promotion{Term: 1, Region: "us"}
	for _, c := range []struct {
		regions, home string
		refused       bool
	}{
		{"ap eu us", "eu", false},
		{"eu us", "us", false},
		{"ap eu us", "ap", true},
		{"ap eu us", "", true},
		{"ap eu", "eu", true},
		{"ap us", "ap", false}, // This region leaves.
	} {
		err := s.checkHomes("flags", sites.Sites{Regions: strings.Fields(c.regions), Home: c.home}, "eu")
		if errors.Is(err, record.ErrConflict) != c.refused {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestAPassedWriteGoesOnlyToNamedRegions(t *testing.T) {
	eu, ap := declaredIn("eu", "eu us"), declaredIn("ap", "eu")
	eu.Sites.Outside = sites.Pass
	eu.ask(declaredIn("us", "eu us"))
	write := &crdt.Request{Operations: []crdt.Operation{{Action: record.Put}}}
	for regions, want := range map[string]error{"eu": crdt.ErrUnavailable, "eu us": nil} {
		ap.set(regions)
		ap.ask(eu)
		if err := ap.checkReach(write, "eu", []string{""}); !errors.Is(err, want) {
			t.Errorf("with %s: %v", regions, err)
		}
	}
}

// Release 0.3.0 has stored the state without its ledgers, and so without their versions.
func TestAFormerLeaderBringsNoWiderDeclarationBack(t *testing.T) {
	eu, us, ap := declaredIn("eu", "ap eu us"), declaredIn("us", "ap eu us"), declaredIn("ap", "ap eu us")
	eu.declare(0, 1<<40, false)
	ap.ask(eu, us)
	us.ask(eu, ap)
	eu.set("eu us")
	us.ask(eu)
	us.Parts[""].Ledger = nil
	us.upgrade("")
	us.ask(ap)
	us.expectAdmitted(t, "after the report of a region that has missed the change", "eu")
}
