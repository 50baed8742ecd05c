package offline

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/varve-db/varve/kv/pebblekv"
	"github.com/varve-db/varve/retention"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/retain"
	"github.com/varve-db/varve/tenant"
	"github.com/varve-db/varve/tsdb"
)

// RetentionPreview tells what retention would remove of a data folder that no server
// uses. What waits in the log is left out.
type RetentionPreview struct {
	Config config.Config
	Now    func() time.Time
	JSON   bool // write the report as JSON
	Out    io.Writer
}

// Run writes the report.
func (v RetentionPreview) Run(ctx context.Context) (err error) {
	dir := filepath.Join(v.Config.Storage.Path, config.StoreFolder)
	if _, err := os.Stat(dir); err != nil {
		return fmt.Errorf("open data folder: %w", err)
	}
	store, err := pebblekv.Open(dir, pebblekv.Options{ReadOnly: true, Reserve: -1})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	known, err := tenant.Open(ctx, store, tenant.Options{Max: -1, Now: v.Now})
	if err != nil {
		return err
	}
	p := retain.Policy(v.Config)
	history, err := retain.Recall(ctx, store, p, v.Now())
	if err != nil {
		return err
	}
	if !history.Unknown {
		v.Config = v.Config.Holding(history.Policy)
		p = retain.Policy(v.Config)
	}
	found, err := tsdb.PartitionsIn(ctx, store)
	if err != nil {
		return err
	}
	doubt, err := tsdb.DoubtIn(store)
	if err != nil {
		return err
	}
	parts := retain.Partitions(found, known)
	clocks := retention.ClocksAtStart(parts, retention.Doubt(doubt), v.Now())
	report, err := retain.ReportAt(clocks, func(now time.Time) (retain.Report, error) {
		use, err := tsdb.ExpiredIn(ctx, store, retain.Lifetimes(p, known), now)
		return retain.NewReport(p, use, parts, now), err
	})
	if err != nil {
		return err
	}
	report.Grace = retain.Keeper{}.Waiting(history.AtStart(p, parts, clocks, v.Now()), parts, clocks, v.Now())
	report.NoGrace = p.Grace == 0
	text, err := json.Marshal(report)
	if err != nil {
		return err
	}
	return retain.WriteReport(v.Out, text, v.JSON, retain.RulesCutShort(v.Config)...)
}
