package shards

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/backup"
	"github.com/varve-db/varve/backup/snapshot"
	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/placement"
)

// A further shard returns from a backup in these steps. Each follows from the map alone.
//
//  1. The first shard's leader lists nodes for it, with the backup's name and without an id.
//  2. One of them downloads the shard's store, and founds new logs with it. The others copy.
//  3. The shard logs the present map, erases what it has given away, and carries out the deletions since.
//  4. Its listing takes the backup's name out of the map. Only then does it serve samples.

var methodRestore = call.JSONMethod[restoreOrder, restoreReply]{Name: "restore", At: call.Leader}

// orderMax bounds a request to restore shards.
const orderMax = time.Minute

// restoreOrder is a request to restore shards. Zero values stand for the defaults.
type restoreOrder struct {
	Shard    placement.Number `json:"shard"`    // default: all that a restored cluster lacks
	Backup   string           `json:"backup"`   // default: that of shard 1's restore, or the newest
	Replicas int              `json:"replicas"` // default: as many as the shard had
	DryRun   bool             `json:"dryRun"`
}

// Plan says how a shard is restored.
type Plan struct {
	Shard    placement.Number `json:"shard"`
	Backup   string           `json:"backup"`
	Taken    time.Time        `json:"taken"`
	Bytes    int64            `json:"bytes"`
	Nodes    []placement.Node `json:"nodes"`
	Warnings []string         `json:"warnings,omitempty"`
}

// restoreReply is the leader's answer to an order.
type restoreReply struct {
	Shards  []Plan `json:"shards"`
	Refusal string `json:"refusal,omitempty"`
}

// ServeRestore takes an order at any node. A nil Service is that of a single node.
func (s *Service) ServeRestore(request *fasthttp.RequestCtx) (any, *api.Refusal) {
	if s == nil {
		return nil, api.Refuse(fasthttp.StatusNotFound, "bad_data", "this node is of no cluster")
	}
	var wrong error
	args := request.QueryArgs()
	count := func(text string) (uint64, error) { return strconv.ParseUint(text, 10, 16) }
	o := restoreOrder{
		Shard: placement.Number(api.Argument(args, "shard", count, &wrong)), Backup: string(args.Peek("backup")),
		Replicas: int(api.Argument(args, "replicas", count, &wrong)), DryRun: api.Argument(args, "dry_run", strconv.ParseBool, &wrong),
	}
	if !slices.Contains([]int{0, 1, 3, 5}, o.Replicas) {
		wrong = errors.New("replicas has to be 1, 3 or 5")
	}
	if wrong != nil {
		return nil, api.BadRequest("%v", wrong)
	}
	ctx, cancel := context.WithTimeout(context.Background(), orderMax)
	defer cancel()
	warnings, err := s.lost(ctx, o) // The leader asks too, and may reach other nodes.
	if err != nil {
		return nil, api.Refuse(fasthttp.StatusConflict, "bad_data", "%v", err)
	}
	r, err := methodRestore.Ask(ctx, s.client.Leader, placement.First, o)
	switch {
	case err != nil:
		return nil, api.Unavailable("%v", err)
	case r.Refusal != "":
		return nil, api.Refuse(fasthttp.StatusConflict, "bad_data", "%s", r.Refusal)
	}
	for i, plan := range r.Shards {
		said := func(warning string) bool { return slices.Contains(plan.Warnings, warning) }
		r.Shards[i].Warnings = append(plan.Warnings, slices.DeleteFunc(warnings[plan.Shard], said)...)
	}
	return r, nil
}

// lost returns an error if any node reaches a shard that the order would restore. It returns the warnings by shard.
func (s *Service) lost(ctx context.Context, o restoreOrder) (map[placement.Number][]string, error) {
	m := s.directory.Newest()
	warnings := map[placement.Number][]string{}
	for _, n := range m.Serving() {
		if n == placement.First || n != o.Shard && (o.Shard != 0 || !slices.Contains(m.Absent(), n)) {
			continue
		}
		if err := s.member.Absent(ctx, n, ""); err != nil {
			return nil, err
		}
		if shard := m.Shard(n); shard.Restore == "" { // Else the map lists the nodes that restore it.
			warnings[n] = s.options.StopFirst(shard)
		}
	}
	return warnings, nil
}

