package server

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/common/model"
	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/server/config"
)

// replicated is what a snapshot asks of a cluster's member.
type replicated interface {
	// CatchUp returns once this node has all that the cluster has acknowledged.
	CatchUp(ctx context.Context) error
	// Staleness returns how long ago this node was last known to have it all.
	Staleness() (age time.Duration, known bool)
	// Faults describes the damage and the repairs that this node has published.
	Faults() []string
}

// tolerance is what a snapshot of a cluster's member may lack. The zero value allows nothing.
type tolerance struct {
	Stale   time.Duration `json:"stale"`
	Damaged bool          `json:"damaged"`
}

// takenSnapshot describes a snapshot.
type takenSnapshot struct {
	Name string `json:"name"`
	Path string `json:"path,omitempty"` // of one that is lent
	// Stale is the time of which it may lack the writes; empty: it is current.
	Stale    string   `json:"stale,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
}

// errNoSnapshot means that this node cannot give the snapshot that is asked for. Another may.
var errNoSnapshot = errors.New("no snapshot taken")

// snapshotName matches the end of the names that take makes.
var snapshotName = regexp.MustCompile(`\d{8}T\d{6}Z-[0-9a-f]{16}$`)

// damageNamedMax is how many damaged places a message names.
const damageNamedMax = 5

// takeSnapshot answers a request for a snapshot.
func (a *admin) takeSnapshot(ctx *fasthttp.RequestCtx) {
	allowed, err := parseTolerance(ctx)
	if err != nil {
		failAPI(ctx, kindBadData, err.Error())
		return
	}
	taken, err := a.take(context.Background(), allowed, "")
	a.answerSnapshot(ctx, taken, err)
}

func (a *admin) answerSnapshot(ctx *fasthttp.RequestCtx, taken takenSnapshot, err error) {
	switch {
	case errors.Is(err, errNoSnapshot):
		comeAgain(ctx, err.Error())
	case err != nil:
		a.log.Error("snapshot failed", "name", taken.Name, "err", err)
		failAPI(ctx, kindInternal, "create snapshot: "+err.Error())
	default:
		if taken.Stale != "" {
			ctx.Response.Header.Set(staleHeader, taken.Stale)
		}
		succeedAPI(ctx, taken)
	}
}

func parseTolerance(ctx *fasthttp.RequestCtx) (t tolerance, err error) {
	if said := ctx.QueryArgs().Peek("stale"); len(said) > 0 {
		d, err := model.ParseDuration(string(said))
		if err != nil {
			return t, fmt.Errorf("stale: %w", err)
		}
		t.Stale = time.Duration(d)
	}
	if said := ctx.QueryArgs().Peek("damaged"); len(said) > 0 {
		if t.Damaged, err = strconv.ParseBool(string(said)); err != nil {
			return t, fmt.Errorf("damaged is %q: use true or false", said)
		}
	}
	return t, nil
}

// take copies the database into a folder of its own, which can be served as it is.
func (a *admin) take(ctx context.Context, allowed tolerance, prefix string) (taken takenSnapshot, err error) {
	if err := a.checkAge(ctx, allowed.Stale, &taken); err != nil {
		return taken, err
	}
	if err := a.checkDamage(allowed.Damaged, &taken); err != nil {
		return taken, err
	}
	if a.lacks != nil {
		taken.Warnings = append(taken.Warnings, a.lacks()...)
	}
	for _, save := range a.first {
		if err := save(); err != nil {
			return taken, fmt.Errorf("%w: %w", errNoSnapshot, err)
		}
	}
	taken.Name = fmt.Sprintf("%s%s-%016x", prefix, a.now().UTC().Format("20060102T150405Z0700"), a.random())
	if err := a.copyInto(filepath.Join(a.folder, taken.Name)); err != nil {
		return taken, err
	}
	a.log.Info("snapshot taken", "name", taken.Name)
	for _, warning := range taken.Warnings {
		a.log.Warn("snapshot is incomplete", "name", taken.Name, "reason", warning)
	}
	return taken, nil
}

// checkAge waits until a member is current, or notes how old its data is.
func (a *admin) checkAge(ctx context.Context, allowed time.Duration, taken *takenSnapshot) error {
	if a.member == nil {
		return nil
	}
	cause := a.member.CatchUp(ctx)
	if cause == nil {
		return nil
	}
	age, known := a.member.Staleness()
	if !known {
		return fmt.Errorf("%w: %w; this node has never had all data of its cluster: back up another node", errNoSnapshot, cause)
	}
	age = age.Truncate(time.Second) + time.Second
	if age > allowed {
		return fmt.Errorf("%w: %w; this node may lack the writes of the last %s: back up another node, or accept that age with stale (varve backup --stale)", errNoSnapshot, cause, age)
	}
	taken.Stale = age.String()
	taken.Warnings = append(taken.Warnings, fmt.Sprintf("the snapshot may lack the writes of the last %s: %v", age, cause))
	return nil
}

// checkDamage refuses a member's snapshot with known damage. A single node has no better copy,
// so its snapshot only names the damage.
func (a *admin) checkDamage(allowed bool, taken *takenSnapshot) error {
	known, err := a.damage()
	if err != nil {
		return fmt.Errorf("list damaged data: %w", err)
	}
	var places []string
	for _, p := range known.Parts {
		places = append(places, fmt.Sprintf("partition %s of tenant %d (%s)", time.UnixMilli(p.Start).UTC().Format(time.RFC3339), p.Tenant, p.Part))
	}
	for _, b := range known.Blocks {
		places = append(places, fmt.Sprintf("%d bytes at %d in %s", b.Bytes, b.Offset, b.File))
	}
	if a.member != nil {
		places = append(a.member.Faults(), places...)
	}
	if len(places) == 0 && a.pending != nil {
		if err := a.pending(); err != nil {
			places = []string{err.Error()}
		}
	}
	if len(places) == 0 {
		return nil
	}
	if more := len(places) - damageNamedMax; more > 0 {
		places = append(places[:damageNamedMax], fmt.Sprintf("and %d more", more))
	}
	list := strings.TrimPrefix(strings.Join(places, "; "), "this node has damaged data: ") // the queue says that too
	if a.member != nil && !allowed {
		return fmt.Errorf("%w: this node has damaged data: %s: back up another node, wait for the repair, or accept it with damaged=true (varve backup --damaged)", errNoSnapshot, list)
	}
	taken.Warnings = append(taken.Warnings, "the snapshot has damaged data: "+list)
	return nil
}

// copyInto leaves nothing behind when it fails.
func (a *admin) copyInto(dir string) error {
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return fmt.Errorf("make folder: %w", err)
	}
	if err := a.snapshot(filepath.Join(dir, config.StoreFolder)); err != nil {
		if removeErr := os.RemoveAll(dir); removeErr != nil {
			a.log.Warn("remains of a failed snapshot could not be removed", "folder", dir, "err", removeErr)
		}
		return err
	}
	return nil
}
