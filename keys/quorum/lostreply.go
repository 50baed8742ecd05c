package quorum

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"

	"github.com/varve-db/varve/internal/fields"
	"github.com/varve-db/varve/keys/antientropy"
)

// A node that is complete again counts in quorums, even if its news has reached nobody. So its rows travel with the
// loss that it knows, and the caller stores that loss before it uses them.

// lossFollows begins no answer of keys/antientropy. The news follows as JSON behind its size, and then the answer.
const lossFollows = 0xff

// attachLoss puts a keyspace's loss, if it has one, before an answer that was read earlier.
func (s *Service) attachLoss(e envelope, answer []byte) []byte {
	readsRows := e.route == antientropy.RouteExchange || e.route == antientropy.RouteList || e.route == antientropy.RoutePage
	if !readsRows {
		return answer
	}
	l := s.lossOf(e.stored)
	if l.Lost.IsZero() {
		return answer
	}
	// The times were read from JSON.
	told, _ := json.Marshal(news{Stored: e.stored, Lost: l.Lost, Accepted: l.Accepted, Several: l.Several, Weak: l.Weak})
	reply := binary.AppendUvarint([]byte{lossFollows}, uint64(len(told)))
	return append(append(reply, told...), answer...)
}

// detachLoss stores the loss in a peer's reply, and returns the answer.
func (s *Service) detachLoss(ctx context.Context, peer string, reply []byte) ([]byte, error) {
	if len(reply) == 0 || reply[0] != lossFollows {
		return reply, nil
	}
	in := fields.New(reply[1:])
	var n news
	if err := json.Unmarshal(in.Take(in.Uvarint()), &n); err != nil {
		return nil, fmt.Errorf("read the loss that %s tells of: %w", peer, err)
	}
	if l := s.lossOf(n.Stored); n.Lost.After(l.Accepted) && (n.Lost.After(l.Lost) || n.Several.After(l.Several)) {
		if _, err := s.hear(ctx, peer, n); err != nil {
			return nil, err
		}
	}
	return in.Rest(), nil
}
