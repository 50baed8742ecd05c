package cells

import (
	"strings"
	"testing"

	"github.com/varve-db/varve/model/memory/memorytest"
	"github.com/varve-db/varve/model/policy/sites"
)

func TestAConditionNeedsOneSiteThatDecides(t *testing.T) {
	both := []string{"eu", "us"}
	for _, c := range []struct {
		sites   sites.Sites
		refusal string
	}{
		{sites.Sites{Regions: both}, "two regions merge: declare a home, or conditions=local"},
		{sites.Sites{Regions: both, Home: "eu", Rules: []sites.Rule{{Prefix: "k", Regions: both}}}, "two regions merge"},
		{sites.Sites{Copies: 3}, "two nodes merge: declare conditions=local, or leave out copies"},
		{sites.Sites{Regions: both, Home: "eu"}, ""},
		{sites.Sites{Regions: both, Conditions: sites.Local}, ""},
		{sites.Sites{Regions: both[:1]}, ""},
		{sites.Sites{Copies: 3, Conditions: sites.Local}, ""},
		{sites.Sites{Copies: 1}, ""},
	} {
		for line, depends := range map[string]bool{
			"zadd k GT 500 p": true, "zadd k ch lt 1 p": true, "zadd k nx 1 p": true, "zadd k xx 1 p": true,
			"set k v ex 5 xx": true, "msetex 2 j v k v xx": true,
			"expire k 5 nx": true, "pexpire k 5 xx": true, "expireat k 5 gt": true, "pexpireat k 5 lt": true,
			"zadd k ch 1 gt": false, "set k xx keepttl": false, "msetex 1 k xx": false, "expire nx 5": false, "sadd k nx": false,
		} {
			r := Request{Commands: [][][]byte{memorytest.Args(strings.Fields(line)...)}}
			r.Policy.Sites = c.sites
			err := r.Check()
			if refused := depends && c.refusal != ""; refused != (err != nil) || refused && !strings.Contains(err.Error(), c.refusal) {
				t.Errorf("%s with %+v: %v", line, c.sites, err)
			}
			if CommandDepends(r.Commands[0]) != depends {
				t.Errorf("%s depends on a condition: want %v", line, depends)
			}
		}
	}
}
