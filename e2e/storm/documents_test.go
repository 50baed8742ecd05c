//go:build e2e

package storm

import (
	"context"
	"fmt"
	"net/http"
	"time"
)

// documentsDoor inserts documents over HTTP, and finds them by an index.
func documentsDoor(*storm) *door {
	const path = "/kv/docs/numbered"
	d := numberedDoor("documents", 500*time.Millisecond, shelf{
		put: func(ctx context.Context, n *node, id int) error {
			_, err := n.call(ctx, http.MethodPost, path, fmt.Sprintf(`{"_id":%q,"page":%d,"text":%q}`, keyOf(id), id/pageSize, content(id, smallSize)))
			return err
		},
		list: func(ctx context.Context, n *node, from int) (found []int, _ error) {
			var page struct {
				Documents []struct {
					ID   string `json:"_id"`
					Text string
				}
			}
			err := n.decode(ctx, http.MethodPost, path+"/_find", fmt.Sprintf(`{"filter":{"page":%d},"limit":1000}`, from/pageSize), &page)
			for _, document := range page.Documents {
				id, err := pair(document.ID, document.Text)
				if err != nil {
					return nil, err
				}
				found = append(found, id)
			}
			return found, err
		},
	})
	d.prepare = func(ctx context.Context, n *node) error {
		_, err := n.call(ctx, http.MethodPost, path+"/_indexes", `[{"key":{"page":1}},{"key":{"text":1},"unique":true}]`)
		return err
	}
	verifyPages := d.verify
	d.verify = func(ctx context.Context, n *node, asOf time.Time) error {
		var rebuilt struct{ Problems []string }
		if err := n.decode(ctx, http.MethodGet, path+"/_verify", "", &rebuilt); err != nil {
			return err
		}
		if len(rebuilt.Problems) > 0 {
			return wrongf("the indexes differ from a rebuild: %q", rebuilt.Problems)
		}
		return verifyPages(ctx, n, asOf)
	}
	return d
}
