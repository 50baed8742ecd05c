package archive

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/internal/s3test"
	"github.com/varve-db/varve/retention"
)

// keepWindows adds a width with a policy of its own.
func (a *audited) keepWindows(width time.Duration, days int) {
	a.policy.Widths = append(a.policy.Widths, width)
	a.policy.Rules = append(a.policy.Rules, retention.Rule{Resolution: retention.Resolution(width), Keep: time.Duration(days) * lifecycleDay})
}

// wantRules audits, and compares the days after which the printed rules remove each folder.
func (a *audited) wantRules(want string) {
	a.t.Helper()
	a.must(a.Audit(a.t.Context()))
	var got []string
	for _, r := range a.Report().Lifecycle.Rules {
		got = append(got, fmt.Sprint(path.Base(r.ID), " ", r.Expiration.Days))
		if r.Filter.Prefix != "varve/"+path.Base(r.ID)+"/" || r.NoncurrentVersionExpiration.NoncurrentDays != 30 {
			a.t.Errorf("the rule is %+v", r)
		}
	}
	if strings.Join(got, ", ") != want {
		a.t.Fatalf("the rules are %q, want %s", got, want)
	}
}

func TestTheLifecycleServesEachTenantAndEachGrace(t *testing.T) {
	withAudited(t, func(a *audited) {
		a.archive(40, "a")
		short := retention.Rule{Tenant: "dev", Resolution: retention.Any, Keep: 30 * lifecycleDay}
		long := retention.Rule{Tenant: "shop", Resolution: retention.Any, Keep: 400 * lifecycleDay}
		some := retention.Rule{Selectors: [][]*labels.Matcher{{}}, Resolution: retention.Any, Keep: 400*lifecycleDay + time.Hour}
		for _, a.policy.Rules = range []retention.Rules{{short, long}, {long, short}, {short, some}} {
			a.wantRules("raw 401, 1h 401, rows 401")
		}
		a.formers = []retention.Former{{Policy: a.policy}, {Policy: retention.Policy{Keep: lifecycleDay}}}
		a.policy.Rules = retention.Rules{short, {Tenant: "default", Resolution: retention.Any, Keep: lifecycleDay}}
		a.wantRules("raw 401, 1h 401, rows 401")
		a.formers = nil
		a.wantRules("raw 101, 1h 101, rows 101")
		if a.log.Len() > 0 {
			a.t.Errorf("no rule has become longer: %s", &a.log)
		}
		a.policy.Keep = 0
		if a.wantRules("raw 0, 1h 0, rows 0"); !strings.Contains(a.log.String(), "varve/raw/ has become longer") {
			a.t.Errorf("the log has %q", &a.log)
		}
	})
}

func TestSamplesStayForAWidthThatComesLater(t *testing.T) {
	withAudited(t, func(a *audited) {
		a.archive(40, "b")
		a.widths = []time.Duration{0}
		p := a.archive(120, "a")
		a.want("1 archived, 1 expired")
		before := a.policy
		a.keepWindows(time.Hour, 400)
		a.want("1 archived, 1 archived")
		a.wantRules("raw 401, 1h 401, rows 401")
		if strings.Count(a.log.String(), "raw/ needs the retention of the resolution 1h (400d)") != 1 {
			a.t.Errorf("the log has %q", &a.log)
		}
		const longer = "0 [raw/: from 100d to 400d 1h/: from 100d to 400d rows/: from 100d to 400d]"
		if got := fmt.Sprint(Effect(a.rows(), before, a.policy, time.Now())); got != longer {
			a.t.Errorf("the dry run says %s", got)
		}
		if got := fmt.Sprint(Effect(a.rows(), a.policy, before, time.Now())); got != "1 []" {
			a.t.Errorf("the dry run of the way back says %s", got)
		}

		a.s3.Set(s3test.Faults{Expire: 101 * lifecycleDay}) // The rule from before fits the newer day's samples.
		if a.want("1 archived, 1 archived"); !strings.Contains(fmt.Sprint(a.Report().Expiring), "/raw/") {
			a.t.Errorf("too short: %v", a.Report().Expiring)
		}
		empty := a.other("empty")
		empty.policy = a.policy
		empty.wantRules("raw 401, 1h 401, rows 401")
		empty.attach("", "ab")

		a.s3.Remove("varve/" + p.Objects[0].Name)
		a.want("1 archived, 1 lost")
		time.Sleep(281 * lifecycleDay)
		a.wantRules("raw 101, 1h 401, rows 401")
	})
}

