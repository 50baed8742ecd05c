package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/keys/quorum"
	"github.com/varve-db/varve/replica/join"
	"github.com/varve-db/varve/server/front"
	"github.com/varve-db/varve/server/member"
)

// removeNode removes a member that does not come back. It runs at the leader, which knows best who is alive.
func (b *base) removeNode(ctx *fasthttp.RequestCtx, s *quorum.Service) {
	n, m := b.node, b.common
	if m == nil {
		front.FailAPICode(ctx, fasthttp.StatusNotFound, front.KindBadData, "this node is of no cluster")
		return
	}
	name, _ := ctx.UserValue("name").(string)
	keepVoters, err := strconv.ParseBool(cmp.Or(string(ctx.QueryArgs().Peek("keep_voters")), "false"))
	if err != nil {
		front.FailAPI(ctx, front.KindBadData, "keep_voters has to be true or false")
		return
	}
	force, err := strconv.ParseBool(cmp.Or(string(ctx.QueryArgs().Peek("force")), "false"))
	if err != nil {
		front.FailAPI(ctx, front.KindBadData, "force has to be true or false")
		return
	}
	if err := n.unreached(m.Member, name); err != nil {
		front.FailAPICode(ctx, fasthttp.StatusConflict, front.KindBadData, err.Error())
		return
	}
	if !force {
		if last := s.LastCopies(context.Background(), name); len(last) > 0 {
			front.FailAPICode(ctx, fasthttp.StatusConflict, front.KindBadData, fmt.Sprintf(lastCopyRefusal, name, strings.Join(last, ", ")))
			return
		}
	}
	switch err := m.Remove(ctx, name, keepVoters); {
	case err == nil:
		n.log.Info("node removed from the cluster", "node", name, "keep_voters", keepVoters)
		ctx.SetStatusCode(fasthttp.StatusNoContent)
	case errors.Is(err, member.ErrNoNode):
		front.FailAPICode(ctx, fasthttp.StatusNotFound, front.KindBadData, err.Error())
	case errors.Is(err, member.ErrAlive):
		front.FailAPICode(ctx, fasthttp.StatusConflict, front.KindBadData, err.Error())
	default:
		front.FailAPI(ctx, front.KindUnavailable, err.Error())
	}
}

// unreached returns an error if any node reaches the member with a name.
func (n *Node) unreached(m *member.Member, name string) error {
	s := m.Status()
	if s.Waiting != "" || !slices.ContainsFunc(s.Nodes, func(n member.NodeStatus) bool { return n.Name == name }) {
		return nil // Remove refuses it.
	}
	ctx, cancel := context.WithTimeout(context.Background(), commandMax)
	defer cancel()
	err := m.Absent(ctx, m.Shards().Shard(), name)
	switch {
	case !errors.Is(err, join.ErrReached):
		return err
	case s.Needed(name):
		return fmt.Errorf("%w. The majority needs %s, so do not stop it: start the nodes that are down, "+
			"or let varve cluster drain replace it", err, name)
	}
	return fmt.Errorf("%w. To remove a node that is alive, stop it first", err)
}

const lastCopyRefusal = "%s has the last complete copy of %s: bring it back and raise copies, " +
	"or accept the loss with force=true (varve cluster remove --force)"
