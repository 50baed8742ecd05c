package shardtest

import (
	"encoding/json"
	"fmt"
	"net/http"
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
			}
		}

		const key = "/kv/browse/users?key=k"
		f.declareCopies(1, `{"copies":3}`)
		f.demand(2, http.MethodPost, "/kv/commands/users", `[["SET","k","v"],["ZADD","z",1.5,"m"]]`)
		f.contains("replicated keys", f.get(4, "/kv/browse/users"), `{"key":"z","size":1,"type":"zset"}`)
		f.contains("a replicated collection", f.get(3, "/kv/browse/users?key=z"), `[{"name64":"bQ==","value64":"MS41"}]`)
		f.contains("an edit without a lock", f.editAsShown(2, 3, key), "409 ", "conditions=local")
		f.declareCopies(1, `{"copies":3,"conditions":"local"}`)
		f.await("an edit", func() bool { return f.editAsShown(2, 2, key).code == http.StatusNoContent })
		f.contains("the value", f.get(3, key+"&download=true"), "200 new")
	})
}
