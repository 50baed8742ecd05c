package across

import (
	"errors"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/query/api"
	"github.com/varve-db/varve/query/exec"
	"github.com/varve-db/varve/query/merge"
)

func TestStoredNamesStayApart(t *testing.T) {
	stored := labels.FromStrings(Label, "1", "original_"+Label, "2", "x"+Label, "3")
	const want = `{__tenant_id__="a", original___tenant_id__="1", original_original___tenant_id__="2", x__tenant_id__="3"}`
	shown := new(labeler).label("a", stored)
	if shown.String() != want {
		t.Errorf("got %s", shown)
	}
	shown.Range(func(l labels.Label) {
		for _, m := range storedMatchers([]*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, l.Name, l.Value)}) {
			if !m.Matches(stored.Get(m.Name)) {
				t.Errorf("%s became %s", l.Name, m)
			}
		}
	})
}

// listed implements exec.Selection, without samples.
type listed struct {
	exec.Selection
	sets []labels.Labels
}

func (l listed) Len() int { return len(l.sets) }

func (l listed) Labels(i int) labels.Labels { return l.sets[i] }

func TestTheLabelChangesTheOrderWithinATenant(t *testing.T) {
	part := listed{sets: []labels.Labels{labels.FromStrings("A", "1"), labels.FromStrings("A", "1", "B", "2")}}
	joined := merge.Renamed([]exec.Selection{part}, func(_ int, ls labels.Labels) labels.Labels { return new(labeler).label("a", ls) })
	if first := joined.Labels(0).String(); !strings.Contains(first, "B") {
		t.Errorf("%s comes first", first)
	}
}

// retrying is a session that has a verdict on every error.
type retrying struct {
	api.Session
	verdict func(error) error
}

func (r retrying) Retry(err error) error { return r.verdict(err) }

func TestARequestStartsAgainIfOneTenantsReadDoes(t *testing.T) {
	failed, cause := errors.New("failed"), errors.New("cause")
	unhurt := Tenant{Session: retrying{verdict: func(err error) error { return err }}}
	restarts := Tenant{Session: retrying{verdict: func(error) error { return nil }}}
	lost := Tenant{Session: retrying{verdict: func(error) error { return cause }}}
	for i, c := range []struct {
		list []Tenant
		want error
	}{{[]Tenant{unhurt, unhurt}, failed}, {[]Tenant{unhurt, restarts, unhurt}, nil}, {[]Tenant{lost, unhurt}, cause}} {
		if got := NewSession(c.list, 0).Retry(failed); got != c.want {
			t.Errorf("case %d: %v, want %v", i, got, c.want)
		}
	}
}
