package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/varve-db/varve/bench"
)

// ruleOptions are the flags of -what=rules.
type ruleOptions struct {
	sets         string
	pods, rounds int
	interval     time.Duration
}

func (o *ruleOptions) register(f *flag.FlagSet) {
	f.StringVar(&o.sets, "rule-sets", "public,all", "rules: public is kube-prometheus's, all adds those of teams")
	f.IntVar(&o.pods, "rule-pods", 200, "rules: pods of the cluster")
	f.IntVar(&o.rounds, "rule-rounds", 6, "rules: rounds that are measured")
	f.DurationVar(&o.interval, "rule-interval", 5*time.Second, "rules: evaluation interval; raise it if a server misses rounds")
}

const (
	// ruleHistory is just short of the 3 hours at which Prometheus compacts its head.
	ruleHistory = 160 * time.Minute
	// warmRounds pass before a measurement. Prometheus restores alerts in the second.
	warmRounds = 3
)

// evaluator is a server that keeps receiving a cluster's samples.
type evaluator struct {
	*running
	sources []*bench.DataSource
}

// measureRules prints the processor time of one round of all rules. The servers run side by side.
// What each spends without rules in the same length of time is subtracted.
func measureRules(ctx context.Context, o options, servers []server, scratch string) error {
	public, err := publicRules(ctx)
	if err != nil {
		return err
	}
	config, teams := filepath.Join(scratch, "prometheus.yml"), filepath.Join(scratch, "teams.yml")
	configure := func(files string) error {
		return os.WriteFile(config, fmt.Appendf(nil, "global: {evaluation_interval: %dms}\nrule_files: [%s]\n", o.rules.interval.Milliseconds(), files), 0o600)
	}
	if err := errors.Join(configure(""), os.WriteFile(teams, []byte(teamRules()), 0o600)); err != nil {
		return err
	}
	set, began := bench.NewKubernetesSet(o.rules.pods, ruleHistory+24*hour), time.Now()
	var all []*evaluator
	// VictoriaMetrics leaves rules to another program.
	for _, s := range arrange(slices.DeleteFunc(servers, func(s server) bool { return s.name == "victoria-metrics" }), scratch) {
		e := &evaluator{running: s}
		if err := e.start(ctx, config); err != nil {
			return err
		}
		defer e.process.kill()
		if err := e.loadHistory(ctx, set, began); err != nil {
			return fmt.Errorf("load %s: %w", s.name, err)
		}
		all = append(all, e)
	}
	idle, err := watchRounds(ctx, o.rules, all)
	if err != nil {
		return err
	}
	fmt.Printf("%d series, %s of history, %d rounds.\n\n", set.Series, ruleHistory, o.rules.rounds)
	fmt.Println("| Set | Server | Rules | Failed or missed | Series written | CPU s a round | Of the last server |\n|---|---|---:|---:|---:|---:|---:|")
	sets := map[string]string{"public": strconv.Quote(public), "all": fmt.Sprintf("%q, %q", public, teams)}
	for name := range strings.SplitSeq(o.rules.sets, ",") {
		if sets[name] == "" {
			return fmt.Errorf("no rule set is called %q", name)
		}
		if err := configure(sets[name]); err != nil {
			return err
		}
		if err := measureRuleSet(ctx, o.rules, name, all, idle); err != nil {
			return err
		}
	}
	return nil
}

func measureRuleSet(ctx context.Context, o ruleOptions, name string, all []*evaluator, idle []ruleWork) error {
	for _, e := range all {
		if err := e.process.command.Process.Signal(syscall.SIGHUP); err != nil {
			return err
		}
	}
	work, err := watchRounds(ctx, o, all)
	if err != nil {
		return err
	}
	perRound := func(i int) float64 { return (work[i].seconds - idle[i].seconds) / float64(o.rounds) }
	for i, e := range all {
		if work[i].rules == 0 {
			return fmt.Errorf("%s has no rules; its log ends: %s", e.name, tail(e.process.output.Bytes()))
		}
		written, err := askNumber(ctx, e.server, e.process.base, url.Values{"query": {`count({__name__=~".*:.*|ALERTS.*"})`}})
		if err != nil {
			return err
		}
		fmt.Printf("| %s | %s | %v | %v | %d | %.3f | %.2f |\n", name, e.name, work[i].rules, work[i].troubles, written, perRound(i), perRound(i)/perRound(len(all)-1))
	}
	return nil
}

