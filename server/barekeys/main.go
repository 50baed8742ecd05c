// Command barekeys is the lower bound in the benchmark of keys on disk: Varve's store and its cache of rows
// behind fasthttp, and nothing else. A put still reads the old row.
//
// It has no users, limits, metrics, locks or ETags, and it understands only the requests of
// e2e/etcd/diskkeys. Its arguments are an address and a directory.
package main

import (
	"bytes"
	"errors"
	"log"
	"os"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/keys/hot"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/keyspace"
	"github.com/varve-db/varve/kv/pebblekv"
)

const memoryBytes = 256 << 20

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: barekeys ADDRESS DIRECTORY")
	}
	store, err := pebblekv.Open(os.Args[2], pebblekv.Options{MemoryBytes: memoryBytes})
	if err != nil {
		log.Fatal(err)
	}
	keys := cachedStore{store, hot.NewCache(store, hot.CacheOptions{Family: keyspace.Generic, BytesMax: memoryBytes / 10})}
	server := fasthttp.Server{Handler: keys.serve, MaxRequestBodySize: 16 << 20}
	log.Fatal(server.ListenAndServe(os.Args[1]))
}

type cachedStore struct {
	*pebblekv.Store
	cache *hot.Cache
}

// Apply shows each write to the cache.
func (s cachedStore) Apply(batch *kv.Batch, durability kv.Durability) error {
	defer s.cache.Observe(batch)()
	return s.Store.Apply(batch, durability)
}

func rowOf(key []byte) []byte { return append([]byte{keyspace.Generic}, key...) }

func (s cachedStore) serve(ctx *fasthttp.RequestCtx) {
	row := rowOf(bytes.TrimPrefix(ctx.RequestURI(), []byte("/kv/v1/bench/")))
	var value []byte
	var err error
	switch {
	case ctx.IsGet():
		value, err = s.cache.Get(row)
	case ctx.IsPut():
		err = s.put(row, ctx.PostBody())
	default:
		err = s.putAll(ctx.PostBody())
	}
	if err != nil {
		ctx.Error(err.Error(), fasthttp.StatusInternalServerError)
		return
	}
	ctx.Response.SetBodyRaw(value)
}

func (s cachedStore) put(row, value []byte) error {
	if _, kept := s.cache.Peek(row); !kept {
		if _, err := s.Get(row); err != nil && !errors.Is(err, kv.ErrNotFound) {
			return err
		}
	}
	var batch kv.Batch
	batch.Set(row, value)
	return s.cache.Apply(s, &batch, kv.Sync)
}

// putAll cuts the JSON at its quotes, as the benchmark's keys and values need no escapes.
func (s cachedStore) putAll(body []byte) error {
	next := func(name string) (text []byte) {
		_, body, _ = bytes.Cut(body, []byte(name))
		text, body, _ = bytes.Cut(body, []byte(`"`))
		return text
	}
	var batch kv.Batch
	var rows [][]byte
	for key := next(`"key":"`); len(key) > 0; key = next(`"key":"`) {
		row := rowOf(key)
		rows = append(rows, row)
		batch.Set(row, next(`"value":"`))
	}
	s.GetMany(rows, 1<<20)
	return s.cache.Apply(s, &batch, kv.Sync)
}
