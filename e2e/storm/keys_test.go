//go:build e2e

package storm

import (
	"context"
	"fmt"
	"net/http"
	"time"
)

type row struct{ Key, Value string }

// rows reads the keys under a prefix, page by page.
func (n *node) rows(ctx context.Context, space, prefix string) (all []row, _ error) {
	for after := ""; ; {
		var page struct {
			Rows    []row
			Next    string
			Omitted int
		}
		if err := n.decode(ctx, http.MethodGet, "/kv/v1/"+space+"?limit=1000&prefix="+prefix+"&after="+after, "", &page); err != nil {
			return nil, err
		}
		if page.Omitted > 0 {
			return nil, wrongf("a page of %s omits %d keys", space, page.Omitted)
		}
		all = append(all, page.Rows...)
		after = page.Next
		if after == "" {
			return all, nil
		}
	}
}

// declare returns an operation that sets the policy of a keyspace.
func declare(space, policy string) operation {
	return func(ctx context.Context, n *node) error {
		_, err := n.call(ctx, http.MethodPut, "/kv/spaces/"+space, policy)
		return err
	}
}

// keysDoor puts numbered keys on disk.
func keysDoor(*storm) *door {
	return numberedDoor("keys", 400*time.Millisecond, shelf{
		put: func(ctx context.Context, n *node, id int) error {
			_, err := n.call(ctx, http.MethodPut, "/kv/v1/kept/"+keyOf(id), content(id, smallSize))
			return err
		},
		list: listKeys("kept", ""),
	})
}

func listKeys(space, prefix string) func(context.Context, *node, int) ([]int, error) {
	return func(ctx context.Context, n *node, from int) (found []int, _ error) {
		rows, err := n.rows(ctx, space, prefix+pagePrefix(from))
		for _, r := range rows {
			id, err := pair(r.Key, r.Value)
			if err != nil {
				return nil, err
			}
			found = append(found, id)
		}
		return found, err
	}
}

// conditionsDoor has all clients contend for a few keys.
func conditionsDoor(s *storm) *door {
	return contestedDoor(s, "conditions", 300*time.Millisecond, &registers{width: 3, size: 20, ask: askByHTTP("rivals")})
}

const filesPolicy = `"value_max":"1GiB"`

// largeValuesDoor does the same with one value that is stored in chunks. Another one stays as it is.
func largeValuesDoor(s *storm) *door {
	const size, lasting = 1<<20 + 100_000, "/kv/v1/files/lasting"
	d := contestedDoor(s, "large values", 6*time.Second, &registers{width: 1, size: size, ask: askByHTTP("files")})
	d.prepare = func(ctx context.Context, n *node) error {
		if err := declare("files", "{"+filesPolicy+"}")(ctx, n); err != nil {
			return err
		}
		_, err := n.call(ctx, http.MethodPut, lasting, content(0, size))
		return err
	}
	d.verify = func(ctx context.Context, n *node, _ time.Time) error {
		r, err := n.call(ctx, http.MethodGet, lasting, "")
		if err == nil {
			_, err = identify(r.body, size)
		}
		return err
	}
	d.breaks = func(error) bool { return true } // an upload fails when the leader changes
	return d
}

func askByHTTP(space string) func(context.Context, *node, request) (response, error) {
	return func(ctx context.Context, n *node, q request) (response, error) {
		var headers []string
		switch q.match {
		case anything:
		case absent:
			headers = []string{"If-None-Match", "*"}
		default:
			headers = []string{"If-Match", q.tag}
		}
		r, err := n.call(ctx, q.method, fmt.Sprintf("/kv/v1/%s/%d", space, q.key), q.value, headers...)
		if r.status == http.StatusPreconditionFailed || r.status == http.StatusNotFound && q.method == http.MethodGet {
			err = nil
		}
		return response{status: r.status, value: r.body, tag: r.header.Get("Etag")}, err
	}
}
