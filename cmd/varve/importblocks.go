package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/spf13/pflag"

	"github.com/varve-db/varve/transfer"
)

const blocksKind = "prometheus-tsdb"

// blockFlags are the flags that only an import of blocks has.
type blockFlags struct {
	set              *pflag.FlagSet
	options          transfer.BlockOptions
	counters, gauges []string
}

func (f *blockFlags) bind(to *pflag.FlagSet) {
	set, o := pflag.NewFlagSet(blocksKind, pflag.ContinueOnError), &f.options
	set.SortFlags = false
	set.StringSliceVar(&o.ReplicaLabels, "replica-label", nil, "label of blocks or series that names a replica; the replicas become one series")
	set.BoolVar(&o.Downsampled, "downsampled", false, "import Thanos's downsampled blocks where there are no finer ones")
	set.StringArrayVar(&f.counters, "counter", nil, "regular expression for downsampled metrics that are counters")
	set.StringArrayVar(&f.gauges, "gauge", nil, "regular expression for downsampled metrics that are gauges; it wins over --counter")
	set.BoolVar(&o.DryRun, "dry-run", false, "list the times and resolutions of the blocks, and send nothing")
	set.StringVar(&o.Scratch, "scratch", "", "temporary directory for the blocks of a bucket while they are read (default $TMPDIR, or /var/tmp)")
	bucketFlags(set, &o.S3)
	f.set = set
	to.AddFlagSet(set)
}

// check refuses flags that would have no effect.
func (f *blockFlags) check(kind string) (err error) {
	if len(f.counters)+len(f.gauges) > 0 && !f.options.Downsampled {
		err = fmt.Errorf("%w: --counter and --gauge need --downsampled", errUsage)
	}
	f.set.VisitAll(func(flag *pflag.Flag) {
		if flag.Changed && kind != blocksKind {
			err = fmt.Errorf("%w: --%s is for %s", errUsage, flag.Name, blocksKind)
		}
	})
	return err
}

func (f *blockFlags) open(ctx context.Context, source string, filter transfer.Filter) (_ transfer.Source, err error) {
	if f.options.Counters, err = metricsMatcher(f.counters); err != nil {
		return nil, fmt.Errorf("%w: --counter: %w", errUsage, err)
	}
	if f.options.Gauges, err = metricsMatcher(f.gauges); err != nil {
		return nil, fmt.Errorf("%w: --gauge: %w", errUsage, err)
	}
	return transfer.OpenPrometheus(ctx, source, filter, f.options)
}

// metricsMatcher returns nil for no patterns.
func metricsMatcher(patterns []string) (*labels.Matcher, error) {
	if len(patterns) == 0 {
		return nil, nil
	}
	return labels.NewMatcher(labels.MatchRegexp, "__name__", strings.Join(patterns, "|"))
}

func (i *importer) runBlocks(ctx context.Context, source string) error {
	filter, err := filterOf(i.match, i.start, i.end, i.now)
	if err != nil {
		return err
	}
	from, err := i.blocks.open(ctx, source, filter)
	if err != nil {
		return err
	}
	if i.blocks.options.DryRun {
		return i.preview(from)
	}
	return i.send(ctx, from, true)
}

// preview reports what an import of blocks would read. It asks no server.
func (i *importer) preview(from transfer.Source) error {
	plan := transfer.PlanOf(from)
	err := from.Close()
	if len(plan.Lost) > 0 {
		err = errors.Join(err, errors.New("not everything would be imported"))
	}
	if i.json {
		return errors.Join(err, writeJSON(i.stdout, plan))
	}
	return errors.Join(err, writeAsText(i.stdout, func(w io.Writer) error {
		fmt.Fprintln(w, plan.Source)
		for _, text := range plan.Omitted {
			fmt.Fprintf(w, "  skipped     %s\n", text)
		}
		for _, l := range plan.Lost {
			fmt.Fprintf(w, "  lost        %d (%s): %s\n", l.N, l.Reason, l.Example)
		}
		for _, text := range plan.Notes {
			fmt.Fprintf(w, "  note        %s\n", text)
		}
		_, err := fmt.Fprintln(w, "Nothing was sent.")
		return err
	}))
}
