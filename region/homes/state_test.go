package homes

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/varve-db/varve/model/cells"
	"github.com/varve-db/varve/model/policy/sites"
	"github.com/varve-db/varve/model/record"
)

func declaredIn(region, regions string) *state {
	s := &state{Region: region, Parts: map[string]*part{"": {}}, Reports: map[string]report{}}
	s.declare(regions)
	return s
}

func (s *state) declare(regions string) {
	s.Sites.Regions = strings.Fields(regions)
	s.settle(s.Region)
}

func (s *state) ask(peers ...*state) {
	for _, peer := range peers {
		s.Reports[peer.Region] = s.merged(peer.Region, peer.reportTo(s.Region, digest(s.Sites)))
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
	us.ask(ap)
	us.expectAdmitted(t, "before eu has reported", "")
	us.ask(eu)
	us.expectAdmitted(t, "while eu keeps its keys from ap", "eu")

	us.declare("ap us")
	us.ask(eu, ap)
	us.expectAdmitted(t, "with the keys of a former holder", "")
	eu.declare("eu")
	us.ask(eu)
	us.expectAdmitted(t, "after that holder has stopped naming us", "")
	us.Reports["eu"] = (*state)(nil).reportTo("us", 0)
	us.settle("us")
	us.expectAdmitted(t, "after it has deleted the keyspace", "ap")
	if peers := us.peers(); !slices.Equal(peers, []string{"ap"}) {
		t.Errorf("us still asks %v", peers)
	}
}

func TestANewHolderHasToNameAllWhoGetRows(t *testing.T) {
	us, ap := declaredIn("us", "ap us"), declaredIn("ap", "ap eu us")
	us.ask(ap)
	us.declare("ap eu us")
	eu := declaredIn("eu", "eu us")
	us.ask(eu)
	us.expectAdmitted(t, "while eu does not name ap", "ap")
	eu.declare("ap eu us")
	ap.Parts[""].Admitted = []string{"sa"}
	us.ask(ap, eu)
	us.expectAdmitted(t, "while eu does not name a peer of ap", "ap")
	eu.declare("ap eu sa us")
	us.ask(eu)
	us.expectAdmitted(t, "at last", "ap eu")

	us.settle("sa")
	us.expectAdmitted(t, "under another name", "")
}

func TestPassingNeedsAllHolders(t *testing.T) {
	eu, us := declaredIn("eu", "eu us"), declaredIn("us", "eu us")
	for _, c := range []struct {
		here, there string
		keeps       bool
		want        error
	}{
		{sites.Refuse, sites.Pass, false, cells.ErrElsewhere},
		{sites.Pass, sites.Refuse, false, cells.ErrUnavailable},
		{sites.Pass, sites.Pass, true, cells.ErrElsewhere},
		{sites.Pass, sites.Pass, false, nil},
	} {
		us.Sites.Outside = c.here
		eu.Sites.Outside = c.there
		us.ask(eu)
		if err := us.allows("ap", "", c.keeps); !errors.Is(err, c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestTheHighestTermAndThenNameIsTheHome(t *testing.T) {
	eu, us := declaredIn("eu", "eu us"), declaredIn("us", "eu us")
	*eu.Parts[""] = part{Promotion: promotion{Term: 1, Region: "eu"}, Forced: true}
	*us.Parts[""] = part{Promotion: promotion{Term: 1, Region: "us"}, Forced: true}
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
