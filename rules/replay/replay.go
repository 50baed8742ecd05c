package replay

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/varve-db/varve/internal/memory"
	"github.com/varve-db/varve/internal/regexlimit"
	"github.com/varve-db/varve/rules"
	"github.com/varve-db/varve/rules/definition"
	"github.com/varve-db/varve/rules/status"
)

const (
	// windowRounds is how many rounds of a group one query covers, unless a limit asks for fewer.
	windowRounds = 11_000
	// spentMax is the part of its time or reads after which a request begins no further group.
	spentMax = 0.1
	// recordedShare is the part of the requests' memory that recordings may fill. Queries need the rest.
	recordedShare = 4
	// A byte of a group counts for parsingBytes while it is parsed, and for parsedBytes afterwards.
	parsingBytes = 256
	parsedBytes  = 32
)

// Replayer replays rules with the settings of a server.
type Replayer struct {
	Settings func() rules.Settings
	Lookback time.Duration
	// Memory is charged for running templates. It may be nil.
	Memory *memory.Use
}

// run is one replay.
type run struct {
	status.ReplayRequest
	history    status.History
	labeler    *rules.Labeler
	recordings []*recording
	// kept are the bytes that stay charged from window to window.
	kept int64
	// recorded are the bytes of the current window's recordings.
	recorded, recordedMax int64
}

// Defaults returns the settings of groups that name none.
func (p Replayer) Defaults() status.Defaults {
	s := p.Settings()
	return status.Defaults{
		Interval: s.Interval.Seconds(), QueryOffset: s.QueryOffset.Seconds(), Lookback: p.Lookback.Seconds(),
		Dialect: s.Parser.Dialects.Rules, QueryDialect: s.Parser.Dialects.Queries,
	}
}

// Replay answers a request. If the groups are too much for one request, the response names the next group.
func (p Replayer) Replay(ctx context.Context, from status.History, request status.ReplayRequest) (status.Replay, error) {
	settings := p.Settings()
	r := &run{ReplayRequest: request, history: from, labeler: rules.NewLabeler(settings, p.Memory)}
	r.recordedMax = p.Memory.Limit() / recordedShare
	groups, err := r.parse(ctx, settings.Parser)
	if err != nil {
		return status.Replay{}, err
	}
	out := status.Replay{Rules: []status.ReplayedRule{}}
	for i := r.FirstGroup; i < len(groups); i++ {
		if len(groups[i]) == 0 {
			continue
		}
		if len(out.Rules) > 0 && from.Spent() > spentMax {
			out.NextGroup = i
			break
		}
		if err := r.replayGroup(ctx, groups[i]); err != nil {
			return out, err
		}
		if err := r.settleDoubts(ctx, groups[i]); err != nil {
			return out, err
		}
		for _, a := range groups[i] {
			out.Rules = append(out.Rules, a.report(groups[i]))
		}
	}
	return out, nil
}

// parse sets the recordings, and returns the wanted alerting rules of each group.
func (r *run) parse(ctx context.Context, parser definition.Parser) ([][]*alerting, error) {
	groups := make([][]*alerting, len(r.Groups))
	found := map[string]bool{}
	parser.Patterns = new(regexlimit.Budget)
	for i, text := range r.Groups {
		if err := errors.Join(ctx.Err(), r.history.Hold(int64(len(text))*parsingBytes)); err != nil {
			return nil, fmt.Errorf("parse group %d: %w", i+1, err)
		}
		g, err := parser.Group("replay", []byte(text))
		if err != nil {
			return nil, fmt.Errorf("%w: group %d: %w", status.ErrBadReplay, i+1, err)
		}
		r.kept += int64(max(g.Bytes, len(text))) * parsedBytes
		if err := r.release(); err != nil {
			return nil, err
		}
		rounds := r.Running.RoundsOf(g.RuleGroup, g.CatchesUp())
		for j, written := range g.Rules {
			common := rule{group: &g, index: j, name: g.RuleName(j), labels: g.RuleLabels(j), rounds: rounds}
			if written.Record != "" {
				r.recordings = append(r.recordings, &recording{rule: common})
			} else if len(r.Alerts) == 0 || slices.Contains(r.Alerts, common.name) {
				groups[i] = append(groups[i], newAlerting(common, r.ReplayRequest, 0))
				found[common.name] = true
			}
		}
	}
	for _, name := range r.Alerts {
		if !found[name] {
			return nil, fmt.Errorf("%w: no alerting rule has the name %q", status.ErrBadReplay, name)
		}
	}
	if len(found) == 0 {
		return nil, fmt.Errorf("%w: the groups have no alerting rules", status.ErrBadReplay)
	}
	return groups, nil
}

// replayGroup moves the rules of a group through time together, so that they share the recordings of each window.
func (r *run) replayGroup(ctx context.Context, group []*alerting) error {
	from, last, step := group[0].first, group[0].last, group[0].rounds.Every
	for _, a := range group {
		from = min(from, a.next)
	}
	for rounds := min(windowRounds, (last-from)/step+1); from <= last; {
		until := min(from+(rounds-1)*step, last)
		switch err := r.replayWindow(ctx, group, until); {
		case errors.Is(err, status.ErrOverLimit) && rounds > 1:
			rounds /= 2
		case err != nil:
			return err
		default:
			from = until + step
		}
		if err := r.release(); err != nil {
			return err
		}
	}
	return nil
}

// settleDoubts replays the rules again, from a day earlier, whose alerts flap at the start of the range.
func (r *run) settleDoubts(ctx context.Context, group []*alerting) error {
	const day = 24 * 60 * 60 * 1000
	for i, a := range group {
		if !a.runUp.inDoubt {
			continue
		}
		group[i] = newAlerting(rule{group: a.group, index: a.index, name: a.name, labels: a.labels, rounds: a.rounds}, r.ReplayRequest, day)
		if err := r.replayGroup(ctx, group[i:i+1]); err != nil {
			return err
		}
		if group[i].runUp.inDoubt {
			group[i].warn("an alert flaps through the day before the range, so keep_firing_for may hold it from an earlier time")
		}
	}
	return nil
}

func (r *run) replayWindow(ctx context.Context, group []*alerting, until int64) error {
	for _, a := range group {
		if a.unfit != nil {
			continue
		}
		if err := a.advance(ctx, r, until); errors.Is(err, errUnfit) {
			a.unfit = err
		} else if err != nil {
			return fmt.Errorf("replay alert %s: %w", a.name, err)
		}
	}
	return nil
}

// keep charges bytes until the end of the request.
func (r *run) keep(bytes int64) error {
	r.kept += bytes
	return r.history.Hold(bytes)
}

// holdRecorded charges bytes until the end of the window.
func (r *run) holdRecorded(bytes int64) error {
	r.recorded += bytes
	if r.recorded > r.recordedMax {
		return fmt.Errorf("%w: the recordings need more than %d MiB (it follows storage.memory): backfill them, and leave them out",
			status.ErrOverLimit, r.recordedMax>>20)
	}
	return r.history.Hold(bytes)
}

// release frees what only one window needs.
func (r *run) release() error {
	for _, rec := range r.recordings {
		rec.series = nil
	}
	r.recorded = 0
	r.history.Release()
	return r.history.Hold(r.kept)
}
