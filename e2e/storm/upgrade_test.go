//go:build e2e

package storm

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/prompb"
)

// TestUpgradeOfShardsAndRegions begins with two shards and another region that all run an older program, and
// upgrades them node by node under load. Each version leads each shard beside nodes of the other
// version, and beside another region of the other version. The new cluster then restores a mixed one's backup.
// The test judges no pauses.
func TestUpgradeOfShardsAndRegions(t *testing.T) {
	older := os.Getenv("VARVE_OLDER")
	if older == "" {
		t.Skip("VARVE_OLDER names no program")
	}
	s := newStorm(t, 1)
	s.untimed = true
	first := s.serving()
	second := s.addSpares()
	s.addRegion()
	for _, n := range s.all() {
		n.Binary = older
	}
	s.load = newLoad(s, append(slices.Concat(doors, regionDoors), bankDoor, redisClusterDoor))
	if os.Getenv("VARVE_STORM_LIGHT") != "" {
		for _, d := range s.load.doors {
			d.every *= 4
		}
	}
	s.begin()
	s.start(second...)
	s.door("forwarding").leave(true)
	s.grow()
	s.door("forwarding").leave(false)

	var backedUp time.Time
	for round, stage := range []struct {
		upgraded []*node
		leaders  [2]string // the program of each shard's leader
	}{
		{[]*node{first[0], second[0], second[1]}, [2]string{older, program}},
		{[]*node{first[1]}, [2]string{program, older}},
		{s.far, [2]string{older, older}},
	} {
		for _, n := range stage.upgraded {
			s.suffer(upgrade(n))
		}
		for shard, wanted := range stage.leaders {
			s.aimsAtSecond = shard == 1
			s.makeLead(wanted)
		}
		s.aimsAtSecond = false
		s.moveAll(round + 1)
		s.sendParcels(round)
		s.deleteSeries(round)
		s.joinPods(round)
		s.askAllShards()
		s.backUpShards(first[2])
		backedUp = s.backUpShards(second[0])
		s.settle()
		s.verify(s.all()...)
	}
	s.suffer(upgrade(second[2]))
	s.suffer(upgrade(first[2]))
	s.finish()

	// The other region brings its own doors forward, past the moment of the backup.
	s.load.doors = slices.Delete(s.load.doors, len(doors), len(doors)+len(regionDoors))
	s.start(s.far...)
	s.restoreShards(backedUp)
}

// atEach expects an operation to succeed at each of the nodes.
func (s *storm) atEach(nodes []*node, what string, do operation) {
	s.notef("  each node %s", what)
	for _, n := range nodes {
		s.expect(n.Name+" "+what, patience/3, func() error { return attempt(do, n) })
	}
}

// moveAll sends the keys and documents of the doors to their next shard, and a replicated keyspace too.
func (s *storm) moveAll(round int) {
	s.notef("  all keys move")
	shared := placement{name: "shared", policy: bothRegions, shards: []string{"1", "2"}}
	for i, p := range append(slices.Clone(placements), shared) {
		n := s.nodes[(round+i)%len(s.nodes)]
		s.await(n.Name+" places "+p.name, func() error { return p.put(s.t.Context(), n, p.shards[round%len(p.shards)]) })
	}
	s.await("the moves end", func() error { return s.rests("active", halfOfSlots) })
}

// sendParcels has each node declare a keyspace on each shard, upload a value, read another node's, and delete
// its keyspaces. A relay streams a value of this size, and does not keep it for a second try.
func (s *storm) sendParcels(round int) {
	value := content(round, 4<<20+100_000)
	for _, shard := range []string{"1", "2"} {
		space := func(n *node) string { return fmt.Sprintf("parcels-%d-%s-%s", round, shard, n) }
		s.atEach(s.nodes, "declares a keyspace on shard "+shard, func(ctx context.Context, n *node) error {
			return placement{name: space(n), policy: filesPolicy}.put(ctx, n, shard)
		})
		s.await("the keyspaces are placed", func() error { return s.rests("active", halfOfSlots) })
		s.atEach(s.nodes, "takes a large value", func(ctx context.Context, n *node) error {
			_, err := n.call(ctx, http.MethodPut, "/kv/v1/"+space(n)+"/large", value)
			return err
		})
		ofNext := func(n *node) string { return "/kv/v1/" + space(s.nodes[(n.index+1)%len(s.nodes)]) + "/large" }
		s.atEach(s.nodes, "returns a large value", func(ctx context.Context, n *node) error {
			r, err := n.call(ctx, http.MethodGet, ofNext(n), "")
			if err == nil && r.body != value {
				return wrongf("nobody wrote the %d bytes %.60q", len(r.body), r.body)
			}
			return err
		})
		s.atEach(s.nodes, "deletes a keyspace", func(ctx context.Context, n *node) error {
			_, err := n.call(ctx, http.MethodDelete, "/kv/spaces/"+space(n), "")
			return err
		})
		s.atEach(s.nodes, "misses a deleted value", func(ctx context.Context, n *node) error {
			if r, err := n.send(ctx, http.MethodGet, ofNext(n), ""); r.status != http.StatusNotFound {
				return fmt.Errorf("it answers %d, %v", r.status, err)
			}
			return nil
		})
	}
}

