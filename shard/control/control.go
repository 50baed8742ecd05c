package control

import (
	"context"
	"encoding/json"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/cluster/members"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/shard/keymove"
	"github.com/varve-db/varve/shard/move"
)

// The methods of calls.
var (
	methodReport  = call.JSONMethod[call.Raw, report]{Name: "control.report"}
	methodCommand = call.JSONMethod[order, receipt]{Name: "control.command", At: call.Leader}
)

// Maps is the node's directory.
type Maps interface {
	Logged() *placement.Map
	Newest() *placement.Map
	Hear(*placement.Map)
	Changed() <-chan struct{}
	Change(ctx context.Context, edit func(next *placement.Map) error) (*placement.Map, error)
}

// Calls reaches the nodes of all shards, this one too.
type Calls interface {
	Replicas(placement.Number) []call.Replica
	Node(ctx context.Context, shard placement.Number, address string, r call.Request) ([]byte, error)
	Leader(ctx context.Context, shard placement.Number, r call.Request) ([]byte, error)
	Bring(ctx context.Context, shard placement.Number) error
}

// Settings are those in force on the node.
type Settings struct {
	// GrowAuto forms a shard as soon as there are spares for it.
	GrowAuto bool
	// DetourAfter is how long a shard may take no samples until the others get its slots. 0 is never.
	DetourAfter time.Duration
	// ReplaceAfter is how long a node may be down until a spare takes its place. 0 is never.
	ReplaceAfter time.Duration
	// BytesMax is retention.size, and CopyRate is cluster.copy-rate. 0 is no limit.
	BytesMax, CopyRate int64
}

// Spare is a node that is up and belongs to no shard. A DiskTotal of 0 is not known.
type Spare struct {
	placement.Spare
	DiskUsed  int64 `json:"diskUsed"`
	DiskTotal int64 `json:"diskTotal"`
}

// Inquiry is what a command asks before it moves data or gives it up.
type Inquiry struct {
	// Archives says that old days leave the disks, so that one shard's days do not tell those of another.
	Archives bool
	// Absent asks all nodes, and returns nil if none reaches a shard, or its node with a name.
	Absent func(ctx context.Context, shard placement.Number, node string) error
	// Alone returns the keyspaces of which a node may be the only one to have a write. It may be nil.
	Alone func(node string) []string
	// GiveUp records that the samples of a shard are lost, before the map ends the shard. It may be nil.
	GiveUp func(context.Context, placement.Number) error
	// Problems returns what is wrong with this node. It may be nil.
	Problems func() []members.Problem
	// Unended counts the targets whose stale markers this node has yet to write. It may be nil.
	Unended func() int
	// AtLimit returns the tenants whose senders have met a limit on series at this node since a time. It may be nil.
	AtLimit func(since time.Time) []string
	// Layouts is what a change of layout asks.
	Layouts LayoutOptions
}

// Options connect a Control to its node.
type Options struct {
	// Shard is this node's, and Group the log of its samples.
	Shard placement.Number
	Group lead.Group
	Maps  Maps
	Calls Calls

	Settings func() Settings
	// Measure returns what this node has, with its days if they are asked for, and with the bytes of some keys.
	// Full says that the node leads, and that its shard lacks the disk space to take samples.
	Measure func(days bool, keys []placement.Name) (u placement.Usage, full bool, err error)
	Spares  func() []Spare
	Inquiry Inquiry
	// Roster returns how the nodes of this shard stand, if this node leads it.
	Roster func() []placement.Presence
	// Describe records the first shard's nodes and ID in an edit of the map.
	Describe func(next *placement.Map)
	// Moves returns how far the moves of history are.
	Moves func(context.Context) ([]move.Progress, error)
	// Forwarded returns nil if a shard without slots has no samples left to forward. It may be nil.
	Forwarded func(context.Context, placement.Number) error
	// Pinned returns why a shard has data that cannot move, or nil. It may be nil.
	Pinned func(placement.Number) error
	// KeyMoves returns how the moves of keys stand, if this node leads them. It may be nil.
	KeyMoves func() []keymove.Progress
	// Deletions returns the number of the last deletion that this node has logged, and of the last that it has carried out.
	Deletions func() (logged, done uint64)

	Now    func() time.Time
	Random func() uint64
	Log    *slog.Logger
}

// Control is one node's part in steering the shards.
type Control struct {
	options Options
	// last is what the job loop found in its last round. It is nil unless the loop runs here.
	last atomic.Pointer[round]
}

// New returns a Control that neither serves calls nor runs its loop yet.
func New(o Options) *Control { return &Control{options: o} }

// Handle has a server pass its calls to c.
func (c *Control) Handle(s *call.Server) {
	methodReport.Serve(s, c.serveReport)
	methodCommand.Serve(s, c.obey)
}

// serveReport takes an empty question, withDays, or a name in JSON. The last two also ask for the sizes of all placed keys.
func (c *Control) serveReport(_ context.Context, q call.Raw) (report, error) {
	var keys []placement.Name
	if len(q) > 0 {
		for _, p := range c.options.Maps.Newest().Placed {
			keys = append(keys, p.Name)
		}
	}
	var further placement.Name
	if json.Unmarshal(q, &further) == nil && !slices.Contains(keys, further) {
		keys = append(keys, further)
	}
	return c.report(string(q) == withDays, keys)
}

// planner returns a planner for what a survey found.
func (c *Control) planner(s survey) *placement.Planner {
	settings := c.options.Settings()
	p := &placement.Planner{
		Now: c.options.Now().UnixMilli(), Usage: map[placement.Number]placement.Usage{},
		BytesMax: settings.BytesMax, CopyRate: settings.CopyRate,
	}
	for n, shard := range s {
		p.Usage[n] = shard.usage()
		if shard.sound() {
			p.Sound = append(p.Sound, n)
		}
	}
	return p
}
