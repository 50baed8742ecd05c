package levels

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/varve-db/varve/cluster"
	"github.com/varve-db/varve/cluster/log"
)

// ErrMixedVersions means that a member could not apply what this version would write.
var ErrMixedVersions = errors.New("not all nodes of the cluster are upgraded")

// unknownVersionError names a node that has not told its version. The node may be older, so it counts as ErrMixedVersions.
type unknownVersionError string

func (node unknownVersionError) Error() string {
	return "the version of " + string(node) + " is not known yet: try again when all nodes are ready"
}

func (unknownVersionError) Unwrap() error { return ErrMixedVersions }

// allUnderstand returns nil if all members have a level. A member that is down and unknown to
// the gossip is passed over: it must not block the others.
func (l *Levels) allUnderstand(needed uint32) error {
	members := l.o.Samples()
	if members == nil {
		return unknownVersionError("the other nodes")
	}
	known := l.o.HeardInShard()
	for _, peer := range inDoubt(members, l.lastLevels(), needed) {
		if err := peerUpgraded(known, needed, peer.ID, peer.Address, l.o.Now().Sub(peer.Heard)); err != nil {
			return err
		}
	}
	return nil
}

// inDoubt returns the members that were not last seen with a level. The gossip forgets a member
// that stops cleanly, which must not hold up the state of alerts until it counts as down.
func inDoubt(members []log.MemberStatus, last map[uint64]uint32, needed uint32) []log.MemberStatus {
	return slices.DeleteFunc(slices.Clone(members), func(one log.MemberStatus) bool { return last[one.ID] >= needed })
}

// peerUpgraded judges one member of the log by what the gossip knows.
func peerUpgraded(known []cluster.Member, needed uint32, id uint64, address string, silent time.Duration) error {
	i := slices.IndexFunc(known, func(other cluster.Member) bool { return other.RaftID == id })
	switch {
	case i >= 0 && known[i].Level < needed:
		return fmt.Errorf("%w: %s runs %s", ErrMixedVersions, known[i].Name, known[i].Version)
	case i < 0 && silent < cluster.DownAfter:
		return unknownVersionError(address)
	}
	return nil
}
