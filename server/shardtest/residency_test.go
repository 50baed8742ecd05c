package shardtest

import (
	"bytes"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/seeds"
)

const inThreeRegions = `{"regions":["ap","eu","us"]}`

func (f *fleet) replaceDisk() {
	f.empty(1)
	f.start(1)
	f.awaitReady(1)
}

func (f *fleet) takeLock(space string) response {
	return f.ask(1, http.MethodPut, "/kv/v1/"+space+"/lock", f.outpost.name, "If-None-Match", "*")
}

func TestNoRelayCarriesKeysToAnUnnamedRegion(t *testing.T) {
	withRegions(t, atlas{tap: true, sites: []site{{name: "eu"}, {name: "us"}, {name: "ap"}, {name: "cn"}}}, func(w *globe) {
		const inFour = `{"regions":["ap","cn","eu","us"]}`
		eu, us, ap, cn := w.region("eu"), w.region("us"), w.region("ap"), w.region("cn")
		expectKept := func(key string) {
			w.t.Helper()
			eu.putKeys("u", key, 1)
			us.awaitText(1, "/kv/v1/u", key)
			time.Sleep(5 * time.Second)
			if bytes.Contains(slices.Concat(w.crossed(eu, cn), w.crossed(us, cn), w.crossed(ap, cn)), []byte(key)) {
				w.t.Fatalf("%s has reached cn", key)
			}
		}
		shareKeyspace("u", inEUAndUS, eu, us)
		shareKeyspace("u", `{"regions":["ap","cn"]}`, ap, cn)
		eu.declareAt(1, "u", inThreeRegions)
		for _, f := range []*fleet{us, ap, cn} {
			f.declareAt(1, "u", inFour)
		}
		expectKept("canary-first")
		cn.expect(http.MethodGet, "/api/v1/status/regions", "", `"awaited":["eu"]`, "eu must agree: declare regions=ap,cn,eu,us there")
		eu.expect(http.MethodGet, "/api/v1/status/health", "", "The regions have yet to agree")

		shareKeyspace("u", inFour, eu, us, ap, cn)
		cn.expectKeys("u", "canary", 1)
		w.cut(eu, ap, true) // So ap learns of the narrower set only through us.
		eu.declareAt(1, "u", inThreeRegions)
		expectKept("canary-later")
		ap.expectKeys("u", "canary", 2)
	})
}

func TestARegionWithANewDiskTakesItsDeclarationsBack(t *testing.T) {
	withRegions(t, atlas{sites: []site{{name: "eu"}, {name: "us", layout: withRedisIn(2, layout{}, 1)}}}, func(w *globe) {
		eu, us := w.region("eu"), w.region("us")
		shareKeyspace("h", `{"regions":["eu","us"],"home":"us"}`, eu, us)
		for _, space := range []string{"c", "redis:0", "left"} {
			shareKeyspace(space, inEUAndUS, eu, us)
			eu.putKeys(space, "k", 1)
		}
		us.declareAt(1, "c", `{"regions":["eu","us"],"ttl":"1h"}`)
		eu.declareAt(1, "never", inEUAndUS)
		us.contains("a free lock", us.takeLock("h"), "201")
		us.demand(1, http.MethodDelete, "/kv/spaces/left", "")
		time.Sleep(300 * time.Millisecond)

		w.cut(eu, us, true)
		eu.restart(1)
		us.replaceDisk()
		us.restart(1)
		client := us.plainRedisAt(1)
		defer client.leave()
		us.contains("a held lock", us.takeLock("h"), "503", "waits for eu", "region.peers")
		us.expect(http.MethodGet, "/kv/v1/c/k00", "", "503")
		for _, command := range [][]string{{"SET", "k00", "v", "NX"}, {"LPUSH", "l", "v"}, {"EVAL", "return 1", "0"}} {
			us.contains(command[0], client.here(command...), "TRYAGAIN", "waits for eu")
		}
		us.declareAt(1, "mine", `{}`)
		us.putKeys("mine", "k", 1)
		us.expect(http.MethodGet, "/api/v1/status/regions", "", `"awaited":["this region has a new data folder`)

		w.cut(eu, us, false)
		var got response
		us.await("a decision", func() bool {
			got = us.takeLock("h")
			return got.code != http.StatusServiceUnavailable
		})
		us.contains("the held lock", got, "412")
		client.awaitReply(`"v"`, "GET", "k00")
		us.contains("a local database", client.here("SELECT", "1")+client.here("LPUSH", "l", "v"), "+OK:1")
		us.expect(http.MethodGet, "/kv/spaces/c", "", `"ttl":"1h`)
		for _, space := range []string{"left", "never"} {
			us.expect(http.MethodGet, "/kv/spaces/"+space, "", `"declared":false`)
			us.expect(http.MethodGet, "/kv/v1/"+space+"/k00", "", "404")
		}
	})
}