// restore takes step 1 at the leader.
func (s *Service) restore(ctx context.Context, o restoreOrder) (reply restoreReply, err error) {
	if s.options.To.Where == "" {
		return restoreReply{Refusal: snapshot.ErrNoSharedPlace.Error()}, nil
	}
	from, done, err := s.options.To.Open(false)
	if err != nil {
		return restoreReply{Refusal: err.Error()}, nil
	}
	defer func() { _ = done() }() // Nothing is written.
	warnings, err := s.lost(ctx, o)
	if err != nil {
		return restoreReply{Refusal: err.Error()}, nil
	}
	edit := func(next *placement.Map) (err error) {
		if reply.Shards, err = s.planRestore(ctx, from, next, o); err != nil {
			reply = restoreReply{Refusal: err.Error()}
		}
		for i, plan := range reply.Shards {
			reply.Shards[i].Warnings = slices.Concat(plan.Warnings, warnings[plan.Shard])
		}
		return err
	}
	if o.DryRun {
		_, err = s.directory.Logged().Next(edit)
	} else if _, err = s.directory.Change(ctx, edit); err == nil {
		for _, p := range reply.Shards {
			s.options.Log.Warn("a shard is being restored", "shard", p.Shard, "backup", p.Backup, "nodes", p.Nodes, "warnings", p.Warnings)
		}
	}
	if err != nil && reply.Refusal == "" {
		return reply, fmt.Errorf("%w: %w", call.ErrUnavailable, err)
	}
	checkExternal(ctx, from, reply.Shards)
	return reply, nil
}

// checkExternal adds to each plan what its shard lacks of its values in S3.
func checkExternal(ctx context.Context, from backup.Repository, plans []Plan) {
	ctx, cancel := backup.BoundCheck(ctx, orderMax/6)
	defer cancel()
	for i, p := range plans {
		m, err := backup.Load(ctx, from, p.Backup)
		if err == nil {
			m, err = m.Part(uint16(p.Shard), "")
		}
		check := backup.ExternalCheck{Unchecked: fmt.Sprint(err)}
		if err == nil {
			check = backup.CheckExternal(ctx, from, m, backup.Server{}, nil)
		}
		plans[i].Warnings = slices.Concat(p.Warnings, check.Warnings())
	}
}

// planRestore edits the map by an order.
func (s *Service) planRestore(ctx context.Context, from backup.Repository, m *placement.Map, o restoreOrder) ([]Plan, error) {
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
	s.member.Describe(m)
	var plans []Plan
	for _, n := range numbers {
		source, err := s.findBackup(ctx, from, n, o.Backup)
		if err != nil {
			return nil, err
		}
		nodes, err := s.restorers(m, n, cmp.Or(o.Replicas, source.then.Shard(n).Size()))
		if err != nil {
			return nil, err
		}
		plan := Plan{n, source.Name, source.Taken, source.Bytes(), nodes, source.Warnings}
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
			plan.Warnings = append(plan.Warnings, fmt.Sprintf("shard %d has missed %d or more deletions of keyspaces: "+
				"it puts each keyspace that may have been deleted in quarantine, until you keep or delete its keys", n, placement.DropsMax))
		}
		for _, share := range m.KeysGained(source.then, n) {
			plan.Warnings = append(plan.Warnings, fmt.Sprintf("%s came to shard %d after the backup, and will be empty", share, n))
		}
		plans = append(plans, plan)
	}
	return plans, nil
}

// restorers returns the nodes that restore a shard: spares, or else those that the map lists.
func (s *Service) restorers(m *placement.Map, n placement.Number, count int) ([]placement.Node, error) {
	shard := m.Shard(n)
	waiting := 0
	for _, h := range s.member.Heard() {
		if h.State == cluster.Up && h.Place.Spare && m.ShardOf(h.Name) == shard {
			waiting++
		}
	}
	if waiting == count && len(shard.Nodes) == count { // The order is repeated.
		return shard.Nodes, nil
	}
	open := slices.DeleteFunc(s.options.Spares(), func(spare placement.Spare) bool { return m.ShardOf(spare.Name) != nil })
	nodes, err := shard.Pick(open, count)
	if err != nil && len(shard.Nodes) == count {
		return shard.Nodes, nil
	}
	return nodes, err
}

