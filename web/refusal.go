package web

import (
	"fmt"
	"html"

	"github.com/valyala/fasthttp"
)

// refusalPage needs no other file, since its reader may be unable to load any.
const refusalPage = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>No access · Varve</title>
<body style="font: 1rem/1.5 system-ui, sans-serif; max-width: 40rem; margin: 4rem auto; padding: 0 1rem">
<main>
<h1>Varve cannot show its web UI</h1>
<p>The server says: %s.</p>
<p>%s</p>
</main>
</body>
</html>
`

// Refuse replaces the body of a refusal by a page that gives its reason, and says what to do. It keeps the status.
func Refuse(ctx *fasthttp.RequestCtx, reason string) {
	advice := "Reload the page to try again."
	switch ctx.Response.StatusCode() {
	case fasthttp.StatusUnauthorized:
		advice = "Reload the page to sign in. With a token, leave the name empty, and enter the token as the password."
	case fasthttp.StatusForbidden:
		advice = "Ask the operator to change your entry in the web configuration. To sign in as somebody else, open a private window."
	}
	ctx.Response.Header.Set("Content-Security-Policy", policy)
	ctx.Response.Header.Set("Cache-Control", "no-store")
	ctx.SetContentType("text/html; charset=utf-8")
	ctx.SetBodyString(fmt.Sprintf(refusalPage, html.EscapeString(reason), advice))
}