func TestAReplacedRegionServesWhileAThirdIsDown(t *testing.T) {
	l := layout{file: "region: {tenants: 'default: eu, us, ap'}"}
	cluster := l
	cluster.shards = []int{3}
	withRegions(t, atlas{sites: []site{{name: "eu", layout: l}, {name: "us", layout: cluster}, {name: "ap", layout: l}}}, func(w *globe) {
		eu, us, ap := w.region("eu"), w.region("us"), w.region("ap")
		shareKeyspace("k", inThreeRegions, eu, us, ap)
		shareKeyspace("h", `{"regions":["ap","eu","us"],"home":"us"}`, eu, us, ap)
		shareKeyspace("away", `{"regions":["ap","eu","us"],"home":"eu"}`, eu, us, ap)
		eu.putKeys("k", "old", 2)
		time.Sleep(5 * time.Second)
		ap.write(1, manySeries("before", 1, time.Now()))
		time.Sleep(12 * time.Second)
		ap.stop(1)
		us.empty(1, 2, 3)
		us.start(1, 2, 3)
		for i := 1; i <= 3; i++ {
			us.await("the keys", func() bool {
				got := us.get(i, "/kv/v1/k/old01")
				if got.code == http.StatusNotFound {
					w.t.Fatalf("n%d says %v", i, got)
				}
				return got.code == http.StatusOK
			})
		}
		us.putKeys("k", "new", 1)
		us.putKeys("local", "k", 1)
		us.contains("a lock that ap may have", us.takeLock("h"), "503", "that ap has", "promote --force")
		eu.write(1, manySeries("after", 1, time.Now()))
		us.awaitText(1, "/api/v1/query?query=count(before)%2Bcount(after)", `"2"]`)
		us.expect(http.MethodPost, promotePath+"away", "", "503", "waits for ap:")
		if why := us.partAt(1, "k").LastError; !strings.Contains(why, "ap must answer") || strings.Contains(why, "must agree") {
			w.t.Errorf("the advice for a region that is down is %q", why)
		}

		eu.declareAt(1, "new", inThreeRegions)
		us.declareAt(1, "new", inThreeRegions)
		us.putKeys("new", "k", 1)
		eu.awaitText(1, "/kv/v1/new", "k00")
		eu.expect(http.MethodGet, "/api/v1/status/regions", "", `"awaited":["ap"]`)
		eu.contains("a read of keys that ap may have", eu.get(1, "/kv/v1/new/k00").header, "Varve-Warning")
		shareKeyspace("new", inEUAndUS, eu, us)
		eu.declareAt(1, "new", inThreeRegions)
		if got := eu.demand(1, http.MethodGet, "/kv/v1/new/k00", ""); strings.Contains(fmt.Sprint(got.header), "filling") {
			w.t.Errorf("a keyspace that began without ap has %v", got.header)
		}
	})
}

func TestARestoredRegionFollowsItsLaterDeclarations(t *testing.T) {
	l, place := backedUp(t, 0)
	l.reference = false
	withRegions(t, atlas{sites: []site{{name: "eu", layout: l}, {name: "us"}, {name: "ap"}}}, func(w *globe) {
		eu, us, ap := w.region("eu"), w.region("us"), w.region("ap")
		shareKeyspace("k", inThreeRegions, eu, us, ap)
		eu.backUp(1, place)
		shareKeyspace("k", inEUAndUS, eu, us)
		shareKeyspace("later", atHomeInEU, eu, us)
		eu.putKeys("k", "canary", 1)
		us.contains("a free lock", us.takeLock("later"), "201")
		awaitSameKeys("k", eu, us)
		eu.stop(1)
		eu.nodes[1].folder, _ = eu.restoredFolder(place)
		eu.start(1)
		eu.awaitReady(1)
		if got := eu.takeLock("later"); got.code != http.StatusPreconditionFailed && got.code != http.StatusServiceUnavailable {
			w.t.Errorf("a held lock gets %v", got)
		}
		eu.awaitText(1, "/kv/v1/k", "canary")
		eu.awaitPart("k", "declare it again")
		awaitSameKeys("later", eu, us)
		time.Sleep(3 * time.Second)
		ap.expectKeys("k", "canary", 0)
		shareKeyspace("k", inEUAndUS, eu, us)
	})
}

func TestAKeyspaceOfALostShardIsTakenBack(t *testing.T) {
	if !seeds.Long() {
		t.Skip("it runs with VARVE_LONG=1")
	}
	withRegions(t, atlas{sites: []site{{name: "eu", layout: layout{shards: []int{1, 1}}}, {name: "us"}}}, func(w *globe) {
		eu, us := w.region("eu"), w.region("us")
		eu.declareAt(1, "k", `{"regions":["eu","us"],"shard":2}`)
		shareKeyspace("k", inEUAndUS, us)
		us.putKeys("k", "old", 1)
		eu.empty(1, 2)
		eu.start(1, 2)
		eu.awaitText(1, "/kv/v1/k", "old00")
		awaitSameKeys("k", eu, us)
	})
}
