package gaps

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/common/model"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/gap"
	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/tenant"
)

const (
	// A loss is a finding for findingFor, and feeds the alert for alertFor.
	findingFor, alertFor = 24 * time.Hour, time.Hour
	// The loss of routine work is a finding only for routineFor, while the operator may still be watching.
	// The rounds that recordings miss in a restart of shards are such a loss, up to restartMax.
	routineFor, restartMax = 3 * time.Minute, 5 * time.Minute
	// findingsMax bounds the gaps of a tenant that have a finding of their own.
	findingsMax = 5
)

// List returns the gaps of some tenants for an operator, the newest first. See gap.Gap.Of for the names.
func (k *Keeper) List(tenants string) []gap.Gap {
	known := k.board.List().All()
	all := append([]gap.Gap{}, known...)
	if k.o.Found != nil && k.o.Leader == nil { // A single node looks seldom by itself.
		for _, g := range k.o.Found() {
			if g.Opened = k.o.Now().UTC(); find(known, g.ID) == nil {
				all = append(all, g)
			}
		}
	}
	decides := slices.Contains(strings.Split(tenants, tenant.Separator), tenant.Default) // also on the gaps that spare it
	all = slices.DeleteFunc(all, func(g gap.Gap) bool { return g.Quiet || !g.Of(tenants) && (!decides || g.Tenant != "") })
	slices.SortStableFunc(all, func(a, b gap.Gap) int { return b.Opened.Compare(a.Opened) })
	for i := range all {
		all[i].Advice = k.advice(&all[i])
	}
	return all
}

func (k *Keeper) advice(g *gap.Gap) string {
	const command = "varve gaps forget"
	flags := tenant.Flag(g.Tenant)
	forget := command + " " + g.ID + flags
	switch {
	case g.Corrects():
		return strings.Replace(g.Advice, "varve gaps accept", "varve gaps accept "+g.ID+flags, 1)
	case g.Cause == gap.Recording && g.Max == gap.Open:
		return "Wait until gap " + k.inputOf(g) + " has ended. This gap then says how to repair the recorded values."
	case g.Cause == gap.Recording:
		if k.o.Interval != nil {
			flags += " --interval=" + model.Duration(k.o.Interval()).String()
		}
		return fmt.Sprintf("Delete the recorded series of these times, run varve rules backfill --start=%s --end=%s%s "+
			"with their rules, and then %s. The deletion needs --web.enable-admin-api. To keep the values, only forget the gap.",
			gap.TimeText(g.Min), gap.TimeText(g.Max+999), flags, forget)
	}
	text := cmp.Or(g.Advice, "Import the samples again if you have them elsewhere. Then run "+command+".")
	return strings.Replace(text, command, forget, 1)
}

// inputOf returns the ID of the gap in which some recordings run.
func (k *Keeper) inputOf(g *gap.Gap) string {
	if stopped := find(k.board.List().All(), gap.LostID(g.Source, g.Opened)); stopped != nil && stopped.Cause == gap.Import {
		return stopped.ID
	}
	return g.Source
}

// Accept has a pending gap act as lost while it lasts. This node has to lead the first shard.
// A tenant decides on its own gaps, and the default tenant also on those of all tenants.
func (k *Keeper) Accept(who, id string) (any, *api.Refusal) {
	return k.decide(who, id, func(g gap.Gap, rows map[string]row) string {
		switch {
		case g.Accepted:
		case !g.Pending():
			return "it is lost already: varve gaps forget removes it"
		case g.Corrects() && g.State == gap.Away && g.OfOwnImport():
			delete(rows, id)
			loseImport(rows, row{Gap: g}, k.o.Now())
		case g.Corrects():
			return "varve correct runs, or ran in another region: stop the command, and accept the gap in its region"
		case g.Cause == gap.Import:
			return "its import runs: stop the import, and run it again with --gap=false"
		case g.Cause == gap.Recording || g.Cause == gap.Owed:
			return "it ends with the gap of the rules' input: accept that one"
		default:
			g.State, g.Accepted, g.Ended, g.Max = gap.Lost, true, k.o.Now().UTC(), gap.Open
			rows[id] = row{Gap: g}
		}
		return ""
	})
}

// Forget removes a lost gap, or makes an accepted one pending again. See Accept for who may.
func (k *Keeper) Forget(who, id string) (any, *api.Refusal) {
	return k.decide(who, id, func(g gap.Gap, rows map[string]row) string {
		if g.Pending() {
			return "it is pending: wait for its samples, or run varve gaps accept"
		}
		if g.Accepted && g.Cause == gap.Recording {
			return "rules still record in the gap " + k.inputOf(&g)
		}
		if peer := rows[id].Mirrors.Peer; peer != "" {
			return "its import ran in another region. " + adviceMirrored(peer)
		}
		delete(rows, id)
		delete(k.notes, id)
		k.showLocked()
		return ""
	})
}

