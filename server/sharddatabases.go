package server

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/door"
	"github.com/varve-db/varve/internal/feature"
	"github.com/varve-db/varve/internal/sleep"
	"github.com/varve-db/varve/model/document"
	"github.com/varve-db/varve/model/unit"
)

// methodCollections lists the collections of the database in the body. Without one it lists all that the shard serves.
const methodCollections = "collections"

// shardCollections is the reply to methodCollections.
type shardCollections struct {
	List []document.Collection `json:"list"`
	// Away are the databases that the shard has given to others.
	Away []string `json:"away,omitempty"`
}

func (p *placer) collectionsHere(ctx context.Context, database string) (here shardCollections, err error) {
	if here.List, err = p.values.documents.ListHere(ctx, database); err != nil || database != "" {
		return here, err
	}
	rows, _, err := p.values.units.Rows()
	for name, row := range rows {
		if name.Kind == placement.Database && row.Owned.Empty() {
			here.Away = append(here.Away, name.Name)
		}
	}
	return here, err
}

func (p *placer) serveCollections(ctx context.Context, c *call.Call) error {
	if err := p.values.own.Barrier(ctx); err != nil {
		return fmt.Errorf("%w: %w", call.ErrUnavailable, err)
	}
	here, err := p.collectionsHere(ctx, string(c.Body))
	if errors.Is(err, unit.ErrElsewhere) || errors.Is(err, unit.ErrFrozen) {
		return errKeysMoved
	}
	if err != nil {
		return err
	}
	for _, one := range here.List {
		for i := range one.Indexes {
			one.Indexes[i].Uses = 0 // The caller gathers them from all nodes.
		}
	}
	return c.ReplyJSON(here)
}

// placedDatabases returns the shard of each database that a map places.
func placedDatabases(m *placement.Map) map[string]placement.Number {
	shards := map[string]placement.Number{}
	for i := range m.Placed {
		if one := &m.Placed[i]; one.Kind == placement.Database {
			shards[one.Name.Name] = one.Parts[0].Shard
		}
	}
	return shards
}

// collections implements document.Options.Everywhere. It asks for each placed database by name, so that
// one which moves meanwhile is not left out.
func (p *placer) collections(ctx context.Context, database string) ([]document.Collection, error) {
	for until := time.Now().Add(movedWait); ; {
		placed := placedDatabases(p.Map())
		if database != "" {
			placed = map[string]placement.Number{database: cmp.Or(placed[database], placement.First)}
		}
		all, err := p.collectionsBy(ctx, database == "", placed)
		if err == nil && database == "" && !maps.Equal(placed, placedDatabases(p.Map())) {
			err = unit.ErrElsewhere
		}
		if !errors.Is(err, unit.ErrElsewhere) || time.Now().After(until) || !sleep.For(ctx, movedPause) {
			return all, err
		}
	}
}

func (p *placer) collectionsBy(ctx context.Context, others bool, placed map[string]placement.Number) ([]document.Collection, error) {
	var all []document.Collection
	ask := func(shard placement.Number, database string) (shardCollections, error) {
		if shard == p.Shards().Shard() {
			return p.collectionsHere(ctx, database)
		}
		request := call.Request{Method: methodCollections, Body: []byte(database)}
		there, err := call.JSON[shardCollections](p.Shards().Client.Leader(ctx, shard, request))
		if errors.Is(err, errKeysMoved) {
			err = unit.ErrElsewhere
		} else if err != nil {
			err = door.Unavailable("the collections of shard %d cannot be listed: %v", shard, err)
		}
		return there, err
	}
	if others {
		first, err := ask(placement.First, "")
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(first.Away, func(database string) bool { return placed[database] == 0 }) {
			return nil, unit.ErrElsewhere // This node has yet to hear of the move.
		}
		all = slices.DeleteFunc(first.List, func(c document.Collection) bool { return placed[document.Unit(c.Name).Name] != 0 })
	}
	for database, shard := range placed {
		one, err := ask(shard, database)
		if err != nil {
			return nil, err
		}
		all = append(all, one.List...)
	}
	slices.SortFunc(all, func(a, b document.Collection) int { return strings.Compare(a.Name, b.Name) })
	return all, nil
}

// placedDatabase is the response to placing a database.
type placedDatabase struct {
	Database string           `json:"database"`
	Shard    placement.Number `json:"shard"` // that has it now
	Wanted   placement.Number `json:"wanted"`
	// Empty says that it is known to have no collection, as after a misspelt name.
	Empty bool `json:"empty,omitempty"`
}

// placeDatabase has the map, which this node decides, want a database on a shard.
func (c *clustered) placeDatabase(ctx *fasthttp.RequestCtx) {
	database := string(ctx.QueryArgs().Peek("database"))
	number, err := strconv.ParseUint(string(bytes.TrimSpace(ctx.QueryArgs().Peek("shard"))), 10, 16)
	switch wrongName := document.CheckName(database + ".c"); {
	case wrongName != nil || strings.Contains(database, "."):
		failAPI(ctx, kindBadData, fmt.Sprintf("database: %.100q is no name of a database", database))
		return
	case err != nil || number == 0:
		failAPI(ctx, kindBadData, "shard takes the number of a shard: a database lies whole on one")
		return
	case !c.directory().Grown():
		failAPICode(ctx, fasthttp.StatusConflict, "conflict", "there is only one shard: varve cluster grow adds another")
		return
	}
	limited, cancel := context.WithTimeout(context.Background(), settingsMax)
	defer cancel()
	name, shard := document.Unit(database), placement.Number(number)
	refused := c.Use(feature.Fleet)
	if refused == nil {
		_, err = c.Shards().Change(limited, func(next *placement.Map) error {
			refused = next.Want(name, shard)
			return refused
		})
	}
	switch {
	case refused != nil:
		failAPICode(ctx, fasthttp.StatusConflict, "conflict", refused.Error())
	case err != nil:
		comeAgain(ctx, err.Error())
	default:
		c.awaitArrival(context.Background(), name)
		data, _ := json.Marshal(c.describeDatabase(name, shard)) // no field can fail
		door.Send(ctx, fasthttp.StatusOK, fmt.Appendf(nil, `{"status":"success","data":%s}`+"\n", data))
	}
}

func (c *clustered) describeDatabase(name placement.Name, wanted placement.Number) placedDatabase {
	d := placedDatabase{Database: name.Name, Shard: c.Shards().Newest().OwnerOf(name, nil), Wanted: wanted}
	ctx, cancel := context.WithTimeout(context.Background(), settingsMax)
	defer cancel()
	request := call.Request{Method: methodCollections, Body: []byte(name.Name)}
	there, err := call.JSON[shardCollections](c.Shards().Client.Leader(ctx, d.Shard, request))
	d.Empty = err == nil && len(there.List) == 0
	return d
}