// shardSource is one shard's part of a backup, with the map of that time.
type shardSource struct {
	*backup.Manifest
	then *placement.Map
}

// findBackup returns the backup with a name, or the newest from which a shard can return.
func (s *Service) findBackup(ctx context.Context, from backup.Repository, n placement.Number, name string) (shardSource, error) {
	m := s.directory.Logged()
	if name == backup.Latest {
		name = ""
	}
	if slices.Contains(m.Absent(), n) {
		if name = cmp.Or(name, m.Backup); name != m.Backup {
			return shardSource{}, fmt.Errorf("shard 1 is of the backup %s, and the other shards have to be too", m.Backup)
		}
	}
	names, err := s.candidates(ctx, from, name)
	if err != nil {
		return shardSource{}, err
	}
	var newest error
	for _, candidate := range slices.Backward(names) {
		whole, err := backup.Load(ctx, from, candidate)
		if err != nil { // An older backup must not stand in for it in silence.
			return shardSource{}, err
		}
		source, err := s.sourceOf(whole, m, n)
		if err == nil {
			return source, nil
		}
		newest = cmp.Or(newest, err)
	}
	return shardSource{}, cmp.Or(newest, fmt.Errorf("backup.to lacks the backup %.80q", cmp.Or(name, backup.Latest)))
}

// candidates returns the backup with a name if it exists, or those among which a restore without a name chooses.
func (s *Service) candidates(ctx context.Context, from backup.Repository, name string) (names []string, err error) {
	if name != "" {
		names, err = backup.Names(ctx, from)
		return slices.DeleteFunc(names, func(other string) bool { return other != name }), err
	}
	entries, err := backup.Candidates(ctx, from, s.options.Now())
	for _, e := range entries {
		names = append(names, e.Name)
	}
	return names, err
}

// sourceOf returns an error unless a shard of the map m can return from a backup.
func (s *Service) sourceOf(whole *backup.Manifest, m *placement.Map, n placement.Number) (source shardSource, err error) {
	if source.Manifest, err = whole.Part(uint16(n), ""); err != nil {
		return source, err
	}
	if whole.Shards == nil {
		return source, fmt.Errorf("backup %s is of one store", whole.Name)
	}
	if source.then, err = placement.Decode(whole.Shards.Map); err != nil {
		return source, fmt.Errorf("read backup %s: %w", whole.Name, err)
	}
	was, shard := source.then.Shard(n), m.Shard(n)
	own := whole.Name == m.Backup || whole.Name == shard.Restore || source.then.Shards[0].ID == m.Shards[0].ID
	logged, _ := s.options.Deletions()
	switch {
	case was == nil || !own && was.ID != shard.ID:
		return source, fmt.Errorf("backup %s is of another cluster", whole.Name)
	case !slices.Equal(was.Retired, shard.Retired):
		return source, fmt.Errorf("backup %s is of an earlier shard %d, which has ended", whole.Name, n)
	case source.then.Version > m.Version || whole.Shards.Deletions > logged:
		return source, fmt.Errorf("backup %s is newer than the data of shard 1: restore the whole cluster", whole.Name)
	case whole.Shards.Deletions < logged:
		if err := s.options.KeptDeletion(whole.Shards.Deletions + 1); err != nil {
			return source, fmt.Errorf("shard 1 lacks a deletion since the backup %s, so deleted samples would return: %w", whole.Name, err)
		}
	}
	return source, nil
}

// Download is one shard's store in a backup, and where it goes.
type Download struct {
	Backup   string
	Shard    placement.Number
	Folder   string
	Progress func(done, total int64)
}

// Run downloads the store for step 2. In the shard's snapshot it lies in storeFolder.
func (d Download) Run(ctx context.Context, at backup.Location, storeFolder string) (err error) {
	if at.Where == "" {
		return snapshot.ErrNoSharedPlace
	}
	from, done, err := at.Open(false)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, done()) }()
	m, err := backup.Load(ctx, from, d.Backup)
	if err == nil {
		m, err = m.Part(uint16(d.Shard), storeFolder+"/")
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
	if err == nil {
		_, err = backup.NoteLaterWrites(ctx, from, m, d.Folder)
	}
	return errors.Join(err, root.Close())
}
