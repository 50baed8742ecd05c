package server

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/backup"
	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/control"
	"github.com/varve-db/varve/cluster/join"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/door"
	"github.com/varve-db/varve/server/config"
)

// A further shard returns from a backup in these steps. Each follows from the map alone.
//
//  1. The first shard's leader lists nodes for it, with the backup's name and without an id.
//  2. One of them downloads the shard's store, and founds new logs with it. The others copy.
//  3. The shard logs the present map, erases what it has given away, and carries out the deletions since.
//  4. Its listing takes the backup's name out of the map. Only then does it serve samples.

const methodRestore = "restore"

// restoreOrder is a request to restore shards. Zero values stand for the defaults.
type restoreOrder struct {
	Shard    placement.Number `json:"shard"`    // default: all that a restored cluster lacks
	Backup   string           `json:"backup"`   // default: that of shard 1's restore, or the newest
	Replicas int              `json:"replicas"` // default: as many as the shard had
	DryRun   bool             `json:"dryRun"`
}

// RestoredShard says how a shard is restored.
type RestoredShard struct {
	Shard    placement.Number `json:"shard"`
	Backup   string           `json:"backup"`
	Taken    time.Time        `json:"taken"`
	Bytes    int64            `json:"bytes"`
	Nodes    []placement.Node `json:"nodes"`
	Warnings []string         `json:"warnings,omitempty"`
}

// restoreReply is the leader's answer to an order.
type restoreReply struct {
	Shards  []RestoredShard `json:"shards"`
	Refusal string          `json:"refusal,omitempty"`
}

// restoreShards serves the route, which any node takes.
func (b *backups) restoreShards(request *fasthttp.RequestCtx) {
	if b.cluster == nil {
		failAPICode(request, fasthttp.StatusNotFound, kindBadData, "this node is of no cluster")
		return
	}
	var wrong error
	args := request.QueryArgs()
	count := func(text string) (uint64, error) { return strconv.ParseUint(text, 10, 16) }
	o := restoreOrder{
		Shard: placement.Number(door.Argument(args, "shard", count, &wrong)), Backup: string(args.Peek("backup")),
		Replicas: int(door.Argument(args, "replicas", count, &wrong)), DryRun: door.Argument(args, "dry_run", strconv.ParseBool, &wrong),
	}
	if !slices.Contains([]int{0, 1, 3, 5}, o.Replicas) {
		wrong = errors.New("replicas has to be 1, 3 or 5")
	}
	if wrong != nil {
		failAPI(request, kindBadData, wrong.Error())
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), commandMax)
	defer cancel()
	warnings, err := b.lost(ctx, o) // The leader asks too, unless it runs an older release.
	if err != nil {
		failAPICode(request, fasthttp.StatusConflict, kindBadData, err.Error())
		return
	}
	body, _ := json.Marshal(o) // No field can fail.
	client := b.cluster.Shards().Client
	switch r, err := call.JSON[restoreReply](client.Leader(ctx, placement.First, call.Request{Method: methodRestore, Body: body})); {
	case err != nil:
		comeAgain(request, err.Error())
	case r.Refusal != "":
		failAPICode(request, fasthttp.StatusConflict, kindBadData, r.Refusal)
	default:
		for i := range r.Shards {
			s := &r.Shards[i]
			said := func(warning string) bool { return slices.Contains(s.Warnings, warning) }
			s.Warnings = append(s.Warnings, slices.DeleteFunc(warnings[s.Shard], said)...)
		}
		succeedAPI(request, r)
	}
}

// lost returns an error if any node reaches a shard that the order would restore. It returns the warnings by shard.
func (b *backups) lost(ctx context.Context, o restoreOrder) (map[placement.Number][]string, error) {
	m := b.cluster.Shards().Newest()
	warnings := map[placement.Number][]string{}
	for _, n := range m.Serving() {
		if n == placement.First || n != o.Shard && (o.Shard != 0 || !slices.Contains(m.Absent(), n)) {
			continue
		}
		untold, err := b.cluster.Absent(ctx, n, "")
		if err != nil {
			return nil, err
		}
		warnings[n] = untold
		if s := m.Shard(n); s.Restore == "" { // Else the map lists the nodes that restore it.
			warnings[n] = append(untold, control.StopFirst(s)...)
		}
	}
	return warnings, nil
}

