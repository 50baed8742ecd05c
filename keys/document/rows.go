package document

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/zeebo/xxh3"
	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/varve-db/varve/keys/document/indexkey"
	"github.com/varve-db/varve/keys/document/value"
	"github.com/varve-db/varve/kv"
	"github.com/varve-db/varve/kv/changes"
	"github.com/varve-db/varve/kv/keyspace"
)

// The rows of the family, numbers in keys big-endian:
//
//	J | 'e'                                   nothing: a marker of earlier releases
//	J | 'f' | database | 0 | number u64       a drop or a rename: departures.go
//	J | 'g' | id u64                          a dropped collection: u64 time in ms
//	J | 'l'                                   u64 last id
//	J | 'n' | name                            u64 id
//	J | 'c' | id u64 | partition u16 | 'd' | _id           u64 version, BSON
//	                                 | 'i' | index u32 | values | _id   nothing
//	                                 | 'i' | index u32 | values         _id, if the index is unique
//	                                 | 'k'                 a definition of only the default collation
//	                                 | 'm'                 state.go
//	                                 | 'o'                 definition.go
//	                                 | 's' | version u32   a schema, as BSON
//	                                 | 'u' | ...           the change log
//	J | FE | ...                              rows of doors
//
// _id and values are as package indexkey writes them. The partition is 0. All values but those
// of indexes and of the change log are sealed: u8 format, u32 checksum of the rest, the rest.
const (
	kindCollection = 'c'
	kindDropped    = 'g'
	kindLastID     = 'l'
	kindName       = 'n'

	kindDocument   = 'd'
	kindIndex      = 'i'
	kindCollation  = 'k'
	kindState      = 'm'
	kindDefinition = 'o'
	kindSchema     = 's'
	kindChanges    = 'u' // the last kind: it outlives the others when a collection is dropped

	rowFormat   = 1
	sealBytes   = 5
	prefixBytes = 12
)

var lastIDKey = []byte{keyspace.Documents, kindLastID}

func nameKey(name string) []byte { return append([]byte{keyspace.Documents, kindName}, name...) }

func droppedKey(id uint64) []byte {
	return keyspace.AppendUint64([]byte{keyspace.Documents, kindDropped}, id)
}

// rowKey returns the key, or the prefix of the keys, of one kind of a collection's rows.
func rowKey(id uint64, kind byte) []byte {
	key := append(make([]byte, 0, prefixBytes+1), keyspace.Documents, kindCollection)
	return append(keyspace.AppendUint16(keyspace.AppendUint64(key, id), 0), kind)
}

func indexPrefix(id uint64, index uint32) []byte {
	return slices.Clip(keyspace.AppendUint32(rowKey(id, kindIndex), index))
}

func changeLog(id uint64) changes.Log { return changes.New(rowKey(id, kindChanges)) }

// beginRow returns dst emptied, with room for a seal. Append the content, then call seal.
func beginRow(dst []byte) []byte { return append(dst[:0], rowFormat, 0, 0, 0, 0) }

func seal(row []byte) []byte {
	binary.LittleEndian.PutUint32(row[1:], uint32(xxh3.Hash(row[sealBytes:])))
	return row
}

func unseal(row []byte) ([]byte, error) {
	if len(row) < sealBytes || row[0] != rowFormat || binary.LittleEndian.Uint32(row[1:]) != uint32(xxh3.Hash(row[sealBytes:])) {
		return nil, fmt.Errorf("%w: a row of %d bytes fails its checksum", kv.ErrCorrupt, len(row))
	}
	return row[sealBytes:], nil
}

func encodeNumber(n uint64) []byte { return seal(binary.LittleEndian.AppendUint64(beginRow(nil), n)) }

func decodeNumber(row []byte) (uint64, error) {
	content, err := unseal(row)
	if err != nil {
		return 0, err
	}
	if len(content) != 8 {
		return 0, fmt.Errorf("%w: a number of %d bytes", kv.ErrCorrupt, len(content))
	}
	return binary.LittleEndian.Uint64(content), nil
}

func encodeDocument(dst []byte, d Document) []byte {
	return seal(append(binary.LittleEndian.AppendUint64(beginRow(dst), d.Version), d.Body...))
}

// decodeDocument returns a document that shares memory with row. The checksum stands for the
// validation that the BSON had when it was written.
func decodeDocument(row []byte) (Document, error) {
	content, err := unseal(row)
	if err != nil {
		return Document{}, err
	}
	if len(content) < 8+5 {
		return Document{}, fmt.Errorf("%w: a document of %d bytes", kv.ErrCorrupt, len(content))
	}
	return Document{Body: content[8:], Version: binary.LittleEndian.Uint64(content)}, nil
}

func encodeRecord(record any) ([]byte, error) {
	content, err := bson.Marshal(record)
	if err != nil {
		return nil, fmt.Errorf("encode a record: %w", err)
	}
	return seal(append(beginRow(nil), content...)), nil
}

func decodeRecord(row []byte, record any) error {
	content, err := unseal(row)
	if err != nil {
		return err
	}
	if err = value.ValidateDepth(content, 2*value.DepthMax); err == nil {
		err = bson.Unmarshal(content, record)
	}
	return asDamage(err)
}

// asDamage turns a complaint about stored bytes into kv.ErrCorrupt. It is no fault of a request.
func asDamage(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: %s", kv.ErrCorrupt, err.Error())
}

// CheckRow reports damage in a row of the family Documents. Kinds that this version does not
// write count as sound.
func CheckRow(key, row []byte) (err error) {
	switch {
	case len(key) < 2 || key[1] == kindCollection && len(key) <= prefixBytes:
		err = fmt.Errorf("%w: the key is too short", kv.ErrCorrupt)
	case key[1] == kindDropped || key[1] == kindLastID || key[1] == kindName:
		_, err = decodeNumber(row)
	case key[1] == kindDeparture:
		err = decodeRecord(row, &departure{})
	case string(key) == keyspace.DocumentsExtendedKey && len(row) > 0:
		err = fmt.Errorf("%w: the marker of an earlier release is not empty", kv.ErrCorrupt)
	case key[1] == kindCollection:
		err = checkCollectionRow(key[prefixBytes], key[prefixBytes+1:], row)
	}
	return err
}

func checkCollectionRow(kind byte, rest, row []byte) (err error) {
	switch kind {
	case kindDocument:
		var d Document
		if d, err = decodeDocument(row); err == nil {
			err = asDamage(value.Validate(d.Body))
		}
		id := value.Get(d.Body, idName) // only Verify knows the collection's collation
		if err == nil && !slices.Equal(rest, indexkey.Append(nil, id)) && !indexkey.MayBeCollated(rest, id) {
			err = fmt.Errorf("%w: the key is not that of the document's _id", kv.ErrCorrupt)
		}
	case kindIndex:
		if len(rest) <= 4 || len(row) > 0 && indexkey.Length(row, false) != len(row) {
			err = fmt.Errorf("%w: no entry of an index", kv.ErrCorrupt)
		}
	case kindState:
		_, err = decodeState(row)
	case kindDefinition, kindCollation:
		_, err = decodeDefinition(row)
	case kindSchema:
		err = decodeRecord(row, &Schema{})
	case kindChanges:
		err = changes.CheckRow(rest, row)
	}
	return err
}