func TestOnlyTheBestSourceOutlivesItsRetention(t *testing.T) {
	withAudited(t, func(a *audited) {
		a.widths = []time.Duration{0, 5 * time.Minute}
		a.archive(120, "a")
		a.policy.Rules = retention.Rules{{Tenant: "shop", Resolution: retention.Windows1h, Keep: 400 * lifecycleDay}}
		a.wantRules("raw 101, 5m 101, rows 101")
		a.policy.Rules[0].Tenant = "default" // Only the policy names the width.
		a.wantRules("raw 101, 5m 401, rows 401")
		a.want("1 archived, 1 expired")
	})
}

func TestWindowsStandInForSamplesThatWentInTime(t *testing.T) {
	withAudited(t, func(a *audited) {
		p := a.archive(120, "a")
		a.keepWindows(5*time.Minute, 400)
		a.wantRules("raw 401, 5m 401, 1h 101, rows 401")
		a.s3.Set(s3test.Faults{Glacier: "/raw/"})
		a.wantRules("raw 401, 5m 401, 1h 401, rows 401")
		a.s3.Remove("varve/" + p.Objects[0].Name)
		if a.want("1 archived"); !strings.Contains(a.Report().Ranges[0].Reason, "best source") {
			a.t.Errorf("no remark: %+v", a.Report().Ranges)
		}
		empty := a.other("empty")
		empty.policy = a.policy
		empty.attach("", "a")
		a.s3.Remove("varve/" + p.Objects[1].Name)
		a.want("1 lost")
	})
}

func TestAChangeOfTheRetentionStartsAnAudit(t *testing.T) {
	withAudited(t, func(a *audited) {
		a.policy.Rules = retention.Rules{{Tenant: "for-ever", Resolution: retention.Any}} // So the printed rules never change.
		a.want("")
		before := a.due()
		a.policy.Keep *= 2
		if before || !a.due() {
			a.t.Errorf("due before: %t, after: %t", before, a.due())
		}
	})
}

func TestADoubtedClockExpiresNothingAndIsNamed(t *testing.T) {
	withAudited(t, func(a *audited) {
		a.archive(120, "a")
		trusted := a.Report().Clock
		a.o.Clocks = func() retention.Reading {
			return retention.Reading{Believed: time.Now().Add(-31 * lifecycleDay), Settles: time.Now().Add(lifecycleDay)}
		}
		if a.want("1 archived"); trusted != "" || !strings.Contains(a.Report().Clock, "Until 2000-01-02") {
			a.t.Errorf("the notes are %q and %q", trusted, a.Report().Clock)
		}
	})
}

func TestNoReadableObjectIsOfferedForRemoval(t *testing.T) {
	withAudited(t, func(a *audited) {
		old := a.archive(40, "a")
		a.archive(40, "b")
		a.archive(41, "a")
		a.archive(40, "c", old)
		name, _, _ := receiptOf(a.archive(42, "d"))
		a.s3.Remove("varve/" + name)
		a.other("clone").archive(43, "e")
		time.Sleep(unfinishedAfter)
		a.upload(44, "f")
		a.want("3 archived, 1 replaced, 1 unlisted")
		if got := a.Report().Objects; len(got) != 1 || len(got[StateReplaced]) != 2 {
			a.t.Errorf("to remove: %v", got)
		}
	})
}

func TestForgetRemovesNothingWithoutItsGap(t *testing.T) {
	withAudited(t, func(a *audited) {
		p := a.archive(40, "a")
		a.o.Lose = func(context.Context, gap.Gap) error { return errStory }
		if _, err := a.Forget(a.t.Context(), p.Tenant, p.Start, p.Start+p.Width-1, false); !errors.Is(err, errStory) {
			a.t.Errorf("got %v", err)
		}
		a.want("1 archived")
	})
}
