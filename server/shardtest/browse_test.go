package shardtest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
)

// editAsShown reads a key at one node, and replaces it at another.
func (f *fleet) editAsShown(reader, writer int, path string) response {
	var shown struct{ ETag string }
	f.must(json.Unmarshal([]byte(f.demand(reader, http.MethodGet, path, "").body), &shown))
	return f.ask(writer, http.MethodPost, path, fmt.Sprintf(`{"op":"set","etag":%q,"value64":"bmV3"}`, shown.ETag))
}

func TestEveryNodeBrowsesAllKeys(t *testing.T) {
	withFleet(t, layout{shards: []int{3, 1}}, func(f *fleet) {
		f.declareAt(4, "a", `{"shard":"all"}`)
		f.demand(1, http.MethodPut, "/kv/spaces/m", `{"engine":"memory"}`)
		for k := range 8 {
			for _, space := range []string{"a", "m"} {
				path := fmt.Sprintf("/kv/browse/%s?key=%d", space, k)
				f.demand(1+k%4, http.MethodPost, path, `{"op":"create","value64":"eA=="}`)
				f.contains(path, f.editAsShown(1+(k+1)%4, 1+(k+2)%4, path), "204")
			}
		}
		for i := 1; i <= 4; i++ {
			f.contains("the size", f.get(i, "/kv/browse/a?size=true"), `{"keys":8,"bytes":32,"accuracy":"exact"}`)
			for _, space := range []string{"a", "m"} {
				page := f.get(i, "/kv/browse/"+space+"?after=5&limit=1")
				f.contains("a page", page, `{"rows":[{"key":"6","size":3,"type":"string"}],"next":"6"}`)
				tree := f.get(i, "/kv/browse/"+space+"?match=%5B2-6%5D&from=2&limit=1")
				f.contains("a tree", tree, `"row":{"key":"3","size":3,"type":"string"}}],"keys":4,`)
			}
		}

		for batch := range 5 {
			var puts []string
			for k := range 500 {
				puts = append(puts, fmt.Sprintf(`{"op":"put","key":"u:%d %03d","value":"x"}`, batch, k))
			}
			f.demand(1, http.MethodPost, "/kv/v1/a", `{"operations":[`+strings.Join(puts, ",")+`]}`)
		}
		f.contains("a tree of several pages", f.get(2, "/kv/browse/a?separators=:&limit=1"),
			`{"names":[{"name64":"dTo=","group":true,"keys":2500,"bytes":20000}],"keys":2508,"bytes":20032,"measure":"stored"}`)

		const key = "/kv/browse/users?key=k"
		f.declareCopies(1, `{"copies":3}`)
		f.demand(2, http.MethodPost, "/kv/commands/users", `[["SET","k","v"],["ZADD","z",1.5,"m"]]`)
		f.contains("replicated keys", f.get(4, "/kv/browse/users"), `{"key":"z","size":1,"type":"zset"}`)
		f.contains("replicated keys of a type", f.get(4, "/kv/browse/users?type=zset"), `"type":"zset"}}],"keys":1,`)
		f.contains("a replicated collection", f.get(3, "/kv/browse/users?key=z"), `[{"name64":"bQ==","value64":"MS41"}]`)
		f.contains("an edit without a lock", f.editAsShown(2, 3, key), "409 ", "conditions=local")
		f.declareCopies(1, `{"copies":3,"conditions":"local"}`)
		f.await("an edit", func() bool { return f.editAsShown(2, 2, key).code == http.StatusNoContent })
		f.contains("the value", f.get(3, key+"&download=true"), "200 new")
	})
}
