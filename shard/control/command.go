package control

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/placement"
)

// What callers branch on.
var (
	// ErrInvalid means that a command is wrong in any cluster of this size.
	ErrInvalid error = &call.Error{Code: "control-invalid", Text: "invalid command"}
	// ErrRefused means that the cluster cannot carry out a command now. Nothing has changed.
	ErrRefused error = &call.Error{Code: "control-refused", Text: "refused"}
)

const (
	// replicasUsual is the number of a shard's nodes, unless a command names another.
	replicasUsual = 3
	// nodesMax bounds the nodes of a plan.
	nodesMax = 1000
	// changeWait is how long a change of the map may take.
	changeWait = 5 * time.Second
)

// Verb says what a command does.
type Verb string

// The verbs.
const (
	Grow   Verb = "grow"
	Drain  Verb = "drain"
	Cancel Verb = "cancel"
	Layout Verb = "layout"
	Pause  Verb = "pause"
	Resume Verb = "resume"
	// Plan estimates a cluster of another size, and changes nothing.
	Plan Verb = "plan"
)

// Command is what an operator asks for.
type Command struct {
	Verb Verb `json:"verb"`
	// DryRun returns the outcome and changes nothing.
	DryRun bool `json:"dryRun,omitempty"`
	// History and Replicas are those of new shards. The defaults are auto and 3.
	History  placement.History `json:"history,omitempty"`
	Replicas int               `json:"replicas,omitempty"`
	// Spares limits Grow, or the drain of a node, to these nodes, unless it is empty.
	Spares []string `json:"spares,omitempty"`
	// Shard is the one to drain, or the only one whose moves are cancelled. LoseData ends it without its history.
	Shard    placement.Number `json:"shard,omitempty"`
	LoseData bool             `json:"loseData,omitempty"`
	// Node is the one to drain in place of a shard.
	Node string `json:"node,omitempty"`
	// Nodes is the size that Plan estimates. The default is all nodes and spares.
	Nodes int `json:"nodes,omitempty"`
	// Price is the monthly cost of a node.
	Price float64 `json:"price,omitempty"`

	Layout LayoutChoice `json:"layout,omitzero"`
}

