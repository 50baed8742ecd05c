package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/memberlist"
)

// State says how long a member has not been heard.
type State uint8

// The states of a member.
const (
	Up      State = iota
	Suspect       // not heard for SuspectAfter: better ask others
	Down          // not heard for DownAfter
)

// When a member changes its state.
const (
	SuspectAfter = 10 * time.Second
	DownAfter    = 30 * time.Second
)

// String implements fmt.Stringer.
func (s State) String() string {
	switch s {
	case Up:
		return "up"
	case Suspect:
		return "suspect"
	case Down:
		return "down"
	}
	return fmt.Sprintf("state %d", uint8(s))
}

// Node is what a member tells of itself.
type Node struct {
	Name    string `json:"name"`
	RaftID  uint64 `json:"raft,omitempty"` // 0: it has none yet
	Address string `json:"wire"`           // of its wire port, as others dial it
	HTTP    string `json:"http,omitempty"`
	Version string `json:"version,omitempty"`
	Level   uint32 `json:"level,omitempty"` // Join sets it to Level
	Place   Place  `json:"place,omitzero"`
}

// Place is where a node stands among the shards.
type Place struct {
	Shard uint16 `json:"shard,omitempty"` // 0: the first one, or none yet
	Zone  string `json:"zone,omitempty"`
	Spare bool   `json:"spare,omitempty"` // It is a member of no shard.
	For   uint16 `json:"for,omitempty"`   // the only shard that a spare may enter; 0: any
	// DiskUsed and DiskTotal are those of a spare's disk, in bytes, when it became one.
	DiskUsed  int64 `json:"diskUsed,omitempty"`
	DiskTotal int64 `json:"diskTotal,omitempty"`
}

// Number returns the node's shard, counted from 1. That of a spare is 0.
func (p Place) Number() uint16 {
	if p.Spare {
		return 0
	}
	return max(p.Shard, 1)
}

// Hints say what a node does for its shard. They decide no ownership.
type Hints struct {
	Leads bool   `json:"leads,omitempty"` // the samples
	Map   uint64 `json:"map,omitempty"`   // the revision that it has logged
	// Redis is the address at which clients of Redis Cluster reach it.
	Redis string `json:"redis,omitempty"`
	// Process is the random number by which other regions know its process.
	Process uint64 `json:"process,omitempty"`
	// MissesFirst says that the first shard does not answer it. Deputy says that it notifies in the place of that
	// shard, or has yet to hand its notification log back.
	MissesFirst bool `json:"missesFirst,omitempty"`
	Deputy      bool `json:"deputy,omitempty"`
	// OwesGaps says that rules have recorded without the first shard, which may lack their gaps.
	OwesGaps bool `json:"owesGaps,omitempty"`
	// RulesStopped says that it cannot run its rule groups until the first shard returns.
	RulesStopped bool `json:"rulesStopped,omitempty"`
	// MemoryLimit is the bytes by which its series are bounded.
	MemoryLimit int64 `json:"memoryLimit,omitempty"`
	// ClockSkew is how far its machine's clock is ahead of the time that it uses, which is the time of its heartbeats.
	ClockSkew time.Duration `json:"clockSkew,omitempty"`
	// Reopened is the log index at which dropped days were last opened again. Figures.Horizon is from after it.
	Reopened uint64 `json:"reopened,omitempty"`
	// DiskSpare is the free bytes above its disk's reserve, or 0 if they are not known.
	DiskSpare int64 `json:"diskSpare,omitempty"`
}

// Figures are what a member reports each second.
type Figures struct {
	Incarnation uint64            `json:"incarnation,omitempty"`
	Applied     map[uint16]uint64 `json:"applied,omitempty"` // index by group, at most AppliedMax
	Load        float64           `json:"load,omitempty"`
	// Full says that the disk space reserve is reached.
	Full bool `json:"full,omitempty"`
	// Horizon is the time before which the cluster's samples are dropped, Unix milliseconds.
	Horizon int64 `json:"horizon,omitempty"`
	Hints   Hints `json:"hints,omitzero"`
}

// AppliedMax bounds the groups whose indexes a heartbeat carries.
const AppliedMax = 32

// Member is a node as this one knows it.
type Member struct {
	Node
	Figures
	Number uint64 // of its last heartbeat
	State  State
	Heard  time.Time // when, by this node's clock; now for this node itself
	// Ahead is by how much its clock is ahead of this node's, less the way of its heartbeat.
	Ahead time.Duration
	// Offset is the same without the way, from heartbeats in both directions. Nil: it is not measured.
	Offset *time.Duration
	// Notes are the last that it sent. Nil: none yet, its version has none, or it is this node.
	Notes *Notes
	// NoPackets says that its heartbeats come by stream alone.
	NoPackets bool
	// SendsTo is the IP address and port to which it sends its packets for this node.
	SendsTo string
}

// about is a member's metadata in the gossip.
type about struct {
	Node
	// Start orders the lives of one name: the greater one is the later one.
	Start int64 `json:"start"`
	Left  bool  `json:"left,omitempty"` // it went for good
}

var errNameless = errors.New("a member without a name")

func (a *about) encode() ([]byte, error) {
	if a.Name == "" {
		return nil, errNameless
	}
	text, err := json.Marshal(a)
	if err == nil && len(text) > memberlist.MetaMaxSize {
		err = fmt.Errorf("name, addresses and version of this node use %d bytes, the limit is %d", len(text), memberlist.MetaMaxSize)
	}
	return text, err
}

func decodeAbout(text []byte) (a about, err error) {
	if err = json.Unmarshal(text, &a); err == nil && a.Name == "" {
		err = errNameless
	}
	return a, err
}

// heartbeat is what a member sends to every other one each second.
type heartbeat struct {
	Life   string `json:"life"`
	Number uint64 `json:"number"`
	Time   int64  `json:"time,omitempty"` // by the sender's clock, in Unix milliseconds
	Figures

	Revision uint64  `json:"revision,omitempty"` // of the sender's notes
	Notes    *Notes  `json:"notes,omitempty"`    // only while the receiver lacks them
	Has      *uint64 `json:"has,omitempty"`      // the revision of the receiver's notes that the sender has
	Ahead    *int64  `json:"ahead,omitempty"`    // how the sender sees the receiver's clock: see offset
	Deaf     bool    `json:"deaf,omitempty"`     // the sender gets no packets from the receiver
	Stream   bool    `json:"stream,omitempty"`   // this heartbeat is no packet
	To       string  `json:"to,omitempty"`       // where packets for the receiver go
}
