package pebblekv

import (
	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/sstable/colblk"

	"github.com/varve-db/varve/kv/keyspace"
)

// A point read loads, unpacks and caches a whole block, so keys want small ones. Samples and documents are
// scanned, and compress better in large ones. The engine has one block size for all families: ADR 0160 says how
// this file gets two, and blocksize_test.go checks what it assumes of the engine.
const (
	blockBytes      = 32 << 10
	smallBlockBytes = 4 << 10
	firstBlockRows  = 4 // of a table with small blocks
	// indexBlockBytes is what a read loads besides when the indexes do not fit into the cache. Below half of
	// blockBytes, the size classes would apply to it too.
	indexBlockBytes     = 20 << 10
	scanIndexBlockBytes = 128 << 10
)

// readByKey reports whether key is in a family whose rows are mostly read one by one.
func readByKey(key []byte) bool {
	return len(key) > 0 && (key[0] == keyspace.Generic || key[0] == keyspace.Regional || key[0] == keyspace.Copies)
}

// setBlockSizes has a block end before the row that would take it above blockBytes, however little it holds.
// So a large row never shares its block.
func setBlockSizes(p *pebble.Options) {
	// A block may end once it has its target size, and must end before it outgrows the next size class.
	const target = 1
	const overhead = block.MetadataSize + 32 // what the cache adds to a block
	p.AllocatorSizeClasses = []int{0, target + overhead, blockBytes + overhead}
	for i := range p.Levels {
		p.Levels[i].BlockSize = target
		p.Levels[i].IndexBlockSize = indexBlockBytes
	}
	schema := plainSchema()
	newWriter := schema.NewKeyWriter
	schema.NewKeyWriter = func() colblk.KeyWriter { return &blockCutter{KeyWriter: newWriter(), rowsMax: firstBlockRows} }
	p.KeySchema, p.KeySchemas = schema.Name, sstable.MakeKeySchemas(schema)
}

// useScanBlocks undoes setBlockSizes for one table: its blocks are full, and it has few index blocks.
func useScanBlocks(o *sstable.WriterOptions) {
	o.BlockSize, o.IndexBlockSize = blockBytes, scanIndexBlockBytes
	o.AllocatorSizeClasses, o.KeySchema = nil, plainSchema()
}

// plainSchema is the engine's default encoding of keys. Each table stores its name.
func plainSchema() *colblk.KeySchema {
	const bundleKeys = 16
	schema := colblk.DefaultKeySchema(pebble.DefaultComparer, bundleKeys)
	return &schema
}

// blockCutter writes keys as the engine does, and ends blocks of the readByKey families at about smallBlockBytes.
// It sees no values, so it takes the size of a row from the block before.
type blockCutter struct {
	colblk.KeyWriter
	small   bool // the block begins in such a family
	rowsMax int  // at least 1
}

func (c *blockCutter) WriteKey(row int, key []byte, prefixBytes, sharedBytes int32) {
	if row == 0 {
		c.small = readByKey(key)
	}
	c.KeyWriter.WriteKey(row, key, prefixBytes, sharedBytes)
}

// Size says that a row beyond rowsMax does not fit. The engine then writes the block without that row,
// with the size that it was told before.
func (c *blockCutter) Size(rows int, offset uint32) uint32 {
	end := c.KeyWriter.Size(rows, offset)
	if c.small && rows > c.rowsMax {
		return end + 2*blockBytes
	}
	return end
}

func (c *blockCutter) Finish(column, rows int, offset uint32, whole []byte) uint32 {
	c.rowsMax = rows*smallBlockBytes/len(whole) + 1
	return c.KeyWriter.Finish(column, rows, offset, whole)
}