func (b *backups) serveRestore(ctx context.Context, c *call.Call) error {
	var o restoreOrder
	if err := json.Unmarshal(c.Body, &o); err != nil {
		return err
	}
	if b.settings.To == "" {
		return c.ReplyJSON(restoreReply{Refusal: errShardsNeed.Error()})
	}
	from, done, err := b.settings.Location().Open(false)
	if err != nil {
		return c.ReplyJSON(restoreReply{Refusal: err.Error()})
	}
	defer func() { _ = done() }() // Nothing is written.
	warnings, err := b.lost(ctx, o)
	if err != nil {
		return c.ReplyJSON(restoreReply{Refusal: err.Error()})
	}
	var reply restoreReply
	edit := func(next *placement.Map) (err error) {
		if reply.Shards, err = b.planRestore(ctx, from, next, o); err != nil {
			reply = restoreReply{Refusal: err.Error()}
		}
		for i := range reply.Shards {
			s := &reply.Shards[i]
			s.Warnings = slices.Concat(s.Warnings, warnings[s.Shard])
		}
		return err
	}
	if o.DryRun {
		_, err = b.cluster.Shards().Logged().Next(edit)
	} else if _, err = b.cluster.Shards().Change(ctx, edit); err == nil {
		for _, s := range reply.Shards {
			b.admin.log.Warn("a shard is being restored", "shard", s.Shard, "backup", s.Backup, "nodes", s.Nodes, "warnings", s.Warnings)
		}
	}
	if err != nil && reply.Refusal == "" {
		return fmt.Errorf("%w: %w", call.ErrUnavailable, err)
	}
	return c.ReplyJSON(reply)
}

// planRestore edits the map by an order.
func (b *backups) planRestore(ctx context.Context, from backup.Repository, m *placement.Map, o restoreOrder) ([]RestoredShard, error) {
	numbers := []placement.Number{o.Shard}
	switch {
	case o.Shard == placement.First:
		return nil, errors.New("shard 1 is restored into a folder, with varve restore")
	case o.Shard == 0:
		if numbers = m.Absent(); len(numbers) == 0 {
			return nil, errors.New("no shard awaits its restore: name one that is lost with --shard")
		}
	case !slices.Contains(m.Serving(), o.Shard):
		return nil, fmt.Errorf("the cluster has no shard %d that serves", o.Shard)
	}
	b.cluster.Describe(m)
	var plans []RestoredShard
	for _, n := range numbers {
		source, err := b.findBackup(ctx, from, n, o.Backup)
		if err != nil {
			return nil, err
		}
		nodes, err := b.restorers(m, n, cmp.Or(o.Replicas, source.then.Shard(n).Size()))
		if err != nil {
			return nil, err
		}
		plan := RestoredShard{n, source.Name, source.Taken, source.Bytes(), nodes, source.Warnings}
		if adopted := m.Restore(n, nodes, source.Name, source.then); !adopted.Empty() {
			plan.Warnings = append(plan.Warnings, fmt.Sprintf("shard %d may have got the history of %d slots from other shards "+
				"since the backup: that history is not restored", n, adopted.Len()))
		}
		if len(m.Placed) > 0 && source.Name != m.Backup {
			plan.Warnings = append(plan.Warnings, fmt.Sprintf("the keys of shard %d return to the time of the backup: "+
				"later transactions over shards keep only their writes on the other shards", n))
		}
		drops, whole := m.DropsSince(source.then)
		for _, d := range drops {
			if name := (placement.Name{Kind: placement.Keyspace, Name: d.Keyspace}); !source.then.SlotsOf(name, n).Empty() {
				plan.Warnings = append(plan.Warnings, fmt.Sprintf("%s was deleted since, and will be empty on shard %d", name, n))
			}
		}
		if !whole {
			plan.Warnings = append(plan.Warnings, fmt.Sprintf("shard %d repeats only the last %d deletions of keyspaces: "+
				"a keyspace that was deleted earlier and declared again gets its old keys back", n, placement.DropsMax))
		}
		for _, share := range m.KeysGained(source.then, n) {
			plan.Warnings = append(plan.Warnings, fmt.Sprintf("%s came to shard %d after the backup, and will be empty", share, n))
		}
		plans = append(plans, plan)
	}
	return plans, nil
}

