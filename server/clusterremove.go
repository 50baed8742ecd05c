package server

import (
	"cmp"
	"errors"
	"strconv"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/server/member"
)

// removeNode removes a member that does not come back. It runs at the leader, which knows best who is alive.
func (n *Node) removeNode(ctx *fasthttp.RequestCtx) {
	if !n.Config().Web.EnableAdminAPI {
		failAPI(ctx, kindUnavailable, "admin APIs disabled")
		return
	}
	m := n.health.member.Load()
	if m == nil {
		failAPICode(ctx, fasthttp.StatusNotFound, kindBadData, "this node is of no cluster")
		return
	}
	name, _ := ctx.UserValue("name").(string)
	keepVoters, err := strconv.ParseBool(cmp.Or(string(ctx.QueryArgs().Peek("keep_voters")), "false"))
	if err != nil {
		failAPI(ctx, kindBadData, "keep_voters has to be true or false")
		return
	}
	switch err := m.Remove(ctx, name, keepVoters); {
	case err == nil:
		n.log.Info("node removed from the cluster", "node", name, "keep_voters", keepVoters)
		ctx.SetStatusCode(fasthttp.StatusNoContent)
	case errors.Is(err, member.ErrNoNode):
		failAPICode(ctx, fasthttp.StatusNotFound, kindBadData, err.Error())
	case errors.Is(err, member.ErrAlive):
		failAPICode(ctx, fasthttp.StatusConflict, kindBadData, err.Error())
	default:
		failAPI(ctx, kindUnavailable, err.Error())
	}
}
