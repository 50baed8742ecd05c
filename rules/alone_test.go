package rules

import (
	"testing"
	"time"

	"github.com/varve-db/varve/rules/rows"
)

func TestMemoryYieldsOnlyToAnAlertThatAnotherEvaluatorHasFired(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	before, meanwhile := rows.Times{Active: at(1), Fired: at(2)}, rows.Times{Active: at(11), Fired: at(12)}
	pending, ended := rows.Times{Active: at(20)}, rows.Times{Active: at(1), Fired: at(2), Resolved: at(20)}
	for _, c := range []struct{ memory, row, want rows.Times }{
		{pending, before, pending}, {ended, before, ended}, {before, meanwhile, before},
		{ended, meanwhile, ended}, {pending, meanwhile, meanwhile},
	} {
		state := groupState{alerts: []rows.Alert{{Times: c.memory}}, answered: at(10)}
		if got := state.merge([]rows.Alert{{Times: c.row}}); len(got) != 1 || got[0].Times != c.want {
			t.Errorf("%v and the row %v give %v", c.memory, c.row, got)
		}
	}
}