// restorers returns the nodes that restore a shard: spares, or else those that the map lists.
func (b *backups) restorers(m *placement.Map, n placement.Number, count int) ([]placement.Node, error) {
	s := m.Shard(n)
	waiting := 0
	for _, h := range b.cluster.Heard() {
		if h.State == cluster.Up && h.Place.Spare && m.ShardOf(h.Name) == s {
			waiting++
		}
	}
	if waiting == count && len(s.Nodes) == count { // The order is repeated.
		return s.Nodes, nil
	}
	var open []placement.Spare
	for _, spare := range b.cluster.spares() {
		if m.ShardOf(spare.Name) == nil {
			open = append(open, spare.Spare)
		}
	}
	nodes, err := s.Pick(open, count)
	if err != nil && len(s.Nodes) == count {
		return s.Nodes, nil
	}
	return nodes, err
}

// shardSource is one shard's part of a backup, with the map of that time.
type shardSource struct {
	*backup.Manifest
	then *placement.Map
}

// findBackup returns the backup with a name, or the newest from which a shard can return.
func (b *backups) findBackup(ctx context.Context, from backup.Repository, n placement.Number, name string) (shardSource, error) {
	m := b.cluster.Shards().Logged()
	if name == backup.Latest {
		name = ""
	}
	if slices.Contains(m.Absent(), n) {
		if name = cmp.Or(name, m.Backup); name != m.Backup {
			return shardSource{}, fmt.Errorf("shard 1 is of the backup %s, and the other shards have to be too", m.Backup)
		}
	}
	names, err := backup.Names(ctx, from)
	if err != nil {
		return shardSource{}, err
	}
	var newest error
	for _, candidate := range slices.Backward(names) {
		if name != "" && candidate != name {
			continue
		}
		whole, err := backup.Load(ctx, from, candidate)
		if err != nil { // An older backup must not stand in for it in silence.
			return shardSource{}, err
		}
		source, err := b.sourceOf(whole, m, n)
		if err == nil {
			return source, nil
		}
		newest = cmp.Or(newest, err)
	}
	return shardSource{}, cmp.Or(newest, fmt.Errorf("backup.to lacks the backup %.80q", cmp.Or(name, backup.Latest)))
}

// sourceOf returns an error unless a shard of the map m can return from a backup.
func (b *backups) sourceOf(whole *backup.Manifest, m *placement.Map, n placement.Number) (source shardSource, err error) {
	if source.Manifest, err = whole.Part(uint16(n), ""); err != nil {
		return source, err
	}
	if whole.Shards == nil {
		return source, fmt.Errorf("backup %s is of one store", whole.Name)
	}
	if source.then, err = placement.Decode(whole.Shards.Map); err != nil {
		return source, fmt.Errorf("read backup %s: %w", whole.Name, err)
	}
	was, s := source.then.Shard(n), m.Shard(n)
	own := whole.Name == m.Backup || whole.Name == s.Restore || source.then.Shards[0].ID == m.Shards[0].ID
	logged := b.cluster.Replica().Deletions().Logged
	switch {
	case was == nil || !own && was.ID != s.ID:
		return source, fmt.Errorf("backup %s is of another cluster", whole.Name)
	case !slices.Equal(was.Retired, s.Retired):
		return source, fmt.Errorf("backup %s is of an earlier shard %d, which has ended", whole.Name, n)
	case source.then.Version > m.Version || whole.Shards.Deletions > logged:
		return source, fmt.Errorf("backup %s is newer than the data of shard 1: restore the whole cluster", whole.Name)
	case whole.Shards.Deletions < logged:
		if _, err := b.cluster.Replica().KeptDeletion(whole.Shards.Deletions + 1); err != nil {
			return source, fmt.Errorf("shard 1 lacks a deletion since the backup %s, so deleted samples would return: %w", whole.Name, err)
		}
	}
	return source, nil
}

// downloader returns join.ShardOptions.Download.
func downloader(settings config.Backup) func(context.Context, join.Download) error {
	return func(ctx context.Context, d join.Download) (err error) {
		if settings.To == "" {
			return errShardsNeed
		}
		from, done, err := settings.Location().Open(false)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, done()) }()
		m, err := backup.Load(ctx, from, d.Backup)
		if err == nil {
			m, err = m.Part(uint16(d.Shard), config.StoreFolder+"/")
		}
		if err == nil {
			err = os.MkdirAll(d.Folder, 0o750)
		}
		if err != nil {
			return err
		}
		root, err := os.OpenRoot(d.Folder)
		if err != nil {
			return err
		}
		_, err = backup.Restore(ctx, from, m, root, backup.Options{Progress: d.Progress})
		return errors.Join(err, root.Close())
	}
}
