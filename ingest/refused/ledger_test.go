package refused

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/series"
)

var start = time.Unix(1e9, 0)

func tooOld(samples int, name string) (r series.Refusals) {
	r.Add(series.ReasonTooOld, samples, 1, 0, func() (string, string) { return name, "it is too old" })
	return r
}

func TestEntriesAddUpAndExpire(t *testing.T) {
	var one, other Ledger
	from := Sender{User: "agent"}
	one.Record("a", from, tooOld(2, "first"), start)
	one.Record("a", from, tooOld(3, "second"), start.Add(time.Minute))
	other.Record("a", from, tooOld(4, "last"), start.Add(time.Hour))
	now := start.Add(time.Hour)
	want := Entry{
		Sender: from, Reason: series.ReasonTooOld, Series: "last", Detail: "it is too old", Samples: 12, Requests: 3, First: start, Last: now,
	}
	if got := Join(other.List("a", now), one.List("a", now)); len(got.Senders) != 1 || got.Senders[0] != want {
		t.Errorf("joined: %+v", got)
	}
	now = now.Add(keptFor)
	if got := one.List("a", now); len(got.Senders) != 0 {
		t.Errorf("after a day: %+v", got)
	}
	one.Record("a", from, tooOld(1, "again"), now)
	if got := one.List("a", now).Senders[0]; got.Samples != 2 || got.First != now {
		t.Errorf("an expired entry counts on: %+v", got)
	}
}

func TestATenantDisplacesOnlyItsOwn(t *testing.T) {
	var l Ledger
	l.Record("quiet", Sender{}, tooOld(1, "kept"), start)
	long := strings.Repeat("é", 1000)
	for i := range entriesMax + 7 {
		l.Record("loud", Sender{Agent: strconv.Itoa(i) + long}, tooOld(1, long), start.Add(time.Duration(i)))
	}
	loud := l.List("loud", start)
	last := loud.Senders[len(loud.Senders)-1]
	if len(l.tenants["loud"].entries) != entriesMax || loud.Forgotten != 7 || !strings.HasPrefix(last.Agent, "7é") {
		t.Errorf("%d entries, %d forgotten, the oldest %+v", len(loud.Senders), loud.Forgotten, last)
	}
	if len(last.Agent)+len(last.Series) > nameBytesMax+textBytesMax+6 {
		t.Errorf("long texts are kept: %+v", last)
	}
	if quiet := l.List("quiet", start); len(quiet.Senders) != 1 || quiet.Senders[0].Series != "kept" {
		t.Errorf("%+v", quiet)
	}
	for i := range 2 * tenantsMax {
		l.Record(strconv.Itoa(i), Sender{}, tooOld(1, ""), start.Add(time.Second))
	}
	if len(l.tenants) != tenantsMax {
		t.Errorf("%d tenants", len(l.tenants))
	}
}

func TestTheRuleAgainstAMetricIsKept(t *testing.T) {
	var l Ledger
	var r series.Refusals
	detail := strings.Repeat("words ", 200) + "action: drop"
	r.Add(series.ReasonTooManyOfMetric, 1, 0, 0, func() (string, string) { return "flood", detail })
	l.Record("a", Sender{}, r, start)
	if got := l.List("a", start).Senders[0].Detail; got != detail {
		t.Error(got)
	}
}
