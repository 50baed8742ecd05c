package main

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"strings"

	"github.com/varve-db/varve/internal/readable"
	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/transfer/keys"
)

// spaceSize is how much a keyspace holds. The zero value is an unknown size.
type spaceSize struct {
	Keys     int64
	Bytes    float64
	Accuracy string // exact, estimated or at least
}

// sizesInMemory returns those of the keyspaces in memory by name, as far as the server tells them.
func sizesInMemory(ctx context.Context, c *keys.Client) map[string]spaceSize {
	var answer struct {
		Data struct {
			Keyspaces []struct {
				Name, Warning    string
				Keys, KeysOnDisk int64
				UsedBytes        float64
			}
		}
	}
	if c.Call(ctx, http.MethodGet, "/api/v1/status/keyspaces", nil, &answer) != nil {
		return nil
	}
	sizes := map[string]spaceSize{}
	for _, k := range answer.Data.Keyspaces {
		size := spaceSize{Keys: k.Keys, Bytes: k.UsedBytes, Accuracy: "exact"}
		if k.Warning != "" || k.KeysOnDisk > 0 { // Other shards or the disk have more.
			size.Accuracy = "at least"
		}
		sizes[k.Name] = size
	}
	return sizes
}

// sizeOf asks for the size of a keyspace that the list leaves out, since other shards or sites have its keys.
func sizeOf(ctx context.Context, c *keys.Client, s declaredSpace, inMemory map[string]spaceSize) spaceSize {
	switch {
	case s.Size != nil:
		return *s.Size
	case s.engine() == "memory":
		return inMemory[s.Name]
	}
	var answer struct{ Size spaceSize }
	if c.Call(ctx, http.MethodGet, "/kv/browse/"+url.PathEscape(s.Name)+"?size=true&limit=1", nil, &answer) != nil {
		return spaceSize{}
	}
	return answer.Size
}

func (s declaredSpace) engine() string {
	return cmp.Or(strings.Trim(string(s.Policy["engine"]), `"`), "disk")
}

// row returns the cells of the table of keyspaces.
func (s declaredSpace) row(size spaceSize) []string {
	count, bytes := "?", "?"
	if mark, known := map[string]string{"exact": "", "estimated": "~", "at least": "≥"}[size.Accuracy]; known {
		count, bytes = mark+readable.Count(size.Keys), mark+readable.Bytes.Format(size.Bytes)
	}
	rest := declaredSpace{Error: s.Error, Policy: maps.Clone(s.Policy)}
	delete(rest.Policy, "engine")
	for field, value := range rest.Policy {
		var n float64
		if (strings.HasSuffix(field, "_bytes") || field == "value_max" || field == "max_memory") && json.Unmarshal(value, &n) == nil {
			rest.Policy[field] = []byte(config.FormatSize(uint64(n)))
		}
	}
	return []string{s.Name, s.engine(), count, bytes, cmp.Or(rest.String(), "-")}
}