func (e *evaluator) start(ctx context.Context, config string) (err error) {
	plain := e.args
	e.args = func(dir, address string) []string {
		others := slices.DeleteFunc(plain(dir, address), func(arg string) bool { return strings.HasPrefix(arg, "--config.file=") })
		return append(others, "--config.file="+config)
	}
	e.process, err = start(ctx, e.server, e.dir)
	return err
}

// loadHistory sends the samples up to now. Varve's end up as in a server whose last seal was 25
// minutes ago. It would take more unsealed data for an import, and seal it during the measurement.
func (e *evaluator) loadHistory(ctx context.Context, set bench.DataSet, now time.Time) (err error) {
	e.sources, err = set.Sources(bench.DataOptions{Protocol: bench.RemoteWrite1, SamplesPerRequest: 2000, End: now.Add(set.Span - ruleHistory)})
	for ago := ruleHistory - 5*minute; ago > 0 && err == nil; ago -= 10 * minute {
		if err = e.feed(ctx, now.Add(-ago)); err == nil && e.name != "prometheus" {
			action := "flush"
			if ago == 25*minute {
				action = "seal"
			}
			err = send(ctx, http.MethodPost, e.process.base+"/api/v1/admin/tsdb/"+action, nil)
		}
	}
	fmt.Fprintf(os.Stderr, "%s: history sent to %s\n", e.name, e.process.base)
	return err
}

// feed sends the scrapes that begin before a time.
func (e *evaluator) feed(ctx context.Context, until time.Time) error {
	e.sources[0].Until(until.UnixMilli())
	_, err := bench.Ingest(ctx, []bench.Source{e.sources[0]}, bench.IngestOptions{
		URL: e.process.base + "/api/v1/write", Protocol: bench.RemoteWrite1, Timeout: 5 * minute, Retries: 1000,
	})
	return err
}

// ruleWork is what a server has done.
type ruleWork struct{ seconds, rules, troubles float64 }

// watchRounds feeds the servers, and returns the work of each during the measured rounds.
func watchRounds(ctx context.Context, o ruleOptions, all []*evaluator) ([]ruleWork, error) {
	work := make([]ruleWork, len(all))
	began := time.Now()
	for round := 1; round <= warmRounds+o.rounds; round++ {
		for _, e := range all {
			// A pass spreads its targets over 30 seconds, and none may lie in the future.
			if err := e.feed(ctx, time.Now().Add(-30*time.Second)); err != nil {
				return nil, err
			}
		}
		time.Sleep(time.Until(began.Add(time.Duration(round) * o.interval)))
		if round != warmRounds && round != warmRounds+o.rounds {
			continue
		}
		for i, e := range all {
			total, err := e.work(ctx)
			if err != nil {
				return nil, err
			}
			work[i] = ruleWork{total.seconds - work[i].seconds, total.rules, total.troubles - work[i].troubles}
		}
	}
	return work, nil
}

func (e *evaluator) work(ctx context.Context) (w ruleWork, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, e.process.base+"/metrics", nil)
	if err != nil {
		return w, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return w, err
	}
	text, err := io.ReadAll(response.Body)
	for line := range strings.Lines(string(text)) {
		value, wrong := strconv.ParseFloat(strings.TrimSpace(line[strings.LastIndexByte(line, ' ')+1:]), 64)
		switch {
		case wrong != nil: // a comment
		case strings.HasPrefix(line, "process_cpu_seconds_total "):
			w.seconds = value
		case e.isVarve() && strings.HasPrefix(line, "prometheus_"): // Varve reports its groups under both names.
		case strings.Contains(line, "_group_rules{"):
			w.rules += value
		case strings.Contains(line, "_evaluation_failures_total{"), strings.Contains(line, "_iterations_missed_total{"):
			w.troubles += value
		}
	}
	return w, errors.Join(err, response.Body.Close())
}