// decide lets change edit the rows, or say why it does not.
func (k *Keeper) decide(who, id string, change func(gap.Gap, map[string]row) (whyNot string)) (any, *api.Refusal) {
	k.writing.Lock()
	defer k.writing.Unlock()
	all := k.List(who)
	i := slices.IndexFunc(all, func(g gap.Gap) bool { return g.ID == id })
	if i < 0 {
		return nil, api.Refuse(http.StatusNotFound, "not_found",
			"the tenant %s has no gap %.40q: varve gaps lists the gaps, and --tenant chooses the tenant", who, id)
	}
	g, whyNot := all[i], ""
	switch {
	case g.Tenant == "" && who != tenant.Default:
		return nil, api.Refuse(http.StatusForbidden, "forbidden", "gap %s is of all tenants: only the default tenant decides on it", id)
	case g.Cause.FoundByReads():
		whyNot = "it ends only with its cause. " + g.Advice
	default:
		if err := k.edit(func(rows map[string]row) { whyNot = change(g, rows) }); err != nil {
			return nil, api.Refuse(http.StatusServiceUnavailable, "unavailable", "%v", err)
		}
	}
	if whyNot != "" {
		return nil, api.Refuse(http.StatusConflict, "bad_data", "gap %s stays, because %s", id, whyNot)
	}
	k.o.Log.Info("the operator has accepted or forgotten a gap", "id", id, "tenant", g.Tenant, "was", g.State, "gap", g.Notice())
	return g, nil
}

// Findings returns a warning for each pending gap and each recent loss. Damage has findings of its own.
func (k *Keeper) Findings(context.Context) (all []health.Finding) {
	told := map[string]int{}
	for _, g := range k.List("") {
		shownFor := findingFor
		restart := g.Cause == gap.Owed && g.Source == "shards" && g.Max-g.Min < restartMax.Milliseconds()
		if restart || g.Marks.Moved {
			shownFor = routineFor
		}
		oldLoss := !g.Pending() && k.ages.Of(g.Ended, k.o.Now()) >= shownFor
		if g.Cause == gap.Damage || g.YoungImport(k.o.Now()) || oldLoss {
			continue
		}
		f := health.Finding{
			Part: "data", Kind: "gap-" + string(g.State), Severity: health.Warning, Tenant: g.Tenant, Since: g.Opened, Advice: g.Advice,
			Text: fmt.Sprintf("Samples may be missing %s: %s (gap %s).", g.Times(), g.Text, g.ID),
		}
		if told[g.Tenant]++; told[g.Tenant] == findingsMax+1 {
			f.Kind, f.Text, f.Advice = "gap-more", "There are further gaps.", "Run varve gaps to list all of them."
		}
		if told[g.Tenant] <= findingsMax+1 {
			all = append(all, f)
		}
	}
	return all
}

var (
	gapsDesc = prometheus.NewDesc("varve_gaps", "Ranges of time in which samples may be missing. The leader of shard 1 reports them.",
		[]string{"cause", "state"}, nil)
	lossesDesc = prometheus.NewDesc("varve_gaps_recent_losses",
		"Lost gaps that began or grew in the last hour without the operator's order. The leader of shard 1 reports them.", []string{"cause"}, nil)
)

// Describe implements prometheus.Collector.
func (k *Keeper) Describe(to chan<- *prometheus.Desc) {
	to <- gapsDesc
	to <- lossesDesc
}

// Collect implements prometheus.Collector.
func (k *Keeper) Collect(to chan<- prometheus.Metric) {
	if !k.leads() {
		return
	}
	counts, losses := map[[2]string]float64{}, map[string]float64{}
	for _, g := range k.board.List().All() {
		if g.Quiet || g.YoungImport(k.o.Now()) {
			continue
		}
		counts[[2]string{string(g.Cause), string(g.State)}]++
		unwantedLoss := !g.Pending() && !g.Ordered && !g.Accepted
		if unwantedLoss && k.ages.Of(g.Ended, k.o.Now()) < alertFor {
			losses[string(g.Cause)]++
		}
	}
	for names, n := range counts {
		to <- prometheus.MustNewConstMetric(gapsDesc, prometheus.GaugeValue, n, names[:]...)
	}
	for cause, n := range losses {
		to <- prometheus.MustNewConstMetric(lossesDesc, prometheus.GaugeValue, n, cause)
	}
}