// Outcome is what a command does, or would do.
type Outcome struct {
	placement.Plan
	// Formed are the new shards.
	Formed []Formed `json:"formed,omitempty"`
	// Replacement is that of a drained node.
	Replacement *Replacement `json:"replacement,omitempty"`
	// Nodes and MonthlyCost answer Plan. Refusal says why the cluster would refuse that size.
	Nodes       int     `json:"nodes,omitempty"`
	MonthlyCost float64 `json:"monthlyCost,omitempty"`
	Refusal     string  `json:"refusal,omitempty"`

	Layout *LayoutChange `json:"layout,omitempty"`

	// Notes are advice, as whole sentences.
	Notes    []string `json:"notes,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
}

// Formed is a new shard.
type Formed struct {
	Shard placement.Number `json:"shard"`
	Nodes []placement.Node `json:"nodes"`
}

// order is a command on its way to the first shard's leader. It changes the map only if the last
// command there is After, and then it is the last one, under ID. An ID of 0 changes nothing.
type order struct {
	Command
	After uint64 `json:"after"`
	ID    uint64 `json:"id"`
}

// receipt is the reply to an order.
type receipt struct {
	Outcome Outcome         `json:"outcome"`
	Map     json.RawMessage `json:"map"`
}

// Do carries out a command at the first shard's leader. It returns once the map has the change; the
// job loop does the rest. An error that wraps neither ErrInvalid nor ErrRefused leaves that open.
func (c *Control) Do(ctx context.Context, command Command) (Outcome, error) {
	command.History = cmp.Or(command.History, placement.HistoryAuto)
	command.Replicas = cmp.Or(command.Replicas, replicasUsual)
	if err := cmp.Or(command.check(), c.checkDrainOfFirst(command)); err != nil {
		return Outcome{}, &call.Error{Code: "control-invalid", Text: err.Error()}
	}
	warnings, err := c.lost(ctx, command) // The leader asks too, and may reach other nodes.
	if err != nil {
		return Outcome{}, refuse(err)
	}
	outcome, m, err := c.send(ctx, order{Command: command})
	outcome.Warnings = append(outcome.Warnings, warnings...)
	if err != nil || command.DryRun || command.Verb == Plan {
		return outcome, err
	}
	for _, f := range outcome.Formed {
		for _, n := range f.Nodes {
			command.Spares = append(command.Spares, n.Name)
		}
	}
	if r := outcome.Replacement; r != nil {
		command.Spares = []string{r.By}
	}
	done, _, err := c.send(ctx, order{Command: command, After: m.Command, ID: c.options.Random() | 1})
	if done.Cancelled != nil { // Moves may have finished since the preview.
		return done, err
	}
	return outcome, err
}

// checkDrainOfFirst finds the drain of the first shard invalid in a cluster that is too small, as release 0.3.0 did.
func (c *Control) checkDrainOfFirst(command Command) error {
	m := c.options.Maps.Newest()
	if command.Verb != Drain || command.Shard != placement.First || m.Shard(placement.First).Dedicated || len(m.Serving()) > 2 {
		return nil
	}
	return leavesTwo(m, placement.First)
}

// lost returns nil unless a command would give up the data of a shard or node that any node reaches.
func (c *Control) lost(ctx context.Context, command Command) (warnings []string, err error) {
	if command.Verb == Drain && command.Node != "" {
		return c.lostWith(ctx, command.Node)
	}
	s := c.options.Maps.Newest().Shard(command.Shard)
	if !command.LoseData || s == nil || s.State == placement.Ended || s.State == placement.Forming || s.History != "" {
		return nil, nil
	}
	err = c.options.Inquiry.Absent(ctx, s.Number, "")
	if c.options.Inquiry.Archives {
		warnings = append(warnings, fmt.Sprintf("what shard %d has archived stays, but further days are lost "+
			"if only the other shards have archived them", s.Number))
	}
	return append(warnings, StopFirst(s)...), err
}

// StopFirst returns the demand that goes with giving up a shard's nodes, if it has any.
func StopFirst(s *placement.Shard) []string {
	var names []string
	for _, n := range s.Nodes {
		names = append(names, n.Name)
	}
	if len(names) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("the old nodes of shard %d (%s) must be stopped, or run with empty folders: no node reaches them, "+
		"but a node that is only cut off may still acknowledge writes, and the cluster will lack those", s.Number, strings.Join(names, ", "))}
}

func (command *Command) check() error {
	switch {
	case !slices.Contains([]placement.History{placement.HistoryAuto, placement.HistoryAll, placement.HistoryNone}, command.History):
		return fmt.Errorf("history is %q: write auto, all or none", command.History)
	case !slices.Contains([]int{1, 3, 5}, command.Replicas):
		return fmt.Errorf("replicas is %d: a shard has 1, 3 or 5 nodes", command.Replicas)
	case command.Nodes < 0 || command.Nodes > nodesMax:
		return fmt.Errorf("nodes is %d: write a number from 1 to %d", command.Nodes, nodesMax)
	case !(command.Price >= 0 && command.Price < 1e15):
		return fmt.Errorf("price is %v: write what a node costs a month", command.Price)
	case command.Node != "" && (command.Shard != 0 || command.LoseData):
		return errors.New("drain either a node or a shard; the drain of a node loses no data")
	case command.Verb == Drain && command.Shard == 0 && command.Node == "":
		return errors.New("name the node to drain, or the shard by its number")
	case command.LoseData && command.Shard == placement.First:
		return errors.New("shard 1 cannot be given up: it keeps the map, the settings and all keys that are not placed elsewhere")
	}
	return nil
}

func refuse(err error) error { return &call.Error{Code: "control-refused", Text: err.Error()} }

// send returns the outcome of an order, and the map that the leader had afterwards.
func (c *Control) send(ctx context.Context, o order) (Outcome, *placement.Map, error) {
	r, err := methodCommand.Ask(ctx, c.options.Calls.Leader, placement.First, o)
	if err != nil {
		return Outcome{}, nil, err
	}
	m, err := placement.Decode(r.Map)
	if err == nil {
		c.options.Maps.Hear(m)
	}
	return r.Outcome, m, err
}

// errDone ends an edit that has nothing to change.
var errDone = errors.New("the map has this change already")

// obey serves an order at the first shard's leader.
func (c *Control) obey(ctx context.Context, o order) (r receipt, err error) {
	if c.options.Shard != placement.First {
		return r, call.ErrNotLeader
	}
	if o.ID != 0 {
		if _, err := c.lost(ctx, o.Command); err != nil {
			return r, refuse(err)
		}
	}
	decide, done := c.prepareOrder(ctx, o)
	defer done()
	edit := func(next *placement.Map) (err error) {
		switch {
		case o.ID != 0 && next.Command == o.ID:
			return errDone
		case o.ID != 0 && next.Command != o.After:
			return refuse(errors.New("another command came first: look at varve cluster status, and try again"))
		}
		next.Command = o.ID
		loses := o.ID != 0 && o.LoseData && len(next.Gives(o.Shard)) > 0 && c.options.Inquiry.GiveUp != nil
		if r.Outcome, err = decide(next); err != nil && !errors.Is(err, errDone) {
			return refuse(err)
		}
		if err == nil && loses {
			return c.options.Inquiry.GiveUp(ctx, o.Shard)
		}
		return err
	}
	if o.ID == 0 {
		_, err = c.options.Maps.Logged().Next(edit)
	} else if err = c.change(ctx, edit); err == nil {
		c.options.Log.Info("command accepted", "verb", o.Verb, "shard", o.Shard, "name", o.Node,
			"spares", o.Spares, "lose_data", o.LoseData)
	}
	if err != nil && !errors.Is(err, errDone) {
		if !errors.Is(err, ErrRefused) {
			err = fmt.Errorf("%w: %w", call.ErrUnavailable, err) // The caller repeats the order at the next leader.
		}
		return r, err
	}
	r.Map = c.options.Maps.Logged().Encode()
	return r, nil
}

func (c *Control) change(ctx context.Context, edit func(next *placement.Map) error) error {
	ctx, cancel := context.WithTimeout(ctx, changeWait)
	defer cancel()
	_, err := c.options.Maps.Change(ctx, edit)
	return err
}

// decision is the edit of the map that a command makes.
type decision func(next *placement.Map) (Outcome, error)

// prepare asks the nodes what a command has to know.
func (c *Control) prepare(ctx context.Context, command Command) decision {
	if command.Verb == Pause || command.Verb == Resume {
		return func(next *placement.Map) (Outcome, error) { return Outcome{}, c.pause(next, command.Verb == Pause) }
	}
	f, err := c.gather(ctx, command)
	if err != nil {
		return func(*placement.Map) (Outcome, error) { return Outcome{}, err }
	}
	return func(next *placement.Map) (Outcome, error) {
		c.options.Describe(next)
		switch command.Verb {
		case Grow:
			return f.grow(next)
		case Drain:
			return f.drain(next)
		case Cancel:
			return f.cancel(next)
		case Plan:
			return f.estimate(next)
		}
		return Outcome{}, fmt.Errorf("%q is no command of this version", command.Verb)
	}
}

func (c *Control) gather(ctx context.Context, command Command) (*facts, error) {
	m := c.options.Maps.Logged()
	s := c.survey(ctx, m, true)
	f := &facts{Command: command, survey: s, planner: c.planner(s), spares: c.options.Spares()}
	f.now = c.options.Now()
	if c.options.Pinned != nil && command.Verb == Drain && command.Shard > placement.First {
		f.pinned = c.options.Pinned(command.Shard)
	}
	f.undeleted = c.deleted(s, m.Sharers()...)
	return f, nil
}
