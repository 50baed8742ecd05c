package agree

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/keys/persist"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/server/auth"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/member"
)

// agreementInterval is the interval at which a member compares settings and publishes its readiness.
const agreementInterval = 2 * time.Second

// Board is how nodes tell each other their settings. member.Member implements it.
type Board interface {
	Name() string
	Shared() (config.Shared, error)
	PublishSettings(map[string]string)
	PublishedSettings() (byNode Nodes, all bool)
	OtherShardsSettings() Nodes
}

// Options connect an Agreement to its node.
type Options struct {
	Board Board
	// Keys writes through the log of the keyspaces. Decides reports whether this node may store settings there now.
	Keys       kv.Store
	Decides    func() bool
	Sharded    func() bool
	Gate       *auth.Gate
	Memory     uint64 // all that the node has
	Abstain    func(reason string) (withdraw func())
	SetProblem func(kind, text string)
	// Publish tells the other nodes whether this one is ready.
	Publish func() (reason string)
	Log     *slog.Logger
}

// Agreement has a member obey the cluster's settings for keys, and compares all other settings
// with the other nodes'. It is nil on a node that is alone.
//
//  1. Each node publishes its own settings, at its start and after a reload.
//  2. The leader of the keyspaces stores each shared value that all members have published.
//  3. Each node passes the stored values to its parts: at every look, and before it serves keys.
type Agreement struct {
	o      Options
	follow func(config.Config) error // passes settings to the parts

	mu       sync.Mutex
	own      config.Config
	compared map[string]string // of own
	users    auth.Revision     // that was published
	sharded  bool              // when it published
	obeyed   config.Shared     // nil: the parts have yet to get own and the stored values
	failure  error             // why they cannot be obeyed
	withdraw func()            // ends this node's abstention; nil: there is none

	told []string // differences that the log has; of Run's goroutine
}

// New takes the node's own settings.
func New(own config.Config, o Options) *Agreement {
	return &Agreement{o: o, own: own}
}

// Begin has follow called with the settings in force, now and when they change. It comes before the other methods.
func (a *Agreement) Begin(follow func(config.Config) error) {
	a.follow = follow
	_ = a.Reload(a.own) // the node publishes the failure and serves all else
}

// Reload takes the node's own settings anew.
func (a *Agreement) Reload(c config.Config) error {
	a.mu.Lock()
	refused := needsRestart(a.own.Redis, c.Redis)
	if refused != nil {
		c.Redis = a.own.Redis
	}
	a.own = c
	a.compared = c.Compared()
	a.obeyed = nil
	a.publishLocked()
	a.mu.Unlock()
	return errors.Join(refused, a.Obey())
}

// needsRestart refuses what a single node refuses: a reload must not empty a database.
func needsRestart(before, after config.Redis) error {
	old, errBefore := before.AllPolicies()
	next, errAfter := after.AllPolicies()
	if err := errors.Join(errBefore, errAfter); err != nil {
		return err
	}
	return persist.ValidateChange(old[:min(len(old), len(next))], next)
}

func (a *Agreement) publishLocked() {
	gate := a.o.Gate
	a.users = gate.Revision()
	a.sharded = a.o.Sharded()
	values := maps.Clone(a.compared)
	values["users and tokens"] = config.Digest(gate.Digest())
	values["scope keys"] = config.Digest(strings.Join(gate.WithoutKeys(), "\n"))
	values["TLS"] = fmt.Sprint(gate.TLS() != nil)
	if a.sharded {
		values["names of rule files"] = a.own.RuleFileNames()
	}
	a.o.Board.PublishSettings(values)
}

// Obey passes the stored values on if they have changed. After an error this node must not serve
// the memory keyspaces.
func (a *Agreement) Obey() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	taken, err := a.o.Board.Shared()
	if err != nil {
		a.obeyed = nil
		a.judgeLocked(err, "")
		return err
	}
	if a.obeyed != nil && maps.Equal(taken, a.obeyed) {
		return a.failure
	}
	a.obeyed = taken
	c, err := a.own.Share(taken)
	if err != nil {
		a.judgeLocked(err, "")
		return a.failure
	}
	a.judgeLocked(a.follow(c), a.shortage(c))
	return a.failure
}

