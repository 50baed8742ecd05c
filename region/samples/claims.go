package samples

import (
	"cmp"
	"encoding/binary"
	"maps"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/zeebo/xxh3"
)

// A claim is a hash by which a region says that a rule works there, or that it has an alert. Package rules makes
// and judges claims, and hellos carry them.

// claimsMax bounds the claims of a report and of a hello. Both regions send an alert whose claim is left out.
const claimsMax = 4096

// boundClaims keeps the first claims of each tenant. A tenant with many takes only the room that the others leave.
func boundClaims(byTenant map[string][]uint64) map[string][]uint64 {
	tenants := slices.SortedFunc(maps.Keys(byTenant), func(a, b string) int {
		return cmp.Or(cmp.Compare(len(byTenant[a]), len(byTenant[b])), cmp.Compare(a, b))
	})
	kept := map[string][]uint64{}
	room := claimsMax
	for i, tenant := range tenants {
		if n := min(len(byTenant[tenant]), room/(len(tenants)-i)); n > 0 {
			kept[tenant] = byTenant[tenant][:n]
			room -= n
		}
	}
	return kept
}

// claimsFor returns the recent claims of all shards, for the tenants that a peer shares.
func (s *Service) claimsFor(peer string, reports []reported) (keys []uint64) {
	shared := map[string][]uint64{}
	for _, r := range reports {
		for tenant, claims := range r.Claims {
			if s.o.Now().Sub(r.at) < sharingFor && s.Shares(peer, tenant) == nil {
				shared[tenant] = append(shared[tenant], claims...)
			}
		}
	}
	for tenant, claims := range boundClaims(shared) {
		for _, claim := range claims {
			keys = append(keys, s.claimKey(tenant, claim))
		}
	}
	return keys
}

// claimKey covers the label, since regions with different labels could each leave an alert to the other.
func (s *Service) claimKey(tenant string, claim uint64) uint64 {
	return xxh3.Hash(binary.BigEndian.AppendUint64([]byte(tenant+"\xff"+s.o.Label), claim))
}

// notePromises adds the claims of a hello to what still holds of those before it. Last may be nil.
func (h *heard) notePromises(last *heard) {
	h.promised = map[uint64]time.Time{}
	if last != nil && !h.Unable {
		maps.Copy(h.promised, last.promised)
		maps.DeleteFunc(h.promised, func(_ uint64, at time.Time) bool { return h.at.Sub(at) >= pagingFor })
	}
	for _, key := range h.Claims[:min(len(h.Claims), claimsMax)] {
		h.promised[key] = h.at
	}
}

// Claimed returns when the peer that an alert's label names has last made a claim. After pagingFor it returns the zero time.
func (s *Service) Claimed(tenant string, claim uint64, alert labels.Labels) time.Time {
	if h := s.heardOf(alert.Get(s.o.Label)); h != nil {
		if at := h.promised[s.claimKey(tenant, claim)]; s.o.Now().Sub(at) < pagingFor {
			return at
		}
	}
	return time.Time{}
}
