package server

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/varve-db/varve/cluster/join"
	"github.com/varve-db/varve/cluster/lead"
	"github.com/varve-db/varve/internal/feature"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/model/space"
	"github.com/varve-db/varve/server/agree"
	"github.com/varve-db/varve/server/auth"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/member"
)

// agreementLook is the interval at which a member compares settings and publishes its readiness.
const agreementLook = 2 * time.Second

// agreement has a member obey the cluster's settings for keys, and compares all other settings
// with the other nodes'. It is nil on a node that is alone.
//
//  1. Each node publishes its own settings, at its start and after a reload.
//  2. The leader of the keyspaces stores each shared value that all members have published.
//  3. Each node passes the stored values to its parts: at every look, and before it serves keys.
type agreement struct {
	common *clustered
	node   *Node
	values kv.Store
	follow func(config.Config) error // passes settings to the parts

	mu       sync.Mutex
	own      config.Config
	compared map[string]string // of own
	users    auth.Revision     // that was published
	sharded  bool              // when it published
	obeyed   config.Shared     // nil: the parts have yet to get own and the stored values
	failure  error             // why they cannot be obeyed
	withdraw func()            // ends this node's abstention; nil: there is none

	told []string // differences that the log has; of run's goroutine
}

// part has follow called with the settings in force, before the node serves and when they change.
func (a *agreement) part(follow func(config.Config) error) part {
	a.follow = follow
	_ = a.reload(a.own) // the node publishes the failure and serves all else
	return part{name: "settings", earlyJobs: []job{{"settings", a.run}}, reload: a.reload, recovered: func(context.Context) error {
		_ = a.obey() // the log may have brought other values
		return nil
	}}
}

func (a *agreement) reload(c config.Config) error {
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
	return errors.Join(refused, a.obey())
}

// needsRestart refuses what a single node refuses: a reload must not empty a database.
func needsRestart(before, after config.Redis) error {
	old, errBefore := before.AllPolicies()
	next, errAfter := after.AllPolicies()
	if err := errors.Join(errBefore, errAfter); err != nil {
		return err
	}
	return space.ValidateChange(old[:min(len(old), len(next))], next)
}

func (a *agreement) publishLocked() {
	gate := a.node.access.gate
	a.users = gate.Revision()
	a.sharded = a.common.Shards().Sharded()
	values := maps.Clone(a.compared)
	values["users and tokens"] = config.Digest(gate.Digest())
	values["TLS"] = fmt.Sprint(gate.TLS() != nil)
	if a.sharded {
		values["names of rule files"] = a.own.RuleFileNames()
	}
	a.common.PublishSettings(values)
}

// obey passes the stored values on if they have changed. After an error this node must not serve
// the memory keyspaces.
func (a *agreement) obey() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	taken, err := a.common.Shared()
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
func (a *agreement) shortage(c config.Config) string {
	all := a.node.resources.Memory + a.node.resources.KeyMemory
	has, _ := a.own.Redis.Memory(all) // the start has checked it
	if needs, err := c.Redis.Memory(all); err == nil && needs <= has {
		return ""
	}
	return fmt.Sprintf("its %s is below the cluster's %s", config.KeyMemorySetting, c.Shared()[config.KeyMemorySetting])
}

// judgeLocked leaves the lead to others while this node would keep keys otherwise than they do.
func (a *agreement) judgeLocked(failure error, reason string) {
	a.failure = nil
	if failure != nil {
		a.failure = fmt.Errorf("the cluster's settings for keys do not work on this node: %w", failure)
		reason = a.failure.Error()
	}
	switch {
	case reason != "" && a.withdraw == nil:
		a.node.log.Warn("this node declines leadership", "reason", reason)
		a.withdraw = a.common.Abstain(reason)
	case reason == "" && a.withdraw != nil:
		a.withdraw()
		a.withdraw = nil
	}
	text := ""
	if failure != nil {
		text = reason
	}
	a.common.SetProblem("keyspaces", text)
}

func (a *agreement) run(ctx context.Context) error {
	lead.Every(ctx, lead.Alone, agreementLook, nil, func(context.Context) {
		a.node.health.publish()
		a.mu.Lock()
		if a.node.access.gate.Revision() != a.users || a.common.Shards().Sharded() != a.sharded {
			a.publishLocked()
		}
		own := a.own
		a.mu.Unlock()
		if err := a.propose(own); err != nil && ctx.Err() == nil {
			a.node.log.Warn("the cluster did not take the settings that all nodes have; the attempt is repeated", "error", err)
		}
		_ = a.obey() // it publishes its failure
		a.tell()
	})
	return nil
}

// propose has the leader store the values that all members have.
func (a *agreement) propose(own config.Config) error {
	if a.common.Relays() || !a.common.Leads(join.GroupValues) || !a.common.Complete() {
		return nil
	}
	nodes, all := a.common.PublishedSettings()
	taken, err := a.common.Shared()
	if err != nil || !all || a.common.Has(feature.Repairs) != nil {
		return err
	}
	next := agree.Next(nodes, taken, own)
	if maps.Equal(next, taken) {
		return nil
	}
	if err := member.WriteShared(a.values, next); err != nil {
		return err
	}
	maps.DeleteFunc(next, func(name, value string) bool {
		before, ok := taken[name]
		return ok && before == value
	})
	a.node.log.Info("the cluster takes settings that all nodes have", "settings", next)
	return nil
}

// differences compares the nodes' settings with each other and with the cluster's.
func (c *clustered) differences() (config.Shared, []agree.Difference) {
	taken, _ := c.Shared() // obey publishes the error
	nodes, _ := c.PublishedSettings()
	maps.Copy(nodes, c.OtherShardsSettings())
	return taken, agree.Differences(nodes, taken, c.Name())
}

// tell logs each difference once, and publishes those in which this node is the odd one.
func (a *agreement) tell() {
	_, differences := a.common.differences()
	var told, odd []string
	for _, d := range differences {
		line := d.Setting + " " + d.String()
		told = append(told, line)
		switch {
		case slices.Contains(a.told, line):
		case d.Unanimous():
			a.node.log.Info("the cluster takes a setting once all nodes are up and have it", "setting", d.Setting, "values", d.String())
		default:
			a.node.log.Warn("nodes have different settings", "setting", d.Setting, "values", d.String())
		}
		if slices.Contains(d.Odd, a.common.Name()) {
			odd = append(odd, d.Setting)
		}
	}
	a.told = told
	text := ""
	if len(odd) > 0 {
		text = "varve cluster settings shows how it differs from the cluster in: " + strings.Join(odd, ", ")
	}
	a.common.SetProblem(member.ProblemSettings, text)
}
