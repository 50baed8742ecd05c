package offline

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/varve-db/varve/backup"
	"github.com/varve-db/varve/internal/connect"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/server/config"
)

const (
	backupRoute = "/api/v1/admin/backup"
	listRoute   = backupRoute + "/list"
	// replyBytesMax has room for a list of 100,000 backups.
	replyBytesMax = 32 << 20
	loansRoute    = backupRoute + "/snapshots"
	// renewEvery is well within the five minutes after which a server takes its snapshot back.
	renewEvery = 30 * time.Second
	returnMax  = 30 * time.Second
)

var (
	errNotFound = errors.New("404 Not Found")
	errTooLarge = errors.New("413 Request Entity Too Large")
)

// runOnServer has the server make a backup into its backup.to.
func (b Backup) runOnServer(ctx context.Context) error {
	var result backup.Result
	err := b.ask(ctx, http.MethodPost, backupRoute, &result)
	if err != nil {
		return fmt.Errorf("back up: %w", err)
	}
	return b.report(result, result.Text(len(result.Removed) > 0))
}

// ListOnServer has the server list the backups in its backup.to.
func (b Backup) ListOnServer(ctx context.Context) error {
	var list struct{ Backups []backup.Entry }
	err := b.ask(ctx, http.MethodGet, listRoute, &list)
	if err != nil {
		return fmt.Errorf("list the backups: %w. Without a server, name the place: --to=/mnt/backups", err)
	}
	return b.list(list.Backups)
}

// borrowSnapshot has the server lend a snapshot, and renews the loan until the snapshot is released.
func (b Backup) borrowSnapshot(ctx context.Context, held backup.Held) (taken snapshot, err error) {
	var reply snapshotReply
	err = b.askWith(ctx, http.MethodPost, loansRoute, held.Text(), &reply)
	if errors.Is(err, errTooLarge) { // A proxy may refuse a long list. The list only saves work.
		err = b.ask(ctx, http.MethodPost, loansRoute, &reply)
	}
	if err == nil {
		err = reply.check()
	}
	if err != nil {
		return taken, fmt.Errorf("make a snapshot: %w", err)
	}
	loan := loansRoute + "/" + url.PathEscape(reply.Name)
	renewing, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { b.renew(renewing, loan) })
	taken = reply.snapshot
	taken.release = func() error {
		stop()
		running.Wait()
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), returnMax)
		defer cancel()
		if err := b.ask(ctx, http.MethodDelete, loan, nil); err != nil && !errors.Is(err, errNotFound) {
			fmt.Fprintln(b.Progress, "the server did not take its snapshot back, and removes it later by itself")
		}
		return nil
	}
	if taken.dir, err = b.find(reply); err != nil {
		return taken, errors.Join(err, taken.release())
	}
	return taken, nil
}

func (b Backup) renew(ctx context.Context, loan string) {
	for range sleep.Ticks(ctx, renewEvery) {
		limited, cancel := context.WithTimeout(ctx, renewEvery)
		_ = b.ask(limited, http.MethodPut, loan, nil) // the server may be restarting; a lost snapshot fails the copy
		cancel()
	}
}

// find looks for a snapshot below Path, where a container's folder may be mounted, and then where
// the server says that it is.
func (b Backup) find(reply snapshotReply) (dir string, err error) {
	for _, folder := range []string{b.Path, filepath.Dir(filepath.Dir(reply.Path))} {
		dir = filepath.Join(folder, config.SnapshotFolder, reply.Name)
		if _, err = os.Stat(filepath.Join(dir, config.StoreFolder)); err == nil {
			return dir, nil
		}
	}
	return "", fmt.Errorf("find the snapshot: %w (--to needs to read the server's data folder: name it with --storage.path, or leave --to out and the server stores the backup in its backup.to)", err)
}

type snapshotReply struct {
	Name, Path string
	snapshot
}

// check refuses a name that could lead to another folder than a snapshot's.
func (r snapshotReply) check() error {
	if !fs.ValidPath(r.Name) || r.Name == "." || strings.ContainsAny(r.Name, `/\`) || !strings.HasPrefix(r.Name, config.LentPrefix) {
		return fmt.Errorf("the server returned %q instead of the name of a snapshot: is it a Varve?", r.Name)
	}
	return nil
}

// ask sends a request to the server and decodes the data of its response, unless data is nil.
func (b Backup) ask(ctx context.Context, method, route string, data any) error {
	return b.askWith(ctx, method, route, "", data)
}

func (b Backup) askWith(ctx context.Context, method, route, body string, data any) error {
	at, err := url.JoinPath(b.URL, route)
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, method, at, strings.NewReader(body))
	if err != nil {
		return err
	}
	query := url.Values{}
	if b.Stale > 0 && method == http.MethodPost {
		query.Set("stale", fmt.Sprintf("%dms", b.Stale.Milliseconds()))
	}
	if b.Damaged && method == http.MethodPost {
		query.Set("damaged", "true")
	}
	request.URL.RawQuery = query.Encode()
	response, err := b.Client.Do(request)
	if errors.Is(err, connect.ErrForeign) {
		return err
	}
	if err != nil {
		return fmt.Errorf("%w (is a server running? --offline backs up a folder that none uses)", err)
	}
	defer response.Body.Close()
	reply := struct {
		Error string
		Data  any
	}{Data: data}
	text, err := io.ReadAll(io.LimitReader(response.Body, replyBytesMax))
	if err != nil {
		return fmt.Errorf("read the response of %s: %w", at, err)
	}
	if err = json.Unmarshal(text, &reply); err != nil { // A proxy may have sent it.
		reply.Error = fmt.Sprintf("%.400q", text)
	}
	switch {
	case response.StatusCode == http.StatusNotFound:
		return fmt.Errorf("%s returned %w: %s", at, errNotFound, reply.Error)
	case response.StatusCode == http.StatusRequestEntityTooLarge:
		return fmt.Errorf("%s returned %w: %s", at, errTooLarge, reply.Error)
	case response.StatusCode/100 != 2, data != nil && err != nil:
		return fmt.Errorf("%s returned %s: %s", at, response.Status, reply.Error)
	}
	return nil
}
