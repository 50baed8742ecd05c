package join

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/varve-db/varve/kv"
)

// Damage must not travel with a copy:
//
//  1. A member that knows of damage says so in its hello, and refuses to be copied.
//  2. The copier verifies what it got. It drops a bad copy, tells the source, and asks the next.
//  3. The source verifies its own files before it believes that: the copier's disk may be at fault.
//
// Only when no member has a whole store is a damaged one copied, see copying.lastResort. It never replaces
// a store that is damaged or repaired.

// suspicion tells a member that a copy of its store was damaged.
type suspicion struct {
	Cluster string `json:"cluster"`
	Reason  string `json:"reason"`
}

// verify checks the files of a store that nobody has open.
func (n *Node) verify(ctx context.Context, dir string) error {
	if n.o.Verify == nil {
		return nil
	}
	return n.o.Verify(ctx, dir, func(string) bool { return false })
}

// damage says why this node's store is not fit to be copied. It is empty for a whole one.
func (n *Node) damage() string {
	n.mu.Lock()
	parts, repair := n.parts, n.repair
	n.mu.Unlock()
	switch {
	case parts == nil:
		return ""
	case repair.reason != "":
		return repair.reason
	case repair.suspected:
		return "a copy of its store was damaged, and it verifies its files"
	case parts.Damaged != nil:
		if err := parts.Damaged(); err != nil {
			return err.Error()
		}
	}
	return ""
}

func (n *Node) differs() bool {
	n.mu.Lock()
	parts := n.parts
	n.mu.Unlock()
	return parts != nil && parts.Differs != nil && parts.Differs()
}

// withhold returns an error if this node is damaged and the request should go to another one.
// Otherwise it reports whether the store is given although it is damaged.
func (n *Node) withhold(request copyRequest) (damaged bool, err error) {
	damage := n.damage()
	switch {
	case damage == "":
		return false, nil
	case n.differs(): // The copier would serve deleted or wrong rows as sound ones.
	case request.Damaged:
		return true, nil
	}
	return false, fmt.Errorf("this node gives no copy, because its store is damaged: %.500s", damage)
}

// noneWhole reports whether all nodes have answered, and each member among them is damaged.
func noneWhole(answers []answer, damaged func(answer) bool) bool {
	return !slices.ContainsFunc(answers, func(a answer) bool { return a.err != nil || a.hello.Member && !damaged(a) })
}

func (n *Node) serveSuspicion(w http.ResponseWriter, r *http.Request) {
	var s suspicion
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, messageMax)).Decode(&s); err != nil {
		refuse(w, http.StatusBadRequest, err)
		return
	}
	if s.Cluster != n.Cluster() {
		refuse(w, http.StatusBadRequest, errors.New("the request is for another cluster"))
		return
	}
	n.suspect(s.Reason)
	reply(w, struct{}{})
}

// suspect has Run verify the store. Until then the node gives no copy.
func (n *Node) suspect(reason string) {
	n.o.Log.Warn("a copy of this node's store has failed, so the node verifies its files", "reason", reason)
	n.changeRepair(func(r *repair) { r.suspected = true })
}

// verifySuspected verifies the store whenever it is suspected, until ctx ends.
func (n *Node) verifySuspected(ctx context.Context, p Parts) {
	for n.nextLook(ctx) {
		if !n.repairing().suspected {
			continue
		}
		err := n.verifyStore(ctx, p.Store)
		if err != nil { // the checkpoint may have raced with a write to the log
			err = n.verifyStore(ctx, p.Store)
		}
		switch {
		case ctx.Err() != nil:
		case err != nil:
			n.o.Log.Error("this node's store fails its verification", "error", err)
			if p.Found != nil {
				p.Found(err)
			}
		default:
			n.o.Log.Info("store verified, no damage found")
		}
		n.changeRepair(func(r *repair) { r.suspected = false })
	}
}

func (n *Node) verifyStore(ctx context.Context, store kv.Checkpointer) error {
	return n.withCheckpoint(store, func(dir string) error { return n.verify(ctx, dir) })
}

// withCheckpoint calls use with a checkpoint of the store, and removes it afterwards.
func (n *Node) withCheckpoint(store kv.Checkpointer, use func(dir string) error) (err error) {
	folder := filepath.Join(n.o.Folder, copiesFolder)
	if err := os.MkdirAll(folder, 0o750); err != nil {
		return err
	}
	dir := filepath.Join(folder, strconv.FormatUint(n.o.Random(), 36))
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if err := store.Checkpoint(dir); err != nil {
		return err
	}
	return use(dir)
}
