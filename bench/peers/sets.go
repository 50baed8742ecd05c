package main

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
)

// scenario measures a set that brings its own load. The servers are not started yet; the
// caller stops them and removes their folders. A scenario without outcomes prints its own
// table.
type scenario func(ctx context.Context, o options, servers []*running) (setReport, error)

// scenarioNamed returns the scenario of a set, nil for a plain data set.
func scenarioNamed(name string) scenario {
	return map[string]scenario{
		// Series that come and go, and dashboards.
		"variables": measureVariables,
		"churn":     measureChurn,

		// Long ranges, and the newest samples.
		"year":     measureYear,
		"live":     measureLive,
		"lasthour": trialOf(name, tryLastHour),
		"widelive": trialOf(name, tryWideLive),
		queriedSet: measureQueried,

		// A sample each second, with all digits.
		"dense": trialOf(name, tryDense),

		// A label with a million values.
		"wide": measureWide,

		// Native histograms.
		"native": measureNative,

		// Export, regressions and real dashboards.
		"export":     measureExport,
		"kubernetes": measureKubernetes,
		"node":       measureNode,
		"morning":    measureMorning,

		// Scraping.
		"scrape": measureScrape,

		// Senders other than ordered remote write.
		"senders": measureSenders,

		// The bytes of real senders.
		"replay": measureReplays,

		// Restarts, and many tenants.
		"restart": measureRestart,
		"growth":  measureGrowth,
		"tenants": measureTenants,

		// The sets of edges.go.
		"limit":        trialOf(name, tryLimit),
		"shortlived":   trialOf(name, tryShortLived),
		"month":        trialOf(name, tryMonth),
		"deletion":     trialOf(name, tryDeletion),
		"backfill":     trialOf(name, tryBackfill),
		"paths":        trialOf(name, tryPaths),
		"federation":   trialOf(name, tryFederation),
		"terms":        trialOf(name, tryTerms),
		"single":       trialOf(name, trySingle),
		"names":        trialOf(name, tryNames),
		"sealednative": trialOf(name, trySealedNative),

		// Rules and dashboards over a week of a large cluster.
		"week": measureWeek,

		// Writes of a large node.
		"cost":     measureCost,
		"history":  measureMigration,
		"upkeep":   measureUpkeep,
		"realtime": measureRealTime,

		// Reads of a large node.
		"largereads": trialOf(name, tryLargeReads),
		"coldyear":   trialOf(name, tryColdYear),

		// Copies, backups and keys of a large node.
		"diskkeys": measureDiskKeys,
		"queue":    measureQueue,
		"backup":   measureBackup,
	}[name]
}

// measureNamed measures one set. The report is empty if -match leaves no question.
func measureNamed(ctx context.Context, o options, name string, servers []*running) (setReport, error) {
	defer discard(servers)
	if measure := scenarioNamed(name); measure != nil {
		if slices.ContainsFunc(servers, (*running).isCluster) {
			return setReport{}, errCluster
		}
		return measure(ctx, o, servers)
	}
	set, err := o.queries.dataSet(name)
	if err != nil {
		return setReport{}, err
	}
	chosen := o.queries.chosen(questionsOf(name))
	if len(chosen) == 0 {
		return setReport{}, nil
	}
	return measureSet(ctx, o, set, chosen, servers)
}

// chosen returns the questions that -match selects.
func (o queryOptions) chosen(all []question) []question {
	match := regexp.MustCompile(o.match) // measureQueries has checked it
	return slices.DeleteFunc(slices.Clone(all), func(q question) bool { return !match.MatchString(q.title) && !match.MatchString(q.query) })
}

// scaled applies -scale to a scenario's full size.
func (o queryOptions) scaled(n int) int { return max(1, int(float64(n)*o.scale)) }

// isVarve reports whether the server is Varve or its baseline.
func (s *running) isVarve() bool { return s.name == "varve" || s.name == "baseline" || s.isCluster() }

// open starts the server on its folder, with further flags. These replace flags of the same name.
func (s *running) open(ctx context.Context, flags ...string) (err error) {
	if err := os.MkdirAll(s.dir, 0o755); err != nil {
		return err
	}
	flagged := s.server
	flagged.args = func(dir, address string) []string {
		return append(slices.DeleteFunc(s.args(dir, address), func(arg string) bool {
			name, _, _ := strings.Cut(arg, "=")
			return slices.ContainsFunc(flags, func(flag string) bool { return strings.HasPrefix(flag, name+"=") })
		}), flags...)
	}
	s.client = client{} // it keeps the old address
	s.process, err = start(ctx, flagged, s.dir)
	return err
}

// discard stops the servers and removes their folders.
func discard(servers []*running) {
	for _, s := range servers {
		if s.process != nil {
			s.process.kill()
			s.process = nil
		}
		if err := os.RemoveAll(s.dir); err != nil {
			fmt.Fprintln(os.Stderr, "peers:", err)
		}
	}
}