// deleteSeries has each node of both regions write series for both shards, and delete all of them but one.
func (s *storm) deleteSeries(round int) {
	const lanes = 20
	prefix := fmt.Sprintf("storm_deleted_%d_", round)
	at := time.Now().Add(-time.Second).UnixMilli()
	counts := func(each int) operation {
		return func(_ context.Context, n *node) error {
			return n.says(`/api/v1/query?query=count({__name__=~"`+prefix+`.*"})&time=`+seconds(at), fmt.Sprintf(`"%d"]`, each*len(s.all())))
		}
	}
	s.atEach(s.all(), "takes series", func(ctx context.Context, n *node) error {
		var series []prompb.TimeSeries
		for lane := range lanes {
			series = append(series, sample(prefix+n.Name, "lane", strconv.Itoa(lane), at, 1))
		}
		return n.remoteWrite(ctx, series...)
	})
	s.atEach(s.all(), "has all series", counts(lanes))
	s.atEach(s.all(), "deletes series", func(ctx context.Context, n *node) error {
		_, err := n.call(ctx, http.MethodPost, "/api/v1/admin/tsdb/delete_series?match[]="+prefix+n.Name+`{lane!="0"}`, "")
		return err
	})
	s.atEach(s.all(), "has only the series that are left", counts(1))
}

// joinPods has each node coordinate queries of which the versions give different parts to the shards.
func (s *storm) joinPods(round int) {
	name, at := fmt.Sprint("storm_pods_", round), time.Now().Add(-time.Second).UnixMilli()
	var series []prompb.TimeSeries
	for pod := range 21 {
		series = append(series, sample(name, "pod", strconv.Itoa(pod), at, float64(pod)))
	}
	s.atEach(s.nodes[:1], "takes series of pods", func(ctx context.Context, n *node) error { return n.remoteWrite(ctx, series...) })
	for query, want := range map[string]string{"avg(M)": "10", "sum(M + M)": "420", "count(M unless M > 4)": "5"} {
		query = strings.ReplaceAll(query, "M", name)
		s.atEach(s.nodes, "answers "+query, func(_ context.Context, n *node) error {
			return n.says("/api/v1/query?query="+url.QueryEscape(query)+"&time="+seconds(at), `"`+want+`"]`)
		})
	}
}

// overShards are the routes whose responses need other shards. Some have a text that a whole response contains.
var overShards = map[string]string{
	"/api/v1/admin/cluster/settings": ``,
	"/api/v1/admin/deletions":        `storm_deleted`,
	"/api/v1/rules":                  `"Trouble"`,
	"/api/v1/status/cardinality":     `storm_number`,
	"/api/v1/status/forward":         `"shard":2`,
	"/api/v1/status/ha":              ``,
	"/api/v1/status/keyspaces":       ``,
	"/api/v1/status/overview":        ``,
	"/api/v1/status/refused":         ``,
	"/api/v1/status/regions":         `"state":"up"`,
	"/api/v1/status/retention":       ``,
	"/kv/hot":                        `"nodes":6`,
	"/kv/spaces?sizes=true":          `"receipts"`,
}

// incomplete matches the ways in which a response says that a shard or a node has not answered.
var incomplete = regexp.MustCompile(`"(warnings|unreached)":\[[^\]]`)

func (s *storm) askAllShards() {
	s.atEach(s.nodes, "has the status of all shards", func(ctx context.Context, n *node) error {
		for path, whole := range overShards {
			r, err := n.call(ctx, http.MethodGet, path, "")
			if err != nil {
				return err
			}
			if !strings.Contains(r.body, whole) || incomplete.MatchString(r.body) {
				return fmt.Errorf("%s is incomplete: %.1000s", path, r.body)
			}
		}
		return s.varve("cluster", "status", "--url="+n.URL())
	})
}