// shortage says so if this node has set aside less memory for keys than the cluster's value.
func (a *Agreement) shortage(c config.Config) string {
	all := a.o.Memory
	has, _ := a.own.Redis.Memory(all) // the start has checked it
	if needs, err := c.Redis.Memory(all); err == nil && needs <= has {
		return ""
	}
	return fmt.Sprintf("its %s is below the cluster's %s", config.KeyMemorySetting, c.Shared()[config.KeyMemorySetting])
}

// judgeLocked leaves the lead to others while this node would keep keys otherwise than they do.
func (a *Agreement) judgeLocked(failure error, reason string) {
	a.failure = nil
	if failure != nil {
		a.failure = fmt.Errorf("the cluster's settings for keys do not work on this node: %w", failure)
		reason = a.failure.Error()
	}
	switch {
	case reason != "" && a.withdraw == nil:
		a.o.Log.Warn("this node declines leadership", "reason", reason)
		a.withdraw = a.o.Abstain(reason)
	case reason == "" && a.withdraw != nil:
		a.withdraw()
		a.withdraw = nil
	}
	text := ""
	if failure != nil {
		text = reason
	}
	a.o.SetProblem("keyspaces", text)
}

// Run takes the steps at intervals, until ctx ends.
func (a *Agreement) Run(ctx context.Context) error {
	lead.Every(ctx, lead.Alone, agreementInterval, nil, func(context.Context) {
		_, attempt := health.BeginJob(ctx, "agreement on settings", health.Brief)
		defer attempt.End()
		a.o.Publish()
		a.mu.Lock()
		if a.o.Gate.Revision() != a.users || a.o.Sharded() != a.sharded {
			a.publishLocked()
		}
		own := a.own
		a.mu.Unlock()
		err := a.propose(own)
		attempt.Note(err)
		if err != nil && ctx.Err() == nil {
			a.o.Log.Warn("the cluster did not accept the settings that all nodes have; the attempt is repeated", "error", err)
		}
		_ = a.Obey() // it publishes its failure
		a.tell()
	})
	return nil
}

// propose has the leader store the values that all members have.
func (a *Agreement) propose(own config.Config) error {
	if !a.o.Decides() {
		return nil
	}
	nodes, all := a.o.Board.PublishedSettings()
	taken, err := a.o.Board.Shared()
	if err != nil || !all {
		return err
	}
	next := Next(nodes, taken, own)
	if maps.Equal(next, taken) {
		return nil
	}
	if err := member.WriteShared(a.o.Keys, next); err != nil {
		return err
	}
	maps.DeleteFunc(next, func(name, value string) bool {
		before, ok := taken[name]
		return ok && before == value
	})
	a.o.Log.Info("the cluster adopts settings that all nodes have", "settings", next)
	return nil
}

// Compare compares the nodes' settings with each other and with the cluster's.
func Compare(c Board) (config.Shared, []Difference) {
	taken, _ := c.Shared() // Obey publishes the error
	nodes, _ := c.PublishedSettings()
	maps.Copy(nodes, c.OtherShardsSettings())
	return taken, Differences(nodes, taken, c.Name())
}

// tell logs each difference once, and publishes those in which this node is the odd one.
func (a *Agreement) tell() {
	_, differences := Compare(a.o.Board)
	var told, odd []string
	for _, d := range differences {
		line := d.Setting + " " + d.String()
		told = append(told, line)
		switch {
		case slices.Contains(a.told, line):
		case d.Unanimous():
			a.o.Log.Info("the cluster adopts a setting once all nodes are up and have it", "setting", d.Setting, "values", d.String())
		default:
			a.o.Log.Warn("nodes have different settings", "setting", d.Setting, "values", d.String())
		}
		if slices.Contains(d.Odd, a.o.Board.Name()) {
			odd = append(odd, d.Setting)
		}
	}
	a.told = told
	text := ""
	if len(odd) > 0 {
		text = "varve cluster settings shows how it differs from the cluster in: " + strings.Join(odd, ", ")
	}
	a.o.SetProblem(member.ProblemSettings, text)
}
