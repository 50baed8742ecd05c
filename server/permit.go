package server

import (
	"bytes"
	"errors"

	"github.com/valyala/fasthttp"

	"github.com/varve-db/varve/server/auth"
	"github.com/varve-db/varve/server/port"
)

// permitStream returns a check that fails once the web configuration no longer lets the caller
// of a request read keys. A stream that another node relays is checked there.
func (a *access) permitStream(ctx *fasthttp.RequestCtx) func() error {
	if ctx.UserValue(passedKey{}) != nil {
		return func() error { return nil }
	}
	credentials, conn := bytes.Clone(ctx.Request.Header.Peek(fasthttp.HeaderAuthorization)), ctx.Conn()
	var checked auth.Revision
	return func() error {
		present := a.gate.Revision()
		if present == checked {
			return nil
		}
		switch who, err := port.Admit(a.identify(credentials, conn)); {
		case errors.Is(err, auth.ErrBusy): // the next check tries again
			return nil
		case err != nil:
			return err
		case !who.May(auth.Read):
			return errors.New(who.Name + " has lost the scope read")
		}
		checked = present
		return nil
	}
}
