package auth

import (
	"crypto/sha256"
	"sync"
)

// verifiedBytesMax bounds the cache, which then holds some thousands of usual tokens.
const verifiedBytesMax = 16 << 20

// verifiedTokens saves a sender the check of its signature with each request. A reload begins with an empty one.
type verifiedTokens struct {
	mu     sync.RWMutex
	byHash map[[sha256.Size]byte]*Identity
	bytes  int
}

func (v *verifiedTokens) find(sum [sha256.Size]byte) *Identity {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return v.byHash[sum]
}

// keep adds a token, and evicts arbitrary ones while the cache is too large.
func (v *verifiedTokens) keep(sum [sha256.Size]byte, who *Identity) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.byHash == nil {
		v.byHash = map[[sha256.Size]byte]*Identity{}
	}
	if former := v.byHash[sum]; former != nil {
		v.bytes -= estimateBytes(former)
	}
	v.byHash[sum] = who
	v.bytes += estimateBytes(who)
	for hash, evicted := range v.byHash {
		if v.bytes <= verifiedBytesMax {
			break
		}
		v.bytes -= estimateBytes(evicted)
		delete(v.byHash, hash)
	}
}

func estimateBytes(who *Identity) int {
	const (
		fixed         = 1024
		perTenant     = 192
		perFilterByte = 64 // A list of values may become a compiled regular expression.
	)
	bytes := fixed + perTenant*len(who.Tenants)
	if r := who.Restriction; r != nil {
		bytes += perFilterByte*len(r.Filter.String()) + int(r.Labels.ByteSize())
	}
	return bytes
}
