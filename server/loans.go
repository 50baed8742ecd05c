package server

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/server/config"
)

// Snapshots that the node removes by itself begin with these, or with config.LentPrefix.
const (
	ownPrefix     = "own-"     // of the node's own backup
	removedPrefix = "removed-" // on their way out
)

const (
	loansMax = 4
	loanLife = 5 * time.Minute // without renewal
	loanLook = time.Minute
)

// loans are the snapshots that varve backup copies. One that is not renewed is removed, so a
// command that is killed leaves nothing. The folder's time of change is that of the last renewal,
// which survives a restart.
type loans struct {
	admin   *admin
	cluster *clustered // nil: the node is alone
	mu      sync.Mutex // held while a loan is made, renewed or removed
}

func (l *loans) lend(ctx *fasthttp.RequestCtx) {
	allowed, err := parseTolerance(ctx)
	if err != nil {
		failAPI(ctx, kindBadData, err.Error())
		return
	}
	taken, err := l.take(allowed)
	l.admin.answerSnapshot(ctx, taken, err)
}

func (l *loans) take(allowed tolerance) (taken takenSnapshot, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.expireLocked()
	if len(l.names(config.LentPrefix)) >= loansMax {
		return taken, fmt.Errorf("%w: %d backups of this node are running, which is the limit; one that was killed counts for %s", errNoSnapshot, loansMax, loanLife)
	}
	folder, err := filepath.Abs(l.admin.folder)
	if err != nil {
		return taken, err
	}
	if taken, err = l.admin.take(context.Background(), allowed, config.LentPrefix); err != nil {
		return taken, err
	}
	taken.Path = filepath.Join(folder, taken.Name)
	if l.cluster.severalShards() { // It has grown meanwhile.
		return taken, errors.Join(errOneShard, l.remove(taken.Name))
	}
	if err := l.touch(taken.Name); err != nil {
		return taken, errors.Join(err, l.remove(taken.Name))
	}
	return taken, nil
}

func (l *loans) renew(ctx *fasthttp.RequestCtx)    { l.change(ctx, l.touch) }
func (l *loans) takeBack(ctx *fasthttp.RequestCtx) { l.change(ctx, l.remove) }

// change applies do to the loan that a request names.
func (l *loans) change(ctx *fasthttp.RequestCtx, do func(name string) error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	name, _ := ctx.UserValue("name").(string)
	if !slices.Contains(l.names(config.LentPrefix), name) {
		failAPICode(ctx, fasthttp.StatusNotFound, "not_found", fmt.Sprintf("this node has not lent the snapshot %.80q, or it has expired", name))
		return
	}
	if err := do(name); err != nil {
		failAPI(ctx, kindInternal, err.Error())
		return
	}
	ctx.SetStatusCode(fasthttp.StatusNoContent)
}

func (l *loans) run(ctx context.Context) error {
	lead.Every(ctx, lead.Alone, loanLook, nil, func(context.Context) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.expireLocked()
	})
	return nil
}

func (l *loans) expireLocked() {
	l.removeAll(removedPrefix)
	for _, name := range l.names(config.LentPrefix) {
		info, err := os.Stat(filepath.Join(l.admin.folder, name))
		if err == nil && l.admin.now().Sub(info.ModTime()).Abs() > loanLife {
			l.admin.log.Warn("snapshot of an abandoned backup is removed", "name", name)
			l.report(name, l.remove(name))
		}
	}
}

func (l *loans) touch(name string) error {
	return os.Chtimes(filepath.Join(l.admin.folder, name), time.Time{}, l.admin.now())
}

// remove renames the folder first, so that no command takes a part of it for the whole.
func (l *loans) remove(name string) error {
	removed := filepath.Join(l.admin.folder, removedPrefix+name)
	if err := os.Rename(filepath.Join(l.admin.folder, name), removed); err != nil {
		return err
	}
	return os.RemoveAll(removed)
}

func (l *loans) removeAll(prefix string) {
	for _, name := range l.names(prefix) {
		l.report(name, os.RemoveAll(filepath.Join(l.admin.folder, name)))
	}
}

// names lists the snapshots that the node has made with a prefix.
func (l *loans) names(prefix string) (names []string) {
	entries, err := os.ReadDir(l.admin.folder)
	if !errors.Is(err, fs.ErrNotExist) {
		l.report(prefix, err)
	}
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), prefix) && snapshotName.MatchString(entry.Name()) {
			names = append(names, entry.Name())
		}
	}
	return names
}

func (l *loans) report(name string, err error) {
	if err != nil {
		l.admin.log.Warn("snapshot could not be removed", "name", name, "err", err)
	}
}
