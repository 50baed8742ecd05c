package policies

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/api"
	"github.com/varve-db/varve/cluster/call"
	"github.com/varve-db/varve/cluster/placement"
	"github.com/varve-db/varve/keys/document"
	"github.com/varve-db/varve/keys/unit"
)

// methodCollections lists the collections of the database in the body. Without one it lists all that the shard serves.
var methodCollections = call.JSONMethod[call.Raw, shardCollections]{Name: "collections"}

// placeMax bounds each step of placing a database.
const placeMax = 6 * time.Second

// shardCollections is the reply to methodCollections.
type shardCollections struct {
	List []document.Collection `json:"list"`
	// Away are the databases that the shard has given to others.
	Away []string `json:"away,omitempty"`
}

func (p *Placer) collectionsHere(ctx context.Context, own *document.Store, database string) (here shardCollections, err error) {
	if here.List, err = own.ListHere(ctx, database); err != nil || database != "" {
		return here, err
	}
	rows, _, err := p.o.Units.Rows()
	for name, row := range rows {
		if name.Kind == placement.Database && row.Owned.Empty() {
			here.Away = append(here.Away, name.Name)
		}
	}
	return here, err
}

func (s *Shard) serveCollections(ctx context.Context, database call.Raw) (here shardCollections, err error) {
	if err := s.o.Keys.Barrier(ctx); err != nil {
		return here, fmt.Errorf("%w: %w", call.ErrUnavailable, err)
	}
	here, err = s.collectionsHere(ctx, s.stores.Documents, string(database))
	if errors.Is(err, unit.ErrElsewhere) || errors.Is(err, unit.ErrFrozen) {
		return here, errKeysMoved
	}
	if err != nil {
		return here, err
	}
	for _, one := range here.List {
		for i := range one.Indexes {
			one.Indexes[i].Uses = 0 // The caller gathers them from all nodes.
		}
	}
	return here, nil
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

// Collections implements document.Options.Everywhere. It asks for each placed database by name, so that
// one which moves meanwhile is not left out.
func (p *Placer) Collections(ctx context.Context, own *document.Store, database string) (all []document.Collection, err error) {
	err = p.follow(ctx, func() (err error) {
		placed := placedDatabases(p.Map())
		if database != "" {
			placed = map[string]placement.Number{database: cmp.Or(placed[database], placement.First)}
		}
		all, err = p.collectionsBy(ctx, own, database == "", placed)
		if err == nil && database == "" && !maps.Equal(placed, placedDatabases(p.Map())) {
			err = unit.ErrElsewhere
		}
		return err
	})
	return all, err
}

func (p *Placer) collectionsBy(ctx context.Context, own *document.Store, others bool, placed map[string]placement.Number,
) ([]document.Collection, error) {
	var all []document.Collection
	ask := func(shard placement.Number, database string) (shardCollections, error) {
		if shard == p.o.Directory.Shard() {
			return p.collectionsHere(ctx, own, database)
		}
		there, err := methodCollections.Ask(ctx, p.o.Client.Leader, shard, call.Raw(database))
		if errors.Is(err, errKeysMoved) {
			err = unit.ErrElsewhere
		} else if err != nil {
			err = api.Unavailable("the collections of shard %d cannot be listed: %v", shard, err)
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

// PlaceDatabase has the map, which this node decides, want a database on a shard. A single node passes nil.
func (p *Placer) PlaceDatabase(ctx *fasthttp.RequestCtx) (any, *api.Refusal) {
	database := string(ctx.QueryArgs().Peek("database"))
	number, err := strconv.ParseUint(string(bytes.TrimSpace(ctx.QueryArgs().Peek("shard"))), 10, 16)
	switch wrongName := document.CheckName(database + ".c"); {
	case wrongName != nil || strings.Contains(database, "."):
		return nil, api.BadRequest("database: %.100q is no name of a database", database)
	case err != nil || number == 0:
		return nil, api.BadRequest("shard expects the number of a shard: a database lies whole on one")
	case p == nil || !p.o.Directory.Grown():
		return nil, api.Refuse(fasthttp.StatusConflict, "conflict", "there is only one shard: varve cluster grow adds another")
	}
	limited, cancel := context.WithTimeout(context.Background(), placeMax)
	defer cancel()
	name, shard := document.Unit(database), placement.Number(number)
	refused := p.o.Fits(limited, name, shard)
	if refused == nil {
		_, err = p.o.Directory.Change(limited, func(next *placement.Map) error {
			refused = next.Want(name, shard)
			return refused
		})
	}
	switch {
	case refused != nil:
		return nil, api.Refuse(fasthttp.StatusConflict, "conflict", "%v", refused)
	case err != nil:
		return nil, api.Unavailable("%v", err)
	default:
		p.awaitArrival(context.Background(), name)
		return p.describeDatabase(name, shard), nil
	}
}

func (p *Placer) describeDatabase(name placement.Name, wanted placement.Number) placedDatabase {
	d := placedDatabase{Database: name.Name, Shard: p.o.Directory.Newest().OwnerOf(name, nil), Wanted: wanted}
	ctx, cancel := context.WithTimeout(context.Background(), placeMax)
	defer cancel()
	there, err := methodCollections.Ask(ctx, p.o.Client.Leader, d.Shard, call.Raw(name.Name))
	d.Empty = err == nil && len(there.List) == 0
	return d
}
